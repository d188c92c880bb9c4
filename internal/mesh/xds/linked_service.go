package xds

import (
	"errors"
	"strings"
	"time"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// LinkedChain returns the filter chain of a service behind a terminating gateway, and adds its resources. They are those of
// the inbound side of a sidecar.
func (b *Part) LinkedChain(l *proxycfg.LinkedService) (*listener.FilterChain, error) {
	if l.Denied {
		return nil, errors.New("the gateway's token lacks service:write on the service")
	}
	if l.Leaf.Chain == "" {
		return nil, errors.New("the service's leaf certificate is not available yet")
	}
	own, name := b.NewPart(), clusterName(b.Snapshot, &l.Upstream)
	own.linked, own.linkedName = l, name
	own.Config = envoyconfig.Settings{
		Protocol: l.Protocol, FetchTimeoutMs: b.Config.FetchTimeoutMs, HandshakeTimeoutMs: b.Config.HandshakeTimeoutMs,
		PoolIdleTimeoutMs: b.Config.PoolIdleTimeoutMs, RequestBufferKB: b.Config.RequestBufferKB, StreamWindowKB: b.Config.StreamWindowKB,
		ConcurrentStreams: b.Config.ConcurrentStreams, RetryBufferKB: b.Config.RetryBufferKB, Gateway: b.Config.Gateway,
		MaxHeadersCount: b.Config.MaxHeadersCount, MaxResponseHeadersKB: b.Config.MaxResponseHeadersKB,
		HTTP1RetryBufferKB: b.Config.HTTP1RetryBufferKB,
	}
	if n := max(b.Config.MaxRequestHeadersKB, l.MaxHeadersKB); n > DefaultHeadersKB {
		own.Config.MaxRequestHeadersKB = n
	}
	own.Config.Tracing = b.Config.Tracing
	own.Snapshot = &proxycfg.Snapshot{
		Proxy: catalog.Service{Scope: l.Scope}, Datacenter: b.Datacenter, TrustDomain: b.TrustDomain, Mesh: b.Mesh, Roots: b.Roots,
		Rules: l.Rules, Leaf: l.Leaf,
	}
	if err := errors.Join(own.secrets(), own.linkedCluster()); err != nil {
		return nil, err
	}
	if err := own.publicRoutes(name); err != nil {
		return nil, err
	}
	last, err := own.inboundFilter()
	if err != nil {
		return nil, err
	}
	chain := &listener.FilterChain{
		Name: name, Filters: []*listener.Filter{last},
		FilterChainMatch: &listener.FilterChainMatch{ServerNames: LinkedServerNames(name, l.NameOfSubset)},
	}
	if err := own.secureChain(chain); err != nil {
		return nil, err
	}
	b.merge(own.out, own.errs)
	return chain, nil
}

// LinkedServerNames returns the SNI names of a linked service and all subsets, which the gateway does not distinguish. The
// name without ca.NoSubset is left out if it is also that of a subset, as v1.api is of api.
func LinkedServerNames(name string, ofSubset bool) []string {
	own := strings.TrimPrefix(strings.ToLower(name), ca.NoSubset+".")
	if ofSubset {
		return []string{"*." + own}
	}
	return []string{own, "*." + own}
}

// linkedCluster adds the cluster of a linked service, with endpoints from EDS or hostnames for DNS.
func (b *Part) linkedCluster() error {
	l, name := b.linked, b.linkedName
	settings := &envoyconfig.UpstreamSettings{}
	if err := envoyconfig.Decode(l.Config, settings); err != nil {
		b.errs = append(b.errs, err)
		settings = &envoyconfig.UpstreamSettings{}
	}
	d := &destination{
		name: name, stat: StatName(UpstreamID(b.Snapshot, &l.Upstream), ""), protocol: l.Protocol, endpoints: l.Endpoints, allowHostnames: true,
		connectTimeout: milliseconds(b.Config.ConnectTimeoutMs, connectTimeout),
	}
	hasRules := !b.separateRules() && !b.checksRequests() && !hasHostname(l.Endpoints)
	if !hasRules {
		d.endpoints = b.balancedEndpoints(&l.Upstream, l.Endpoints)
	}
	c, err := b.clusterWithoutTLS(d, settings)
	if err != nil {
		return err
	}
	endpoints, invalid := loadAssignment(d)
	if hasRules {
		invalid = errors.Join(invalid, attachRules(endpoints, b.ruleMetadata()))
		pinRulesCluster(c, settings)
	}
	if invalid != nil {
		b.errs = append(b.errs, invalid)
	}
	if hasHostname(l.Endpoints) {
		discovery := cluster.Cluster_STRICT_DNS
		single := len(endpoints.Endpoints) == 1 && len(endpoints.Endpoints[0].LbEndpoints) == 1
		if single && b.Config.Gateway.DNSDiscoveryType != "STRICT_DNS" {
			discovery = cluster.Cluster_LOGICAL_DNS
		}
		resolveByDNS(c, discovery)
		c.EdsClusterConfig, c.LoadAssignment = nil, endpoints
	} else if err := b.Add(Endpoint, name, endpoints); err != nil {
		return err
	}
	if l.TLS.CAFile != "" {
		if c.TransportSocket, err = b.originateTLS(); err != nil {
			return err
		}
	}
	if b.separateRules() {
		if err := b.rulesCluster(name); err != nil {
			return err
		}
	}
	return b.Add(Cluster, name, c)
}

// originateTLS returns the TLS settings for connections to the linked service, with files on the gateway's host.
func (b *Part) originateTLS() (*core.TransportSocket, error) {
	t := &b.linked.TLS
	file := func(path string) *core.DataSource {
		return &core.DataSource{Specifier: &core.DataSource_Filename{Filename: path}}
	}
	verify := &tls.CertificateValidationContext{TrustedCa: file(t.CAFile)}
	if t.SNI != "" {
		b.requireNames(
			verify, tls.SubjectAltNameMatcher_DNS, []*matcher.StringMatcher{{MatchPattern: &matcher.StringMatcher_Exact{Exact: t.SNI}}},
		)
	}
	common := &tls.CommonTlsContext{
		TlsParams: TLSParams(nil), ValidationContextType: &tls.CommonTlsContext_ValidationContext{ValidationContext: verify},
	}
	common.TlsParams.TlsMaximumProtocolVersion = tls.TlsParameters_TLSv1_3
	if t.CertFile != "" {
		common.TlsCertificates = []*tls.TlsCertificate{{CertificateChain: file(t.CertFile), PrivateKey: file(t.KeyFile)}}
	}
	return TransportSocket(&tls.UpstreamTlsContext{CommonTlsContext: common, Sni: t.SNI})
}

// LinkedLeafName returns the name of the secret with a gateway's leaf for a linked service.
func LinkedLeafName(s *proxycfg.Snapshot, l *proxycfg.LinkedService) string {
	if s.Proxy.Kind == catalog.KindMeshGateway {
		return SecretLeaf
	}
	return (&Part{linked: l, linkedName: clusterName(s, &l.Upstream)}).Qualified(SecretLeaf)
}

// pinRulesCluster gives the cluster of a linked service with rules in its endpoints the same settings as in 0.7.0, whatever the
// health of its instances. Open connections would keep the rules of a cluster that is replaced.
func pinRulesCluster(c *cluster.Cluster, settings *envoyconfig.UpstreamSettings) {
	if settings.Cluster != "" {
		return
	}
	c.CommonLbConfig, c.UpstreamBindConfig = disablePanic(), nil
	c.UpstreamConnectionOptions.TcpKeepalive = longKeepalive()
	if settings.PassiveHealthCheck == nil {
		c.OutlierDetection = localOriginDetection(ejectHalf, time.Second, 10*time.Second)
	}
}
