package xds

import (
	"cmp"
	"net"
	"regexp"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Names in Envoy's statistics.
const (
	localApp       = envoyconfig.LocalCluster
	publicListener = "public_listener"
	exposedPrefix  = "exposed_cluster_"
	rulesPrefix    = "intentions~" // prefix of the cluster with the rules for another cluster
)

// Qualified returns a name, with the linked service appended for terminating gateways, where resources exist per
// service.
func (b *Part) Qualified(name string) string {
	if b.linked == nil {
		return b.ofPort(name)
	}
	return name + ":" + b.linkedName
}

// UpstreamID returns the service ID of an upstream's destination.
func UpstreamID(s *proxycfg.Snapshot, u *proxycfg.Upstream) ca.ServiceID {
	return serviceID(s, configentry.Service{Name: u.DestinationName, Scope: u.Scope}, u.Datacenter)
}

// serviceID returns the ID of a service. An empty datacenter means the proxy's own.
func serviceID(s *proxycfg.Snapshot, service configentry.Service, datacenter string) ca.ServiceID {
	return ca.ServiceID{TrustDomain: s.TrustDomain, Datacenter: cmp.Or(datacenter, s.Datacenter), Service: service.Name, Scope: service.Scope}
}

// clusterName returns the name of an upstream's cluster, also used as SNI.
func clusterName(s *proxycfg.Snapshot, u *proxycfg.Upstream) string {
	if u.DestinationPeer != "" {
		return peerDestination(u, "", u.DestinationName, u.DestinationPeer).name
	}
	return portPrefix(u) + UpstreamID(s, u).ServerName("")
}

// upstreamStatName returns the name of an upstream in statistics and virtual hosts.
func upstreamStatName(s *proxycfg.Snapshot, u *proxycfg.Upstream) string {
	return strings.Join([]string{envoyconfig.StatName(u.DestinationName), u.Scope.Namespace, u.Scope.Partition, cmp.Or(u.Datacenter, s.Datacenter)}, ".")
}

// listenerStatName returns the name of an upstream's listener in statistics.
func listenerStatName(s *proxycfg.Snapshot, u *proxycfg.Upstream) string {
	if u.DestinationPeer != "" {
		return strings.Join([]string{"upstream_peered", envoyconfig.StatName(u.DestinationName), u.Scope.Namespace, u.DestinationPeer}, ".")
	}
	return "upstream." + upstreamStatName(s, u)
}

// StatName returns the name of a cluster in statistics.
func StatName(id ca.ServiceID, subset string) string {
	id.Service = envoyconfig.StatName(id.Service)
	return id.ServerName(subset)
}

// ListenerName returns the name of an upstream's listener. A partition or namespace other than default is included.
func ListenerName(u *proxycfg.Upstream) string {
	service := configentry.Service{Name: u.DestinationName, Scope: u.Scope}.String()
	if u.LocalBindPort == 0 && u.LocalBindSocketPath != "" {
		return service + ":" + u.LocalBindSocketPath
	}
	return service + ":" + bind(u.LocalBindAddress, u.LocalBindPort)
}

func bind(address string, port int) string {
	return net.JoinHostPort(cmp.Or(address, "127.0.0.1"), strconv.Itoa(port))
}

// anySegment matches a segment of a SPIFFE ID's path.
const anySegment = `[^/]+`

// servicePattern matches the certificate URI of any service in a trust domain.
func servicePattern(trustDomain string) string {
	return "^spiffe://" + regexp.QuoteMeta(trustDomain) + "(?:/ap/" + anySegment + ")?/ns/" + anySegment + "/dc/" + anySegment + "/svc/" + anySegment + "$"
}

// principalPattern matches the certificate URIs of an intention's source, in any datacenter. The case of names is
// ignored, as in the catalog: otherwise a denied service could register again in another case.
func principalPattern(trustDomain string, source configentry.Service) string {
	partition := ""
	if source.Partition != "" && source.Partition != tenancy.DefaultName {
		partition = "/ap/" + regexp.QuoteMeta(source.Partition)
	}
	namespace, name := anySegment, anySegment
	if source.Namespace != tenancy.Wildcard {
		namespace = regexp.QuoteMeta(source.Namespace)
	}
	if source.Name != tenancy.Wildcard {
		name = "(?i:" + regexp.QuoteMeta(source.Name) + ")"
	}
	return "^spiffe://" + regexp.QuoteMeta(trustDomain) + partition + "/ns/" + namespace + "/dc/" + anySegment + "/svc/" + name + "$"
}
