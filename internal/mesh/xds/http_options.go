package xds

import (
	"cmp"
	"math"
	"slices"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	upstreams "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xdstransport"
	"github.com/lictor/lictor/internal/model/configentry"
)

// defaultHeadersCount is the default of max_headers_count. Envoy's is 100.
const defaultHeadersCount = 1000

// notWebSocket matches the protocols in an Upgrade header that do not start with "webs". RE2 has no negation.
const notWebSocket = `(?i)(?:[^w]|w[^e]|we[^b]|web[^s]).*`

// setHTTPOptions makes a manager change requests and responses as little as is safe. docs/mesh/envoy.md lists what
// still changes.
func (b *Part) setHTTPOptions(m *manager.HttpConnectionManager) (err error) {
	if m.Http2ProtocolOptions == nil {
		m.Http2ProtocolOptions = b.guardedHTTP2()
	}
	if !b.Version.Before(codecLimits) {
		xdstransport.RaiseFieldLimit(m.Http2ProtocolOptions, m.MaxRequestHeadersKb.GetValue())
	}
	m.CommonHttpProtocolOptions.MaxHeadersCount = b.headersCount()
	options := &core.Http1ProtocolOptions{}
	if !b.Version.Before(customMethods) {
		options, err = xdstransport.PreservingHTTP1()
		options.AllowCustomMethods = true // see RejectLowerCaseMethods
		m.ServerHeaderTransformation, m.Proxy_100Continue = manager.HttpConnectionManager_PASS_THROUGH, true
	}
	options.AcceptHttp_10, options.DefaultHostForHttp_10, options.IgnoreHttp_11Upgrade = true, "localhost", b.ignoredUpgrades()
	m.HttpProtocolOptions = options
	return err
}

// ignoredUpgrades returns the protocols whose offer is removed from a request, which Envoy would otherwise reject. They are
// not forwarded, since intentions cannot check the requests inside a protocol such as SPDY.
func (b *Part) ignoredUpgrades() []*matcher.StringMatcher {
	if b.Version.Before(ignoredUpgrades) {
		return nil
	}
	return []*matcher.StringMatcher{RegexMatcher(notWebSocket)}
}

func (b *Part) headersCount() *wrapperspb.UInt32Value {
	return wrapperspb.UInt32(uint32(min(cmp.Or(max(b.Config.MaxHeadersCount, 0), defaultHeadersCount), math.MaxInt32)))
}

// setClusterProtocol sets the HTTP version and the limits for responses of a cluster that forwards calls. A TCP cluster
// stays as it is. http2 applies if the protocol uses HTTP/2.
func (b *Part) setClusterProtocol(c *cluster.Cluster, protocol string, http2 *core.Http2ProtocolOptions) (err error) {
	explicit := &upstreams.HttpProtocolOptions_ExplicitHttpConfig{}
	switch protocol {
	case proxycfg.HTTP2, proxycfg.GRPC:
		explicit.ProtocolConfig = &upstreams.HttpProtocolOptions_ExplicitHttpConfig_Http2ProtocolOptions{Http2ProtocolOptions: http2}
	case proxycfg.HTTP:
		options := &core.Http1ProtocolOptions{}
		if !b.Version.Before(customMethods) {
			if options, err = xdstransport.PreservingHTTP1(); err != nil {
				return err
			}
		}
		explicit.ProtocolConfig = &upstreams.HttpProtocolOptions_ExplicitHttpConfig_HttpProtocolOptions{HttpProtocolOptions: options}
	default:
		return nil
	}
	common := &core.HttpProtocolOptions{MaxHeadersCount: b.headersCount()}
	if n := b.Config.MaxResponseHeadersKB; n > 0 {
		common.MaxResponseHeadersKb = wrapperspb.UInt32(uint32(min(n, MaxHeadersKB)))
	}
	options, err := Pack(&upstreams.HttpProtocolOptions{
		CommonHttpProtocolOptions: common,
		UpstreamProtocolOptions:   &upstreams.HttpProtocolOptions_ExplicitHttpConfig_{ExplicitHttpConfig: explicit},
	})
	c.TypedExtensionProtocolOptions = map[string]*anypb.Any{httpOptions: options}
	return err
}

// RejectLowerCaseMethods adds a first route that responds with 400 to a method such as "delete", for a host whose rules
// name methods. It would not match a rule for DELETE, but many frameworks convert methods to upper case.
func RejectLowerCaseMethods(host *route.VirtualHost) {
	method := &route.HeaderMatcher{
		Name: headerMethod, HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{StringMatch: RegexMatcher(configentry.LowerCaseMethod)},
	}
	host.Routes = slices.Insert(host.Routes, 0, &route.Route{
		Match: &route.RouteMatch{PathSpecifier: &route.RouteMatch_Prefix{Prefix: "/"}, Headers: []*route.HeaderMatcher{method}},
		Action: &route.Route_DirectResponse{DirectResponse: &route.DirectResponseAction{
			Status: 400, Body: inlineString("the method must be in upper case\n"),
		}},
	})
}

// RejectHiddenDotSegments adds a first route that responds with 400 to a path such as "/public/%2e%2e;/admin", for a host whose
// rules name paths. It would match a rule for /public/, but can lead to /admin.
func (b *Part) RejectHiddenDotSegments(host *route.VirtualHost) {
	if segment := b.Mesh.Normalization().HiddenDotSegment(); segment != "" {
		reject := RejectAfterPrefix(&route.RouteMatch{}, `\C*`+segment, "the path has a dot segment with a parameter or an escaped slash")
		host.Routes = slices.Insert(host.Routes, 0, reject)
	}
}

const headerMethod = ":method"

// MatchesMethod reports whether a route depends on the method of a request.
func MatchesMethod(r *route.Route) bool {
	return slices.ContainsFunc(r.GetMatch().GetHeaders(), func(h *route.HeaderMatcher) bool { return h.Name == headerMethod })
}
