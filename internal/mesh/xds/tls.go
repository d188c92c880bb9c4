package xds

import (
	"cmp"
	"encoding/pem"
	"errors"
	"strings"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

const transportTLS = "tls"

// Names of secrets. A secret can change without a change of the listeners and clusters that refer to it, which would
// close open connections.
const (
	SecretLeaf    = "leaf"
	secretRoots   = "roots"
	secretCallers = "callers" // the CA roots and the allowed callers
)

// secrets adds the secrets for TLS: leaf, roots and callers.
func (b *Part) secrets() error {
	err := errors.Join(
		b.AddOwnSecrets(),
		b.cached(b.callersName(), proxycfg.Snapshot{TrustDomain: b.TrustDomain, Roots: b.Roots, Rules: b.Rules}, (*Part).callersSecret),
	)
	for _, p := range b.Importers {
		if p.ByRequest {
			continue
		}
		name := b.forPeer(&p).callersName()
		err = errors.Join(err, b.cached(name, proxycfg.Snapshot{
			TrustDomain: b.TrustDomain, Rules: b.Rules, Importers: []proxycfg.Peer{p},
		}, func(b *Part) error {
			return b.forPeer(&b.Importers[0]).callersSecret()
		}))
	}
	return err
}

// AddOwnSecrets adds the leaf and the roots.
func (b *Part) AddOwnSecrets() error {
	return errors.Join(
		b.leafSecret(),
		b.cached("roots", proxycfg.Snapshot{Roots: b.Roots}, func(b *Part) error {
			return b.Add(Secret, secretRoots, &tls.Secret{Name: secretRoots, Type: &tls.Secret_ValidationContext{
				ValidationContext: &tls.CertificateValidationContext{TrustedCa: inlineString(b.rootBundle())},
			}})
		}),
	)
}

func (b *Part) leafSecret() error {
	if b.parent.commonOnly {
		return nil
	}
	return b.cached(b.Qualified(SecretLeaf), proxycfg.Snapshot{Leaf: b.Leaf}, func(b *Part) error {
		name := b.Qualified(SecretLeaf)
		return b.Add(Secret, name, newLeafSecret(name, &b.Leaf))
	})
}

func newLeafSecret(name string, leaf *proxycfg.Leaf) *tls.Secret {
	return &tls.Secret{Name: name, Type: &tls.Secret_TlsCertificate{TlsCertificate: &tls.TlsCertificate{
		CertificateChain: inlineString(leaf.Chain), PrivateKey: inlineString(leaf.Key.Reveal()),
	}}}
}

// callersSecret adds the validation context with the CA roots and the URIs of allowed callers.
func (b *Part) callersSecret() error {
	callers := &tls.CertificateValidationContext{TrustedCa: inlineString(b.rootBundle())}
	var allowed []*matcher.StringMatcher
	for _, p := range b.callerRules().patterns(b.TrustDomain) {
		allowed = append(allowed, RegexMatcher(p))
	}
	if allowed == nil { // without a matcher Envoy would accept all names
		allowed = []*matcher.StringMatcher{{MatchPattern: &matcher.StringMatcher_Exact{Exact: "nobody"}}}
	}
	b.requireURI(callers, allowed...)
	name := b.callersName()
	return b.Add(Secret, name, &tls.Secret{Name: name, Type: &tls.Secret_ValidationContext{ValidationContext: callers}})
}

// SecretConfig returns a reference to a secret of the xDS stream.
func (b *Part) SecretConfig(name string) *tls.SdsSecretConfig {
	return &tls.SdsSecretConfig{Name: name, SdsConfig: b.adsSource()}
}

// adsSource returns the config source for resources over ADS, with the configured fetch timeout.
func (b *Part) adsSource() *core.ConfigSource {
	out := newADSSource()
	if ms := b.Config.FetchTimeoutMs; ms != nil && *ms >= 0 {
		out.InitialFetchTimeout = durationpb.New(time.Duration(*ms) * time.Millisecond) // 0 disables the timeout
	}
	return out
}

func newADSSource() *core.ConfigSource {
	return &core.ConfigSource{
		ResourceApiVersion:    core.ApiVersion_V3,
		ConfigSourceSpecifier: &core.ConfigSource_Ads{Ads: &core.AggregatedConfigSource{}},
	}
}

// requireURI makes the URI of the peer's certificate match at least one of names.
func (b *Part) requireURI(verify *tls.CertificateValidationContext, names ...*matcher.StringMatcher) {
	b.requireNames(verify, tls.SubjectAltNameMatcher_URI, names)
}

func (b *Part) requireNames(
	verify *tls.CertificateValidationContext, of tls.SubjectAltNameMatcher_SanType, names []*matcher.StringMatcher,
) {
	if b.Version.Before(typedNames) {
		//nolint:staticcheck // older proxies would not look at the newer field, and so at no name at all
		verify.MatchSubjectAltNames = names
		return
	}
	for _, name := range names {
		verify.MatchTypedSubjectAltNames = append(verify.MatchTypedSubjectAltNames, &tls.SubjectAltNameMatcher{SanType: of, Matcher: name})
	}
}

// publicTLS returns the TLS settings for callers. A service certificate is required, since the mesh CA also signs
// certificates of client agents. For TCP only allowed callers complete the handshake, so that denied callers receive no
// data even if the service sends first.
func (b *Part) publicTLS(protocol string) (*core.TransportSocket, error) {
	var settings *configentry.DirectionalTLS
	if b.Mesh != nil && b.Mesh.TLS != nil {
		settings = b.Mesh.TLS.Incoming
	}
	common := b.CommonTLS(settings, protocol, secretRoots, b.publicCallers()...)
	if !b.checksRequests() {
		common.ValidationContextType = &tls.CommonTlsContext_ValidationContextSdsSecretConfig{
			ValidationContextSdsSecretConfig: b.SecretConfig(b.callersName()),
		}
	}
	return b.MutualTLS(common)
}

// MutualTLS returns the transport socket of a listener that verifies the client's certificate for each connection. In a resumed
// session Envoy would accept one that has expired.
func (b *Part) MutualTLS(common *tls.CommonTlsContext) (*core.TransportSocket, error) {
	settings := &tls.DownstreamTlsContext{CommonTlsContext: common, RequireClientCertificate: wrapperspb.Bool(true)}
	settings.SessionTicketKeysType = &tls.DownstreamTlsContext_DisableStatelessSessionResumption{DisableStatelessSessionResumption: true}
	settings.DisableStatefulSessionResumption = !b.Version.Before(optionalSessionCache)
	return TransportSocket(settings)
}

// upstreamTLS returns the TLS settings for a destination, and requires the expected identity.
func (b *Part) upstreamTLS(d *destination) (*core.TransportSocket, error) {
	var settings *configentry.DirectionalTLS
	if b.Mesh != nil && b.Mesh.TLS != nil {
		settings = b.Mesh.TLS.Outgoing
	}
	common := b.CommonTLS(settings, d.protocol, cmp.Or(d.roots, secretRoots), ignoreCase(d.identity))
	if at := common.TlsParams; at.TlsMaximumProtocolVersion == tls.TlsParameters_TLS_AUTO {
		at.TlsMaximumProtocolVersion = tls.TlsParameters_TLSv1_3 // as a client Envoy's default maximum is 1.2, but services may require 1.3
	}
	name := d.sni
	if len(name) > ca.MaxServerName {
		name = "" // Envoy would reject the cluster; only gateways need the SNI
	}
	return TransportSocket(&tls.UpstreamTlsContext{CommonTlsContext: common, Sni: name})
}

// TransportSocket returns a transport socket with a TLS context.
func TransportSocket(m message) (*core.TransportSocket, error) {
	body, err := Pack(m)
	if err != nil {
		return nil, err
	}
	return &core.TransportSocket{Name: transportTLS, ConfigType: &core.TransportSocket_TypedConfig{TypedConfig: body}}, nil
}

// CommonTLS returns the settings for both directions: the leaf, the secret with the roots, and the possible URIs of the
// other end.
func (b *Part) CommonTLS(
	settings *configentry.DirectionalTLS, protocol, roots string, uris ...*matcher.StringMatcher,
) *tls.CommonTlsContext {
	verify := &tls.CertificateValidationContext{}
	b.requireURI(verify, uris...)
	out := &tls.CommonTlsContext{
		TlsParams:                      TLSParams(settings),
		TlsCertificateSdsSecretConfigs: []*tls.SdsSecretConfig{b.SecretConfig(b.Qualified(SecretLeaf))},
		ValidationContextType: &tls.CommonTlsContext_CombinedValidationContext{CombinedValidationContext: &tls.CommonTlsContext_CombinedCertificateValidationContext{
			DefaultValidationContext: verify, ValidationContextSdsSecretConfig: b.SecretConfig(roots),
		}},
	}
	switch protocol {
	case proxycfg.HTTP:
		out.AlpnProtocols = []string{"http/1.1"}
	case proxycfg.HTTP2, proxycfg.GRPC:
		out.AlpnProtocols = []string{"h2"}
	}
	return out
}

// ignoreCase matches a URI in any case: certificates have the service name as registered by the instance.
func ignoreCase(uri string) *matcher.StringMatcher {
	return &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_Exact{Exact: uri}, IgnoreCase: true}
}

// RegexMatcher returns a matcher for a regular expression.
func RegexMatcher(text string) *matcher.StringMatcher {
	return &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_SafeRegex{SafeRegex: regex(text)}}
}

// TLSParams returns the TLS versions and cipher suites of the mesh config entry. The default minimum is TLS 1.2.
func TLSParams(d *configentry.DirectionalTLS) *tls.TlsParameters {
	out := &tls.TlsParameters{TlsMinimumProtocolVersion: tls.TlsParameters_TLSv1_2}
	if d == nil {
		return out
	}
	version := func(name string) tls.TlsParameters_TlsProtocol {
		return tls.TlsParameters_TlsProtocol(tls.TlsParameters_TlsProtocol_value[cmp.Or(name, "TLS_AUTO")])
	}
	if d.TLSMinVersion != "" {
		out.TlsMinimumProtocolVersion = version(d.TLSMinVersion)
	}
	out.TlsMaximumProtocolVersion = version(d.TLSMaxVersion)
	for _, name := range d.CipherSuites {
		if _, openSSL, known := envoyconfig.CipherSuite(name); known {
			name = openSSL
		}
		out.CipherSuites = append(out.CipherSuites, name)
	}
	return out
}

// rootBundle returns the CA roots as a PEM bundle.
func (b *Part) rootBundle() string { return bundle(b.Roots) }

func bundle(roots []string) string {
	var all strings.Builder
	for _, root := range roots {
		all.WriteString(strings.TrimSpace(root) + "\n")
	}
	return all.String()
}

func inlineString(text string) *core.DataSource {
	return &core.DataSource{Specifier: &core.DataSource_InlineString{InlineString: text}}
}

// StoredCertificate returns a certificate stored on the servers. The PEM blocks are encoded again, since some Envoy
// releases reject empty lines inside a block.
func StoredCertificate(c *configentry.InlineCertificate) *tls.TlsCertificate {
	blocks := func(text string) *core.DataSource {
		var out []byte
		for b, rest := pem.Decode([]byte(text)); b != nil; b, rest = pem.Decode(rest) {
			out = append(out, pem.EncodeToMemory(b)...)
		}
		return inlineString(string(out))
	}
	return &tls.TlsCertificate{CertificateChain: blocks(c.Certificate), PrivateKey: blocks(c.PrivateKey.Reveal())}
}
