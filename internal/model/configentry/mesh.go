package configentry

import (
	"slices"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Mesh configures the service mesh of a partition: TLS versions, HTTP normalization, and what proxies may do. `Name` is `mesh`, and
// may be omitted.
type Mesh struct {
	// Settings of all transparent proxies.
	TransparentProxy MeshTransparentProxy
	// Allow entries to set `MutualTLSMode` to `permissive`.
	AllowEnablingPermissiveMutualTLS bool `json:",omitempty"`
	// Make Envoy reject routes to clusters that it does not have.
	ValidateClusters bool `json:",omitempty"`
	// TLS versions and cipher suites between proxies. Default: TLS 1.2 and 1.3. A change replaces Envoy's listeners, whose connections
	// close after its drain time.
	TLS *MeshTLS `json:",omitempty"`
	// How proxies process HTTP requests.
	HTTP *MeshHTTP `json:",omitempty"`
	// How the servers of peered clusters reach each other.
	Peering *MeshPeering `json:",omitempty"`
}

// MeshTransparentProxy configures the allowed destinations of transparent proxies.
type MeshTransparentProxy struct {
	// Refuse connections to addresses outside the mesh. By default they pass through.
	MeshDestinationsOnly bool `json:",omitempty"`
}

// MeshTLS has the TLS versions and cipher suites for incoming and outgoing connections of proxies.
type MeshTLS struct {
	// For connections that proxies accept.
	Incoming *DirectionalTLS `json:",omitempty"`
	// For connections that proxies open. A write warns if it has no version in common with `Incoming`.
	Outgoing *DirectionalTLS `json:",omitempty"`
}

// DirectionalTLS are bounds on TLS.
type DirectionalTLS struct {
	// The oldest version: `TLS_AUTO`, `TLSv1_0`, `TLSv1_1`, `TLSv1_2` or `TLSv1_3`.
	TLSMinVersion string `json:",omitempty"`
	// The newest version, with the same values.
	TLSMaxVersion string `json:",omitempty"`
	// Cipher suites for TLS 1.2 and earlier, by their IANA or OpenSSL names. Must be empty if `TLSMinVersion` is `TLSv1_3`.
	CipherSuites []string `json:",omitempty"`
}

// MeshHTTP is how proxies treat HTTP.
type MeshHTTP struct {
	// Remove the `x-forwarded-client-cert` header. HTTP requests from peers are then denied, because that header identifies their
	// callers.
	SanitizeXForwardedClientCert bool `json:",omitempty"`
	// Settings for requests that sidecars and gateways receive.
	Incoming *DirectionalHTTP `json:",omitempty"`
}

// DirectionalHTTP configures HTTP for incoming requests.
type DirectionalHTTP struct {
	// How requests are normalized before intentions and gateway routes are matched.
	RequestNormalization *RequestNormalization `json:",omitempty"`
}

// RequestNormalization configures the normalization of paths and headers before intentions are checked.
type RequestNormalization struct {
	// Do not normalize paths. Callers can then bypass intentions with paths such as `/public/../admin`.
	InsecureDisablePathNormalization bool `json:",omitempty"`
	// Replace repeated slashes in a path with one.
	MergeSlashes bool `json:",omitempty"`
	// What to do with `%2F` and `%5C` in a path: `IMPLEMENTATION_SPECIFIC_DEFAULT` (default), `KEEP_UNCHANGED`, `REJECT_REQUEST`,
	// `UNESCAPE_AND_REDIRECT` or `UNESCAPE_AND_FORWARD`. The default keeps them too, but where rules name paths it rejects them
	// beside the segment `..`.
	PathWithEscapedSlashesAction string `json:",omitempty"`
	// What to do with header names that contain `_`: `ALLOW` (default), `REJECT_REQUEST` or `DROP_HEADER`.
	HeadersWithUnderscoresAction string `json:",omitempty"`
}

// Values of PathWithEscapedSlashesAction and HeadersWithUnderscoresAction, which are also Envoy's names.
const (
	keepUnchanged       = "KEEP_UNCHANGED"
	RejectRequest       = "REJECT_REQUEST"
	UnescapeAndRedirect = "UNESCAPE_AND_REDIRECT"
	UnescapeAndForward  = "UNESCAPE_AND_FORWARD"
	DropHeader          = "DROP_HEADER"
)

// Normalization returns the settings for incoming requests, or their defaults. m may be nil.
func (m *Mesh) Normalization() RequestNormalization {
	if m == nil || m.HTTP == nil || m.HTTP.Incoming == nil || m.HTTP.Incoming.RequestNormalization == nil {
		return RequestNormalization{}
	}
	return *m.HTTP.Incoming.RequestNormalization
}

// MeshPeering is how peers reach each other's servers.
type MeshPeering struct {
	// Send the encrypted traffic between the clusters' servers through the mesh gateways of the default partition.
	PeerThroughMeshGateways bool `json:",omitempty"`
}

// tlsVersions are in rising order, but for the first.
var tlsVersions = []string{"TLS_AUTO", "TLSv1_0", "TLSv1_1", "TLSv1_2", "TLSv1_3"}

func (m *Mesh) normalize(e *Entry) {
	if e.Name == "" {
		e.Name = MeshName
	}
}

func (m *Mesh) check(e *Entry, wrong *problems) {
	if e.Name != MeshName {
		wrong.add("invalid name (%q), only %q is supported", e.Name, MeshName)
	}
	if m.TLS != nil {
		m.TLS.Incoming.check("TLS.Incoming", wrong)
		m.TLS.Outgoing.check("TLS.Outgoing", wrong)
	}
	n := m.Normalization()
	const at = "HTTP.Incoming.RequestNormalization."
	wrong.oneOf(at+"PathWithEscapedSlashesAction", n.PathWithEscapedSlashesAction,
		"", "IMPLEMENTATION_SPECIFIC_DEFAULT", keepUnchanged, RejectRequest, UnescapeAndRedirect, UnescapeAndForward)
	wrong.oneOf(at+"HeadersWithUnderscoresAction", n.HeadersWithUnderscoresAction, "", "ALLOW", RejectRequest, DropHeader)
}

func (d *DirectionalTLS) check(at string, wrong *problems) {
	if d == nil {
		return
	}
	least, most := slices.Index(tlsVersions, d.TLSMinVersion), slices.Index(tlsVersions, d.TLSMaxVersion)
	if d.TLSMinVersion != "" && least < 0 {
		wrong.add("invalid %s.TLSMinVersion: %q", at, d.TLSMinVersion)
	}
	if d.TLSMaxVersion != "" && most < 0 {
		wrong.add("invalid %s.TLSMaxVersion: %q", at, d.TLSMaxVersion)
	}
	if least > 0 && most > 0 && least > most {
		wrong.add("%s: TLSMinVersion %s is above TLSMaxVersion %s", at, d.TLSMinVersion, d.TLSMaxVersion)
	}
	d.checkSuites(at, wrong)
}

// checkSuites reports unknown cipher suites, since Envoy would reject the whole listener with them, and suites without
// effect.
func (d *DirectionalTLS) checkSuites(at string, wrong *problems) {
	for i, name := range d.CipherSuites {
		if _, _, known := envoyconfig.CipherSuite(name); !known {
			wrong.add("invalid %s.CipherSuites[%d]: unsupported cipher suite %q", at, i, name)
		}
	}
	if len(d.CipherSuites) > 0 && d.TLSMinVersion == "TLSv1_3" {
		wrong.add("%s: CipherSuites only apply to TLS 1.2 and earlier, but TLSMinVersion is TLSv1_3", at)
	}
}
