// Package serverport implements the server port and its client. On one TCP listener servers replicate with raft and all
// others use HTTP/2, selected by ALPN.
//
// If TLS is required, the port accepts nothing else, and the verified certificate identifies the client. Otherwise the
// first bytes select the protocol, and every client in plaintext is treated as a server: the network must be trusted.
//
// Goroutines: the listener has one to accept connections, and one per connection during the handshake, at most
// limits.unidentified, each limited by the handshake timeout. Afterwards raft connections belong to raft, and HTTP/2
// connections to net/http, with two goroutines per connection and one per stream.
package serverport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/ca"
)

// Kind is the role of a client.
type Kind uint8

// Each kind includes the permissions of the previous ones.
const (
	Unidentified Kind = iota // no certificate, or a certificate for neither role
	Agent                    // a client agent of this datacenter
	Server                   // a server of this datacenter
)

// String returns the name of the kind for logs.
func (k Kind) String() string {
	switch k {
	case Agent:
		return "client agent"
	case Server:
		return "server"
	}
	return "nobody"
}

// Identity identifies the other end of a connection. Node is the node name from the certificate, if present.
type Identity struct {
	Kind Kind
	Node string
}

type identityKey struct{}

// IdentityOf returns the sender of r. It is the zero Identity for requests from other listeners.
func IdentityOf(r *http.Request) Identity {
	id, _ := r.Context().Value(identityKey{}).(Identity)
	return id
}

// WithIdentity returns a context with an identity for IdentityOf.
func WithIdentity(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

// identify returns the identity for a connection verified against m's roots. verified reports whether the certificate
// is sufficient for operations open to any cluster member.
//
// Only certificates of the operator's CA identify servers: the mesh CA signs certificates for agents and services,
// which choose their names.
func (m *material) identify(state *tls.ConnectionState) (id Identity, verified bool) {
	if len(state.VerifiedChains) == 0 {
		return Identity{}, false
	}
	leaf := state.VerifiedChains[0][0]
	own := slices.ContainsFunc(state.VerifiedChains, func(chain []*x509.Certificate) bool {
		return m.ownRoots[string(chain[len(chain)-1].Raw)]
	})
	if own && hasName(leaf, m.certName("server")) {
		return Identity{Kind: Server, Node: nodeName(leaf, m.certName("server"))}, true
	}
	if node, ok := m.agentNode(leaf); ok {
		return Identity{Kind: Agent, Node: node}, true
	}
	if own && hasName(leaf, m.certName("client")) {
		return Identity{Kind: Agent, Node: nodeName(leaf, m.certName("client"))}, true
	}
	return Identity{}, own
}

func hasName(leaf *x509.Certificate, name string) bool {
	return slices.ContainsFunc(leaf.DNSNames, func(n string) bool { return strings.EqualFold(n, name) })
}

// nodeName returns the node in a certificate name "<node>.<suffix>".
func nodeName(leaf *x509.Certificate, suffix string) string {
	for _, name := range leaf.DNSNames {
		if node, ok := strings.CutSuffix(strings.ToLower(name), "."+strings.ToLower(suffix)); ok && !strings.Contains(node, ".") {
			return node
		}
	}
	return ""
}

// agentNode returns the node in a certificate from auto_encrypt.
func (m *material) agentNode(leaf *x509.Certificate) (string, bool) {
	if len(leaf.URIs) != 1 {
		return "", false
	}
	id, err := ca.ParseAgentID(leaf.URIs[0])
	return id.Node, err == nil && strings.EqualFold(id.Datacenter, m.datacenter())
}
