package xds

import (
	"cmp"
	"net/netip"
	"time"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/durationpb"
)

// externalServer is a server outside the mesh that Envoy itself calls, for a key set or to send spans.
type externalServer struct {
	host           string // a name or an IP address
	port           int
	logicalDNS     bool
	connectTimeout time.Duration // 0 means the default
	tls            bool
	trustedCA      *core.DataSource
	alpn           []string
}

func (b *Part) externalCluster(name string, s externalServer) (*cluster.Cluster, error) {
	c := &cluster.Cluster{
		Name: name, ConnectTimeout: durationpb.New(cmp.Or(s.connectTimeout, connectTimeout)),
		LoadAssignment: &endpoint.ClusterLoadAssignment{ClusterName: name, Endpoints: []*endpoint.LocalityLbEndpoints{{
			LbEndpoints: []*endpoint.LbEndpoint{{HostIdentifier: &endpoint.LbEndpoint_Endpoint{
				Endpoint: &endpoint.Endpoint{Address: SocketAddress(s.host, s.port)},
			}}},
		}}},
	}
	ip, notIP := netip.ParseAddr(s.host)
	switch {
	case notIP == nil:
		c.ClusterDiscoveryType = &cluster.Cluster_Type{Type: cluster.Cluster_STATIC}
	case s.logicalDNS:
		resolveByDNS(c, cluster.Cluster_LOGICAL_DNS)
	default:
		resolveByDNS(c, cluster.Cluster_STRICT_DNS)
	}
	var err error
	if s.tls {
		san := &tls.SubjectAltNameMatcher{
			SanType: tls.SubjectAltNameMatcher_DNS, Matcher: &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_Exact{Exact: s.host}},
		}
		sni := s.host
		if notIP == nil {
			san.SanType, san.Matcher.MatchPattern, sni = tls.SubjectAltNameMatcher_IP_ADDRESS, &matcher.StringMatcher_Exact{Exact: ip.String()}, ""
		}
		verify := &tls.CertificateValidationContext{TrustedCa: s.trustedCA}
		if b.Version.Before(typedNames) {
			//nolint:staticcheck // see requireNames
			verify.MatchSubjectAltNames = []*matcher.StringMatcher{san.Matcher}
		} else {
			verify.MatchTypedSubjectAltNames = []*tls.SubjectAltNameMatcher{san}
		}
		c.TransportSocket, err = TransportSocket(&tls.UpstreamTlsContext{Sni: sni, CommonTlsContext: &tls.CommonTlsContext{
			AlpnProtocols: s.alpn,
			TlsParams: &tls.TlsParameters{
				TlsMinimumProtocolVersion: tls.TlsParameters_TLSv1_2, TlsMaximumProtocolVersion: tls.TlsParameters_TLSv1_3,
			},
			ValidationContextType: &tls.CommonTlsContext_ValidationContext{ValidationContext: verify},
		}})
	}
	return c, err
}
