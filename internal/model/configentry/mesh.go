package configentry

import (
	"slices"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Mesh configures the mesh of a partition.
type Mesh struct {
	TransparentProxy                 MeshTransparentProxy
	AllowEnablingPermissiveMutualTLS bool         `json:",omitempty"`
	ValidateClusters                 bool         `json:",omitempty"`
	TLS                              *MeshTLS     `json:",omitempty"`
	HTTP                             *MeshHTTP    `json:",omitempty"`
	Peering                          *MeshPeering `json:",omitempty"`
}

// MeshTransparentProxy configures the allowed destinations of transparent proxies.
type MeshTransparentProxy struct {
	MeshDestinationsOnly bool `json:",omitempty"`
}

// MeshTLS has the TLS versions and cipher suites for incoming and outgoing connections of proxies.
type MeshTLS struct {
	Incoming *DirectionalTLS `json:",omitempty"`
	Outgoing *DirectionalTLS `json:",omitempty"`
}

// DirectionalTLS are bounds on TLS.
type DirectionalTLS struct {
	TLSMinVersion string   `json:",omitempty"` // TLS_AUTO or TLSv1_0 to TLSv1_3
	TLSMaxVersion string   `json:",omitempty"`
	CipherSuites  []string `json:",omitempty"` // IANA or OpenSSL names
}

// MeshHTTP is how proxies treat HTTP.
type MeshHTTP struct {
	SanitizeXForwardedClientCert bool             `json:",omitempty"`
	Incoming                     *DirectionalHTTP `json:",omitempty"`
}

// DirectionalHTTP configures HTTP for incoming requests.
type DirectionalHTTP struct {
	RequestNormalization *RequestNormalization `json:",omitempty"`
}

// RequestNormalization configures the normalization of paths and headers before intentions are checked.
type RequestNormalization struct {
	InsecureDisablePathNormalization bool   `json:",omitempty"`
	MergeSlashes                     bool   `json:",omitempty"`
	PathWithEscapedSlashesAction     string `json:",omitempty"`
	HeadersWithUnderscoresAction     string `json:",omitempty"`
}

// MeshPeering is how peers reach each other's servers.
type MeshPeering struct {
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
	if m.HTTP != nil && m.HTTP.Incoming != nil && m.HTTP.Incoming.RequestNormalization != nil {
		n := m.HTTP.Incoming.RequestNormalization
		const at = "HTTP.Incoming.RequestNormalization."
		wrong.oneOf(at+"PathWithEscapedSlashesAction", n.PathWithEscapedSlashesAction,
			"", "IMPLEMENTATION_SPECIFIC_DEFAULT", "KEEP_UNCHANGED", "REJECT_REQUEST", "UNESCAPE_AND_REDIRECT", "UNESCAPE_AND_FORWARD")
		wrong.oneOf(at+"HeadersWithUnderscoresAction", n.HeadersWithUnderscoresAction, "", "ALLOW", "REJECT_REQUEST", "DROP_HEADER")
	}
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
		wrong.add("%s: CipherSuites count for TLS 1.2 and earlier, and TLSMinVersion is TLSv1_3", at)
	}
}
