package catalog

import (
	"encoding/json"
	"reflect"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/lib/jsonappend"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// AppendNode appends the API's JSON of a node, with the keys in the order of the API.
func AppendNode(b []byte, n *Node) []byte {
	b = jsonappend.String(append(b, `{"ID":`...), n.ID)
	b = jsonappend.String(append(b, `,"Node":`...), n.Node)
	b = jsonappend.String(append(b, `,"Address":`...), n.Address)
	b = jsonappend.String(append(b, `,"Datacenter":`...), n.Datacenter)
	b = appendPeer(b, n.Scope)
	b = jsonappend.Map(append(b, `,"TaggedAddresses":`...), n.TaggedAddresses)
	b = jsonappend.Map(append(b, `,"Meta":`...), n.Meta)
	b = appendLocality(b, n.Locality)
	return tenancy.AppendIndexes(b, tenancy.Scope{Partition: n.Partition, Namespace: tenancy.DefaultName}, n.CreateIndex, n.ModifyIndex)
}

// AppendService appends the API's JSON of an instance, without its node.
func AppendService(b []byte, s *Service) ([]byte, error) {
	b = append(b, '{')
	if s.Kind != "" {
		b = append(jsonappend.String(append(b, `"Kind":`...), string(s.Kind)), ',')
	}
	b = jsonappend.String(append(b, `"ID":`...), s.ID)
	b = jsonappend.String(append(b, `,"Service":`...), s.Service)
	b = jsonappend.Strings(append(b, `,"Tags":`...), s.Tags)
	b = jsonappend.String(append(b, `,"Address":`...), s.Address)
	b = appendServiceAddresses(b, s.TaggedAddresses)
	b = jsonappend.Map(append(b, `,"Meta":`...), s.Meta)
	b = strconv.AppendInt(append(b, `,"Port":`...), int64(s.Port), 10)
	if len(s.Ports) > 0 {
		ports, err := json.Marshal(s.Ports)
		if err != nil {
			return nil, err
		}
		b = append(append(b, `,"Ports":`...), ports...)
	}
	if s.SocketPath != "" {
		b = jsonappend.String(append(b, `,"SocketPath":`...), s.SocketPath)
	}
	b = strconv.AppendInt(append(b, `,"Weights":{"Passing":`...), int64(s.Weights.Passing), 10)
	b = strconv.AppendInt(append(b, `,"Warning":`...), int64(s.Weights.Warning), 10)
	b = strconv.AppendBool(append(b, `},"EnableTagOverride":`...), s.EnableTagOverride)
	b, err := appendProxy(append(b, `,"Proxy":`...), &s.Proxy)
	if err != nil {
		return nil, err
	}
	b = append(b, `,"Connect":{`...)
	if s.Connect.Native {
		b = append(b, `"Native":true`...)
	}
	b = jsonappend.String(append(b, `},"PeerName":`...), s.Peer())
	b = appendLocality(b, s.Locality)
	return tenancy.AppendIndexes(b, s.Scope, s.CreateIndex, s.ModifyIndex), nil
}

// appendPeer appends the peer of an imported node or check.
func appendPeer(b []byte, s tenancy.Scope) []byte {
	if !s.IsImported() {
		return b
	}
	return jsonappend.String(append(b, `,"PeerName":`...), s.Peer())
}

func appendServiceAddresses(b []byte, m map[string]ServiceAddress) []byte {
	if len(m) == 0 {
		return b
	}
	b = append(b, `,"TaggedAddresses":`...)
	return append(jsonappend.Sorted(b, m, func(b []byte, a ServiceAddress) []byte {
		b = jsonappend.String(append(b, `{"Address":`...), a.Address)
		b = strconv.AppendInt(append(b, `,"Port":`...), int64(a.Port), 10)
		return append(b, '}')
	}), '}')
}

// appendProxy appends the fields of proxies with encoding/json.
func appendProxy(b []byte, p *Proxy) ([]byte, error) {
	if reflect.ValueOf(p).Elem().IsZero() {
		return append(b, `{"Mode":"","MeshGateway":{},"Expose":{}}`...), nil
	}
	proxy, err := json.Marshal(p)
	return append(b, proxy...), err
}

func appendLocality(b []byte, l *Locality) []byte {
	if l == nil {
		return b
	}
	b = jsonappend.String(append(b, `,"Locality":{"Region":`...), l.Region)
	return append(jsonappend.String(append(b, `,"Zone":`...), l.Zone), '}')
}

// AppendCheck appends the API's JSON of a check, with the keys in the order of the API.
func AppendCheck(b []byte, c *Check) ([]byte, error) {
	return AppendCheckWith(b, c, jsonappend.Strings)
}

func AppendCheckWith(b []byte, c *Check, appendTags func([]byte, []string) []byte) ([]byte, error) {
	b = jsonappend.String(append(b, `{"Node":`...), c.Node)
	b = jsonappend.String(append(b, `,"CheckID":`...), c.CheckID)
	b = jsonappend.String(append(b, `,"Name":`...), c.Name)
	b = jsonappend.String(append(b, `,"Status":`...), c.Status)
	b = jsonappend.String(append(b, `,"Notes":`...), c.Notes)
	b = jsonappend.String(append(b, `,"Output":`...), c.Output)
	b = jsonappend.String(append(b, `,"ServiceID":`...), c.ServiceID)
	b = jsonappend.String(append(b, `,"ServiceName":`...), c.ServiceName)
	b = appendTags(append(b, `,"ServiceTags":`...), c.ServiceTags)
	b = jsonappend.String(append(b, `,"Type":`...), c.Type)
	b = jsonappend.String(append(b, `,"Interval":`...), c.Interval)
	b = jsonappend.String(append(b, `,"Timeout":`...), c.Timeout)
	b = strconv.AppendInt(append(b, `,"ExposedPort":`...), int64(c.ExposedPort), 10)
	b = append(b, `,"Definition":`...)
	if reflect.ValueOf(&c.Definition).Elem().IsZero() {
		b = append(b, "{}"...)
	} else {
		definition, err := json.Marshal(newCheckDefinition(&c.Definition))
		if err != nil {
			return nil, err
		}
		b = append(b, definition...)
	}
	b = appendPeer(b, c.Scope)
	return tenancy.AppendIndexes(b, c.Scope, c.CreateIndex, c.ModifyIndex), nil
}

// checkDefinition is a definition with durations as text, such as "10s".
type checkDefinition struct {
	*CheckDefinition
	Interval                       string `json:",omitempty"`
	Timeout                        string `json:",omitempty"`
	DeregisterCriticalServiceAfter string `json:",omitempty"`
}

func newCheckDefinition(d *CheckDefinition) checkDefinition {
	return checkDefinition{d, durationText(d.Interval), durationText(d.Timeout), durationText(d.DeregisterCriticalServiceAfter)}
}

func durationText(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}
