package peerstream

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxService is the maximum size of an exported service as JSON, in bytes.
const maxService = 8 << 20

// exporter compares the exported services with those that the peer has.
type exporter struct {
	log             *slog.Logger
	partition, peer string // of the peering
	rules           *configentry.ExportedServices
	known           map[configentry.Service]string // revisions that the peer has, by name in lower case
	renamed         bool                           // a name was added to known or removed
	large           map[configentry.Service]bool   // services over maxService, which are logged once
}

// newExporter returns an exporter for a peer with the given revisions; see Imported.
func newExporter(log *slog.Logger, partition, peer string, revisions map[string]string) *exporter {
	e := &exporter{log: log, partition: partition, peer: peer, known: map[configentry.Service]string{}, large: map[configentry.Service]bool{}, renamed: true}
	for key, revision := range revisions {
		namespace, name, _ := strings.Cut(key, "/")
		e.known[configentry.Service{Name: tenancy.Fold(name), Scope: tenancy.Scope{Partition: partition, Namespace: namespace}}] = revision
	}
	return e
}

// importKey is the key of a service in Imported.
func importKey(namespace, name string) string { return namespace + "/" + tenancy.Fold(name) }

// all reads the rules, and returns the services that the peer has or may get.
func (e *exporter) all(tx *state.Tx) ([]configentry.Service, error) {
	rules, _, err := tx.ExportRules(nil, e.partition)
	if err != nil {
		return nil, err
	}
	services := maps.Clone(e.known)
	e.rules = rules
	if rules != nil {
		names, err := tx.ServiceNames(nil, tenancy.Scope{Partition: e.partition, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		for i := range names {
			s := configentry.Service{Name: tenancy.Fold(names[i].Name), Scope: names[i].Scope}
			if e.rules.ExportsToPeer(s.Scope, s.Name, e.peer) {
				services[s] = ""
			}
		}
	}
	return slices.SortedFunc(maps.Keys(services), configentry.Service.Compare), nil
}

// update returns the message about a service, nil if the peer has its content already.
func (e *exporter) update(tx *state.Tx, s configentry.Service) (*Service, error) {
	out := &Service{Name: s.Name, Namespace: s.Namespace}
	if e.rules != nil && e.rules.ExportsToPeer(s.Scope, s.Name, e.peer) {
		if err := out.read(tx, s); err != nil {
			return nil, err
		}
	}
	if len(out.Instances) > 0 {
		text, err := json.Marshal(out)
		if err != nil {
			return nil, err
		}
		if len(text) <= maxService {
			sum := sha256.Sum256(text)
			out.Revision = base64.RawStdEncoding.EncodeToString(sum[:16])
			delete(e.large, s)
		} else {
			if !e.large[s] {
				e.log.Warn("a service is too large to be exported", logging.Service, s.Name, logging.Namespace, s.Namespace, "bytes", len(text), "max", maxService)
			}
			e.large[s] = true
			out.Nodes, out.Instances, out.Checks = nil, nil, nil
		}
	}
	revision, known := e.known[s]
	if len(out.Instances) == 0 {
		if !known {
			return nil, nil
		}
		delete(e.known, s)
		e.renamed = true
		return &Service{Name: s.Name, Namespace: s.Namespace}, nil
	}
	e.known[s] = out.Revision
	e.renamed = e.renamed || !known
	if known && revision == out.Revision {
		return nil, nil
	}
	return out, nil
}

// read adds the content of a service: what clients in another cluster need. Indexes and the output of checks are left out,
// since they change without a change of the service.
func (out *Service) read(tx *state.Tx, s configentry.Service) error {
	all, err := tx.ServiceInstances(nil, s.Scope, s.Name)
	if err != nil {
		return err
	}
	nodes := map[string]bool{}
	for _, i := range all {
		if i.Kind != catalog.KindTypical {
			continue // peers call sidecars and gateways through the mesh gateways only
		}
		checks, err := tx.InstanceChecks(nil, i)
		if err != nil {
			return err
		}
		node := tenancy.Fold(i.Node)
		for _, c := range checks {
			if c.ServiceID == "" && nodes[node] {
				continue
			}
			out.Checks = append(out.Checks, catalog.Check{Node: c.Node, CheckID: c.CheckID, Name: c.Name, Status: c.Status, ServiceID: c.ServiceID, Type: c.Type})
		}
		if !nodes[node] {
			nodes[node] = true
			n, err := tx.Node(nil, i.Partition, i.Node)
			if err != nil {
				return err
			}
			out.Nodes = append(out.Nodes, catalog.Node{Node: n.Node, Address: n.Address, Datacenter: n.Datacenter, TaggedAddresses: n.TaggedAddresses, Meta: n.Meta, Locality: n.Locality})
		}
		out.Name = i.Service.Service
		out.Instances = append(out.Instances, exported(i))
	}
	if len(out.Instances) == 0 {
		return nil
	}
	find := func(k configentry.Kind, at tenancy.Scope, name string) (*configentry.Entry, error) {
		e, _, err := tx.ConfigEntry(nil, k, at, name)
		return e, err
	}
	out.Protocol, err = configentry.ProtocolOf(find, s)
	return err
}

// exported returns i without what concerns only this cluster.
func exported(i *catalog.Instance) catalog.Instance {
	c := *i
	c.Scope, c.CreateIndex, c.ModifyIndex, c.Proxy, c.Connect = tenancy.Scope{}, 0, 0, catalog.Proxy{}, catalog.Connect{}
	if _, virtual := c.TaggedAddresses[catalog.VirtualTag]; virtual {
		c.TaggedAddresses = maps.Clone(c.TaggedAddresses)
		delete(c.TaggedAddresses, catalog.VirtualTag)
	}
	return c
}
