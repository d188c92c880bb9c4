package meshtls

import (
	"crypto/tls"
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Settings are what a handshake depends on besides the certificates. They are immutable.
type Settings struct {
	incoming, outgoing *configentry.DirectionalTLS // of the mesh config entry
	links              bool                        // reuse_connections
}

// tlsVersions maps the version names of the mesh config entry to those of crypto/tls.
var tlsVersions = map[string]uint16{
	"TLSv1_0": tls.VersionTLS10, "TLSv1_1": tls.VersionTLS11, "TLSv1_2": tls.VersionTLS12, "TLSv1_3": tls.VersionTLS13,
}

// restrictTLS returns c restricted to the versions and cipher suites of d. Versions below the minimum of c are never
// allowed. d may be nil.
func restrictTLS(c *tls.Config, d *configentry.DirectionalTLS) *tls.Config {
	if d == nil {
		return c
	}
	c = c.Clone()
	c.MinVersion = max(c.MinVersion, tlsVersions[d.TLSMinVersion])
	c.MaxVersion = tlsVersions[d.TLSMaxVersion]
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if slices.ContainsFunc(d.CipherSuites, func(name string) bool {
			iana, _, _ := envoyconfig.CipherSuite(name)
			return iana == suite.Name
		}) {
			c.CipherSuites = append(c.CipherSuites, suite.ID)
		}
	}
	return c
}
