package ecsconfig

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/peering"
)

// upstreamForms returns the ways to write an upstream; the first match applies. The first one is a service's DNS name, and the last
// one has the labels of Consul on Kubernetes.
var upstreamForms = sync.OnceValue(func() []*regexp.Regexp {
	return []*regexp.Regexp{
		upstreamForm(`[.](?:service|connect|virtual)[.]consul`),
		upstreamForm(`(?:[.]svc|[.](?P<ns>@))?[.](?P<peer>@)[.]peer`),
		upstreamForm(`(?:[.](?P<ns>@)(?:[.](?P<ap>@))?)?`),
		upstreamForm(`[.]svc(?:[.](?P<ns>@)[.]ns)?(?:[.](?P<ap>@)[.]ap|[.](?P<peer>@)[.]peer|[.](?P<label>@)[.]dc)?`),
	}
})

// upstreamForm returns the pattern with labels between the name and the port. @ stands for a name.
func upstreamForm(labels string) *regexp.Regexp {
	return regexp.MustCompile(strings.ReplaceAll(`^(?P<name>@)`+labels+`:(?P<port>[0-9]+)(?::(?P<dc>[^:]+))?$`, "@", "[^.:]+"))
}

// ParseUpstream parses name[.namespace[.partition]]:port[:datacenter][/named-port] or name[.namespace].PEER.peer:port.
func ParseUpstream(text string) (Upstream, error) {
	service, portName, named := strings.Cut(text, "/")
	forms := upstreamForms()
	i := slices.IndexFunc(forms, func(form *regexp.Regexp) bool { return form.MatchString(service) })
	if i < 0 {
		return Upstream{}, fmt.Errorf("%q is not name[.namespace[.partition]]:port[:datacenter] or name[.namespace].PEER.peer:port", text)
	}
	parts := map[string]string{}
	for j, value := range forms[i].FindStringSubmatch(service) {
		parts[forms[i].SubexpNames()[j]] = value
	}
	port, err := parsePort(parts["port"])
	if err != nil {
		return Upstream{}, fmt.Errorf("%q: %s is not a port from 1 to 65535", text, parts["port"])
	}
	u := Upstream{
		DestinationName: parts["name"], DestinationNamespace: parts["ns"], DestinationPartition: parts["ap"],
		DestinationPeer: parts["peer"], DestinationPort: portName, Datacenter: cmp.Or(parts["dc"], parts["label"]), LocalBindPort: port,
	}
	switch err := envoyconfig.CheckPortName(portName); {
	case named && err != nil:
		return u, fmt.Errorf("%q: %w", text, err)
	case u.DestinationPeer == "":
		return u, nil
	case named:
		return u, fmt.Errorf("%q: named ports are not supported for a peer's service", text)
	case u.Datacenter != "":
		return u, fmt.Errorf("%q has a peer and a datacenter: remove one", text)
	}
	return u, peering.CheckName(fmt.Sprintf("%q: the peer", text), u.DestinationPeer)
}

// domainLabels end a host name more often than they name a namespace or partition. The module sidecar and the CDK have the same list.
var domainLabels = []string{"consul", "local", "internal", "com", "net", "org", "peer", "dc", "ns", "ap"}

// protocols are more often meant as such than as a datacenter. The module sidecar and the CDK have the same list.
var protocols = []string{"tcp", "udp", "tls", "http", "https", "http2", "h2c", "grpc"}

// UpstreamWarning returns how a valid upstream is interpreted if it was probably meant otherwise, or "". Task definitions
// have these, so they are no errors.
func UpstreamWarning(text string) string {
	u, err := ParseUpstream(text)
	switch {
	case err != nil:
	case u.Datacenter != "" && strings.Trim(u.Datacenter, "0123456789") == "":
		return fmt.Sprintf("interpreted the upstream %s as the service %q in the datacenter %q, at localhost:%d. An upstream has only "+
			"the local port, since the mesh knows the service's: write %s:PORT", text, u.DestinationName, u.Datacenter, u.LocalBindPort,
			u.DestinationName)
	case slices.Contains(protocols, strings.ToLower(u.Datacenter)):
		return fmt.Sprintf("interpreted the upstream %s as the service %q in the datacenter %q. An upstream has no protocol, "+
			"since the service's service-defaults set it: write %s:%d", text, u.DestinationName, u.Datacenter, u.DestinationName, u.LocalBindPort)
	case strings.EqualFold(u.DestinationPort, "tcp") || strings.EqualFold(u.DestinationPort, "udp"): // http and grpc are usual names
		return fmt.Sprintf("interpreted the upstream %s as the port named %q of the service %q. If that is a protocol, write %s:%d",
			text, u.DestinationPort, u.DestinationName, u.DestinationName, u.LocalBindPort)
	case u.DestinationName == "localhost":
		return fmt.Sprintf("interpreted the upstream %s as the service \"localhost\": write SERVICE:%d", text, u.LocalBindPort)
	case strings.Contains(text, ".svc."): // the labels are explicit
	case slices.Contains(domainLabels, cmp.Or(u.DestinationPartition, u.DestinationNamespace)):
		scope := fmt.Sprintf("the namespace %q", u.DestinationNamespace)
		if u.DestinationPartition != "" {
			scope += fmt.Sprintf(" of the partition %q", u.DestinationPartition)
		}
		return fmt.Sprintf("interpreted the upstream %s as the service %q in %s. If that is a host name, write %s:%d",
			text, u.DestinationName, scope, u.DestinationName, u.LocalBindPort)
	}
	return ""
}

// formatUpstream returns the text for ParseUpstream. ok is false if the upstream has settings that the syntax lacks.
func formatUpstream(u Upstream) (text string, ok bool) {
	optional := func(prefix, value, suffix string) string {
		if value == "" {
			return ""
		}
		return prefix + value + suffix
	}
	text = u.DestinationName + optional(".", u.DestinationNamespace, "") + optional(".", u.DestinationPartition, "") +
		optional(".", u.DestinationPeer, ".peer") + ":" + strconv.Itoa(u.LocalBindPort) + optional(":", u.Datacenter, "") +
		optional("/", u.DestinationPort, "")
	parsed, err := parseList(text, ParseUpstream)
	return text, err == nil && reflect.DeepEqual(parsed, []Upstream{u})
}
