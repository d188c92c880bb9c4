// Package proxycfg collects the configuration of a proxy: its registration, certificates, intentions, and the instances
// of its upstreams. Each change results in a new Snapshot, limited to the permissions of the proxy's token.
package proxycfg

import (
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Snapshot is the complete configuration of a proxy at a point in time. It is immutable. Servers send it as JSON,
// without the private key, which they do not have.
type Snapshot struct {
	Proxy       catalog.Service // merged with central defaults
	Datacenter  string
	TrustDomain string
	Leaf        Leaf
	Roots       []string // PEM of each trusted root, the active one first

	Rules     // for callers of the proxy's service
	Upstreams []Upstream
	Mesh      *configentry.Mesh // nil if not configured
	// Virtual are the services that a transparent proxy can reach by virtual IP.
	Virtual []Upstream `json:",omitempty"`
	// VirtualIndex is the state index of Virtual, see Retention.
	VirtualIndex uint64 `json:",omitempty"`
	// Names is the name table of a sidecar with name ports. Its dataplane receives it apart from the rest.
	Names []Name `json:"-"`
	// LinkedService are the services represented by a terminating gateway.
	Linked []LinkedService `json:",omitempty"`
	// Ports are the listener ports of an ingress or API gateway. The destination services are in Upstreams.
	Ports []gateway.Port `json:",omitempty"`
	// Gateways are the mesh gateways of other partitions, by partition, for a mesh gateway.
	Gateways map[string]Endpoints `json:",omitempty"`
	// GatewaysIndex is the state index for partitions without gateways, see Retention.
	GatewaysIndex uint64 `json:",omitempty"`
	// Importers are the peers that may call the proxy's service. For a mesh gateway they are all peers of its partition.
	Importers []Peer `json:",omitempty"`
	// PeerExports are the services that a mesh gateway offers to Importers. With a protocol other than TCP, the gateway's
	// own certificate is in Linked, as that of a service without a name.
	PeerExports []PeerExport `json:",omitempty"`
	// PeerServers are the destinations of control traffic between clusters, for a mesh gateway.
	PeerServers []PeerServers `json:",omitempty"`

	// Revocations has the certificates that the proxy must reject; may be nil.
	Revocations *ca.Revocations `json:",omitempty"`
	// Generation is that of the revocation of the proxy's own service, once Leaf is renewed; otherwise 0.
	Generation uint64 `json:",omitempty"`

	// Recovery is the index of a restore or recovery while tasks register again, otherwise 0. Meanwhile the endpoints that a proxy
	// had before are newer than those of the catalog.
	Recovery uint64 `json:",omitempty"`

	// ConfigIndex is the index of the config entries when more than the endpoints of upstreams last changed. The proxy
	// acknowledges it, unless it is 0.
	ConfigIndex uint64 `json:",omitempty"`

	// State identifies the state of this server that the snapshot is from: until the state is replaced, its indexes do not
	// decrease. It is nil for a snapshot from another server.
	State <-chan struct{} `json:"-"`

	// Common is the same snapshot without the fields of the instance. It is nil where the configuration is not shared, and
	// has to be set to nil in a copy with other changes than of the leaf.
	Common *Common `json:"-"`
}

// Common is the configuration of all sidecars that differ only in the fields of their instance. It is immutable.
type Common struct {
	*Snapshot
	Revision Revision
	// Settings is equal for revisions that are known to differ only in what Snapshot.SameSettings ignores.
	Settings Revision
}

// Revision identifies a Common within this process: it is the cache key for what is derived from it.
type Revision uint64

// lastRevision is one counter for the process, so that no cache can mistake the revision of one source for that of another.
var lastRevision atomic.Uint64

// NewCommon returns a snapshot without the fields of an instance as a new revision.
func NewCommon(s *Snapshot) *Common {
	revision := Revision(lastRevision.Add(1))
	return &Common{Snapshot: s, Revision: revision, Settings: revision}
}

// WithEndpoints is NewCommon for a snapshot that has the same settings as c, which saves later layers the comparison.
func (c *Common) WithEndpoints(s *Snapshot) *Common {
	next := NewCommon(s)
	next.Settings = c.Settings
	return next
}

// OfInstance returns the configuration of a registered sidecar with a common configuration. Only the ID, the addresses
// and other fields that do not affect the rest are its own.
func (c *Common) OfInstance(registered *catalog.Service) *Snapshot {
	out := *c.Snapshot
	out.Common, out.Proxy = c, *registered
	out.Proxy.Proxy = c.Proxy.Proxy
	out.Proxy.Proxy.DestinationServiceID = registered.Proxy.DestinationServiceID
	return &out
}

// WithoutInstance returns a registered sidecar without the fields set by OfInstance.
func WithoutInstance(registered *catalog.Service) *catalog.Service {
	out := &catalog.Service{Kind: registered.Kind, Scope: registered.Scope, Proxy: registered.Proxy, Locality: registered.Locality}
	out.Proxy.DestinationServiceID = ""
	if id := registered.Meta[catalog.MetaZoneID]; id != "" {
		out.Meta = map[string]string{catalog.MetaZoneID: id}
	}
	return out
}

// Leaf is the certificate of a proxy.
type Leaf struct {
	Chain string         // PEM: the leaf and the intermediates; "" if not signed yet: the previous one stays valid
	Key   logging.Secret `json:"-"` // PEM

	Pending bool `json:"-"` // it is requested, and neither signed nor denied yet
}

// Upstream is a destination of the proxy's service.
type Upstream struct {
	catalog.Upstream               // merged with central defaults
	Scope            tenancy.Scope // of the service, complete
	Protocol         string        // "tcp", "http", "http2" or "grpc"
	Endpoints        []Endpoint    // of the service itself, in a fixed order
	Index            uint64        // state index of Endpoints, see Retention
	Hidden           bool          // the token may not read all endpoints
	VirtualIP        string        `json:",omitempty"` // of the service; only in Snapshot.Virtual
	Withdrawn        bool          `json:",omitempty"` // the service has left the name table: only open connections need the upstream
	// NameAddress is where Envoy also accepts calls by name: see AddNameAddresses.
	NameAddress netip.AddrPort `json:",omitzero"`
	// Fallback is the Unix socket at which the dataplane relays to the earlier address of the service's name. See FallsBack.
	Fallback string `json:",omitempty"`

	ExternalSNI string                   `json:",omitempty"` // replaces the service's SNI
	Outside     *configentry.Destination `json:",omitempty"` // address of a service outside the mesh, from service-defaults

	MaxHeadersKB int `json:",omitempty"` // highest MaxRequestHeadersKB in the service-defaults of the service and of its targets

	LimitsInbound bool `json:",omitempty"` // one of those service-defaults has MaxInboundConnections

	PrioritizeByLocality bool              `json:",omitempty"` // calls prefer near instances; with a Chain, those to some of its targets
	Locality             *catalog.Location `json:",omitempty"` // of the proxy; nil if it is unknown, or if no calls prefer near instances

	Chain   *discoverychain.Chain `json:",omitempty"` // nil: connect to Endpoints
	Targets map[string]Endpoints  `json:",omitempty"` // endpoints by target ID of Chain
	// Remote has the destinations in other clusters, by target ID of Chain; "" is the service itself without a Chain.
	Remote map[string]PeerService `json:",omitempty"`
}

// Endpoint is the address of an instance for proxies.
type Endpoint struct {
	Address string   // IP address
	Port    int      // of the proxy or instance
	Weight  int      // for the current health
	Healthy bool     // it may receive calls
	Ports   []string `json:",omitempty"` // the named ports of the instance, in lower case
	// Locality is that of the instance, else of its node. It is empty if unknown.
	Locality catalog.Location `json:",omitzero"`
	// Overflow is set while calls leave the proxy's zone or have parts, on all endpoints that get calls: their weights.
	// See WithOverflow and NearestOfParts.
	Overflow int `json:",omitempty"`
	// Standby is the weight of a healthy instance that waits for a deployment or its load balancer, or whose task ECS is stopping.
	// Its Weight is 0.
	// It gets calls only while no other instance does, as when ECS stops those and no server can say so.
	Standby int `json:",omitempty"`
	// Part is the revision whose instances together have a set share of the calls during a deployment.
	Part string `json:",omitempty"`
	// Dialed are the service's own addresses, if direct calls are allowed in addition to the virtual IP.
	Dialed []netip.AddrPort `json:",omitempty"`
	Own    []netip.AddrPort `json:"-"` // the same addresses, whether or not direct calls are allowed
	// IPv6 is the tagged address lan_ipv6, which only servers need: see OverIPv6.
	IPv6 string `json:"-"`
}

// AcceptsCalls reports whether calls may reach the endpoint. A weight of 0 excludes it.
func (e *Endpoint) AcceptsCalls() bool { return e.Healthy && e.Weight > 0 }

// Endpoints are the endpoints of a service or subset at a point in time, shared by many proxies.
type Endpoints struct {
	List   []Endpoint
	Index  uint64 // state index of List
	Hidden bool   // the token may not read all endpoints
}

// The supported protocols. All others are treated as TCP.
const (
	TCP   = "tcp"
	HTTP  = "http"
	HTTP2 = "http2"
	GRPC  = "grpc"
)

// ProtocolOf returns the protocol for a configured name in any case.
func ProtocolOf(name string) string {
	switch name = strings.ToLower(strings.TrimSpace(name)); name {
	case HTTP, HTTP2, GRPC:
		return name
	}
	return TCP
}
