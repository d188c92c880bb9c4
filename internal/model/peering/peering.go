// Package peering is the domain of cluster peering: connections between a partition of this cluster and a partition of
// another one, and the services that each exports to the other. It has no I/O and no clock.
package peering

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// State is the state of a peering. The API has the same texts.
type State string

// The states.
const (
	Pending      State = "PENDING"      // the token is made, and nobody has used it
	Establishing State = "ESTABLISHING" // this cluster has the token and has not connected yet
	Active       State = "ACTIVE"
	Failing      State = "FAILING"    // the stream is lost for longer than FailingAfter
	Deleting     State = "DELETING"   // the imported services are being removed, then the peering
	Terminated   State = "TERMINATED" // the other cluster has deleted the peering
)

// Times of the stream.
const (
	Heartbeat    = 15 * time.Second // a message at least this often, in both directions
	FailingAfter = 60 * time.Second // without a message a peering is FAILING, and its imported instances are critical
)

// Version is the version of the protocol between clusters. Both sides use the lower of their versions.
const Version = 1

// Peering is a connection to a partition of another cluster. The name is unique in the partition of this cluster.
type Peering struct {
	ID   string // a UUID of this cluster's choice
	Name string // in lower case: a DNS label
	tenancy.Scope
	Meta      map[string]string
	State     State
	DeletedAt *time.Time // set while Deleting

	PeerID string // the ID of the same peering in the other cluster; the dialer has it from the token
	Dialer *Dialer
	// TokenHash is the hash of the secret in the last token, until it is used. ConnectedHash is that of the secret that
	// the connected dialer has chosen. Both are empty in the cluster that dials.
	TokenHash, ConnectedHash []byte
	Remote                   Remote
	// DialerServers are the raft IDs of the connected dialer's servers. CopyServers are those of clusters that have dialed
	// with its secret while it was connected: they were restored from its snapshot.
	DialerServers []string `json:",omitempty" codec:",omitempty"`
	CopyServers   []string `json:",omitempty" codec:",omitempty"`

	CreateIndex uint64
	ModifyIndex uint64
}

// ImportedScope returns the scope of everything that is imported over p, in all namespaces.
func (p *Peering) ImportedScope() tenancy.Scope {
	return tenancy.Scope{Partition: p.Partition, Namespace: tenancy.Wildcard}.Imported(p.Name)
}

// Dialer is what the cluster that dials needs for a connection.
type Dialer struct {
	CA              []string       // PEM of the roots for the servers' certificates
	ServerName      string         // in these certificates, and the SNI
	Addresses       []string       // of the other cluster's servers or gateways, "host:port"; updated over the stream
	ManualAddresses []string       // given with the token: they take precedence and last
	TokenSecret     logging.Secret // from the token, until the other cluster has accepted or refused it
	Secret          logging.Secret // chosen by this cluster, for all connections
}

// NextSecret returns the secret that replaces Secret once the other cluster accepts TokenSecret. It is derived from both,
// so Secret stays stored until then, and an attempt whose response was lost can be repeated.
func (d *Dialer) NextSecret() logging.Secret {
	mac := hmac.New(sha256.New, []byte(d.Secret.Reveal()))
	mac.Write([]byte(d.TokenSecret.Reveal()))
	return logging.Secret(hex.EncodeToString(mac.Sum(nil)))
}

// Accepted returns d after the other cluster has accepted a secret.
func (d *Dialer) Accepted(secret logging.Secret) *Dialer {
	next := *d
	next.TokenSecret, next.Secret = "", secret
	return &next
}

// Targets returns the addresses to dial: those given with the token, else those that the other cluster has sent.
func (d *Dialer) Targets() []string {
	if len(d.ManualAddresses) > 0 {
		return d.ManualAddresses
	}
	return d.Addresses
}

// Remote is what the other cluster says about itself over the stream.
type Remote struct {
	Datacenter  string
	Partition   string
	Region      string
	Zone        string
	PeerName    string    // the other cluster's name for this one, which is part of the SNI of its services
	TrustDomain string    // of its mesh CA
	Roots       []string  // PEM of its mesh CA's roots
	Gateways    []Address // of its mesh gateways, for clients outside its network

	GatewaysCritical bool `json:",omitempty" codec:",omitempty"` // all of Gateways are critical
}

// Address is where a mesh gateway accepts connections. Host is an IP address or a name.
type Address struct {
	Host string
	Port int
}

// String returns "host:port".
func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(a.Port)) }

// Import is a service that a peer exports to this cluster. Its nodes, instances and checks are in the catalog, in the
// same scope, which is one of tenancy.Scope.Imported.
type Import struct {
	Name string
	tenancy.Scope
	Protocol    string // "tcp", "http", "http2" or "grpc", by the exporter's config entries
	Revision    string // of the content, for the other side of the stream; "" asks for the whole service again
	Routed      bool   `codec:",omitempty"` // the exporter sends its requests to other services, so its instances do not tell its health
	Unreachable bool   `codec:",omitempty"` // no healthy sidecar there accepts its calls
	CreateIndex uint64
	ModifyIndex uint64
}

// InstanceKey identifies an instance in a namespace.
type InstanceKey struct {
	Node string // in lower case
	ID   string
}

// Difference describes an update of an imported service that has only the new and changed instances, each with its node
// and all its checks.
type Difference struct {
	Base    string // the revision to which it applies
	Removed []InstanceKey
}

// CheckType is the type of the critical check that imported instances get while their health is unknown.
const CheckType = "peering"

// Status is the state of the stream of a peering. Only the leader has it.
type Status struct {
	Imported, Exported                   []string // names of services, sorted
	LastHeartbeat, LastReceive, LastSend *time.Time

	ImportErrors []string // "namespace/name: reason" for each service that cannot be imported, sorted

	Failure        Failure // the last one since the last stream began; zero without one
	Silent         bool    // no message for FailingAfter
	Copy           bool    // a second cluster dials with the secret of the connected one
	SharedIdentity bool    // the peer's trust domain is that of this cluster or of another peering, so it serves no calls
}

// Failure is an error of a stream, or of an attempt to open one.
type Failure struct {
	Cause Cause
	Text  string
	Time  time.Time
}

// Cause distinguishes failures with different remedies.
type Cause int

// The causes.
const (
	Unreachable  Cause = iota // or anything else
	Refused                   // the other cluster does not accept the secret
	SecondDialer              // the other cluster is connected to another one with the same secret
)
