package xds

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	state "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	setstate "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/set_filter_state/v3"
	netrbac "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"
	internalupstream "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/internal_upstream/v3"
	rawbuffer "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/raw_buffer/v3"
	expr "google.golang.org/genproto/googleapis/api/expr/v1alpha1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A WebSocket is one request, and rules for requests are evaluated once. Those of peers therefore pass a TCP proxy with the
// rules for open connections in the sidecar, which checks the caller and the export. See decision 28.
const (
	filterCaller   = "envoy.filters.http.set_filter_state"
	headerExport   = "x-lictor-export"              // see exportHeader
	stateCaller    = "lictor.forwarded_client_cert" // filter state with the header of the request
	stateExport    = "lictor.export"                // filter state with headerExport
	upgradesPrefix = "upgrades~"                    // of the cluster and the internal listener of a sidecar
	metaPeers      = "peers"                        // for each peer metaRules and metaExports
	metaExports    = "exports"                      // see exportedNames

	// re.capture matches the whole text.
	forwardedURI  = `^By=[^,;]*;Hash=[0-9a-f]*;URI=([^,;]*).*` // see forwarded
	callerCluster = `^(spiffe://[^/]+(?:/ap/[^/]+)?)/ns/.*`
)

// checksUpgrades reports whether the proxy can end the WebSockets of peers.
func (b *Part) checksUpgrades() bool {
	return b.parent.ForPeers && b.separateRules() && b.linked == nil && !b.Version.Before(hashableState)
}

// addCallerFilter adds the filter that passes the caller on to the internal listener. Routes enable it. The state is
// hashable, so that callers do not share connections.
func (b *Part) addCallerFilter(c *HTTPFilters) {
	if !b.checksUpgrades() || b.protocol() != proxycfg.HTTP {
		return
	}
	fromHeader := func(key, header string) *state.FilterStateValue {
		text := &core.SubstitutionFormatString_TextFormatSource{TextFormatSource: inlineString("%REQ(" + header + ")%")}
		return &state.FilterStateValue{
			Key: &state.FilterStateValue_ObjectKey{ObjectKey: key}, FactoryKey: "envoy.hashable_string",
			Value:              &state.FilterStateValue_FormatString{FormatString: &core.SubstitutionFormatString{Format: text}},
			SharedWithUpstream: state.FilterStateValue_ONCE,
		}
	}
	c.Add(filterCaller, &setstate.Config{OnRequestHeaders: []*state.FilterStateValue{
		fromHeader(stateCaller, headerClientCert), fromHeader(stateExport, headerExport),
	}})
	c.Filters[len(c.Filters)-1].Disabled = true
}

// addUpgradeRoutes adds a route for the WebSockets of peers before each route to the local service.
func (b *Part) addUpgradeRoutes(host *route.VirtualHost, local string) error {
	if !b.checksUpgrades() || b.protocol() != proxycfg.HTTP || len(b.Importers) == 0 {
		return nil
	}
	enabled, err := Pack(&route.FilterConfig{Config: &anypb.Any{}})
	if err != nil {
		return err
	}
	fromGateway := RegexMatcher("By=" + regexp.QuoteMeta(b.gatewayURI()) + ";.*")
	var all []*route.Route
	for _, plain := range host.Routes {
		r := proto.CloneOf(plain)
		r.Match.Headers = []*route.HeaderMatcher{
			{Name: "upgrade", HeaderMatchSpecifier: &route.HeaderMatcher_PresentMatch{PresentMatch: true}},
			{Name: headerClientCert, HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{StringMatch: fromGateway}},
		}
		r.GetRoute().ClusterSpecifier = &route.RouteAction_Cluster{Cluster: upgradesPrefix + local}
		if r.TypedPerFilterConfig == nil {
			r.TypedPerFilterConfig = map[string]*anypb.Any{}
		}
		r.TypedPerFilterConfig[filterCaller] = enabled
		all = append(all, r, plain)
	}
	host.Routes = all
	return b.upgradesCluster(local)
}

// upgradesCluster adds the cluster and the internal listener for the WebSockets of peers.
func (b *Part) upgradesCluster(local string) error {
	name := upgradesPrefix + local
	uri := callExpr("re.capture", stateExpr(stateCaller), stringExpr(forwardedURI))
	peer := callExpr("_[_]", b.endpointMetadata(metaPeers), callExpr("re.capture", uri, stringExpr(callerCluster)))
	ofCaller := callExpr("re.extract", uri, stringExpr(callerParts), stringExpr(ruleOfCaller))
	allowed := callExpr("_==_", callExpr("re.capture", callExpr("_[_]", peer, stringExpr(metaRules)), ofCaller), stringExpr("1"))
	exported := exportStays(callExpr("_[_]", peer, stringExpr(metaExports)))
	filters, err := b.checkedForward(name, rulesPrefix+local, callExpr("_&&_", allowed, exported))
	if err != nil {
		return err
	}
	raw, err := Pack(&rawbuffer.RawBuffer{})
	if err != nil {
		return err
	}
	withState, err := Pack(&internalupstream.InternalUpstreamTransport{TransportSocket: &core.TransportSocket{
		Name: "envoy.transport_sockets.raw_buffer", ConfigType: &core.TransportSocket_TypedConfig{TypedConfig: raw},
	}})
	c := &cluster.Cluster{
		Name: name, ConnectTimeout: durationpb.New(connectTimeout), CircuitBreakers: circuitBreakers(envoyconfig.Limits{}),
		LoadAssignment: internalEndpoint(name),
		TransportSocket: &core.TransportSocket{
			Name: "envoy.transport_sockets.internal_upstream", ConfigType: &core.TransportSocket_TypedConfig{TypedConfig: withState},
		},
	}
	err = errors.Join(err, b.setClusterProtocol(c, proxycfg.HTTP, nil))
	return errors.Join(err, b.Add(Cluster, name, c), b.Add(Listener, name, internalListener(name, &listener.FilterChain{Filters: filters})))
}

// checkedForward returns the filters that forward a connection to a cluster with rules, as long as a condition is true. A
// condition without a value denies.
func (b *Part) checkedForward(name, to string, condition *expr.Expr) ([]*listener.Filter, error) {
	rules := &rbac.RBAC{Policies: map[string]*rbac.Policy{"peers": {
		Permissions: []*rbac.Permission{AnyPermission()}, Principals: []*rbac.Principal{{Identifier: &rbac.Principal_Any{Any: true}}},
		Condition: condition, CelConfig: &core.CelExpressionConfig{EnableStringConversion: true}, // filter state is bytes
	}}}
	check, err := NetworkFilter(filterRBAC, &netrbac.RBAC{StatPrefix: name, Rules: rules, EnforcementType: netrbac.RBAC_CONTINUOUS})
	if err != nil {
		return nil, err
	}
	proxy := b.tcpToCluster(name, to)
	proxy.AccessLog = nil // the request is logged
	last, err := NetworkFilter(filterTCP, proxy)
	return []*listener.Filter{check, last}, err
}

// upgradeRules returns the callers in peers that may send some request, and the exports to them, by the start of their URIs.
func (b *Part) upgradeRules() *structpb.Value {
	all := map[string]*structpb.Value{}
	for i := range b.Importers {
		p := &b.Importers[i]
		callers := b.forPeer(p)
		callers.Rules = callers.InForce() // first, or the Permissions that become a denial below would hold in audit mode
		for n := range callers.Intentions {
			if i := &callers.Intentions[n]; len(i.Permissions) > 0 {
				allows := func(p configentry.Permission) bool { return p.Action == configentry.Allow }
				if i.Action = configentry.Deny; b.DefaultAllow || slices.ContainsFunc(i.Permissions, allows) {
					i.Action = configentry.Allow
				}
				i.Permissions = nil
			}
		}
		key := "spiffe://" + p.TrustDomain
		if p.Partition != tenancy.DefaultName {
			key += "/ap/" + p.Partition
		}
		if all[key] == nil { // of two peerings with one partition the first serves calls
			all[key] = structpb.NewStructValue(&structpb.Struct{Fields: map[string]*structpb.Value{
				metaRules: structpb.NewStringValue(callers.callerRules().ruleList()), metaExports: exportedNames(p),
			}})
		}
	}
	return structpb.NewStructValue(&structpb.Struct{Fields: all})
}

// exportedNames returns the exports to a peer as a set, for exportStays.
func exportedNames(p *proxycfg.Peer) *structpb.Value {
	names := map[string]*structpb.Value{"-": structpb.NewBoolValue(true)} // no header, from a gateway of an earlier release
	for _, name := range p.Exports {
		names[name] = structpb.NewBoolValue(true)
	}
	if p.Exports == nil {
		names[proxycfg.AllExports] = structpb.NewBoolValue(true)
	}
	return structpb.NewStructValue(&structpb.Struct{Fields: names})
}

// exportStays returns the condition that the name that a peer has called is among exportedNames, itself or by a wildcard.
func exportStays(names *expr.Expr) *expr.Expr {
	called := stateExpr(stateExport)
	namespace := callExpr("re.extract", called, stringExpr(`^([^/]*).*`), stringExpr(`\1/*`))
	wildcard := callExpr("_||_", callExpr("@in", stringExpr(proxycfg.AllExports), names), callExpr("@in", namespace, names))
	return callExpr("_||_", callExpr("@in", called, names), wildcard)
}

func stateExpr(key string) *expr.Expr {
	return callExpr("string", callExpr("_[_]", identExpr("filter_state"), stringExpr(key)))
}

// exportHeader returns the header with which a mesh gateway names the export that a peer has called.
func exportHeader(u *proxycfg.Upstream) []*core.HeaderValueOption {
	name := strings.ReplaceAll(proxycfg.ExportName(u.Scope.Namespace, u.DestinationName), "%", "%%")
	return []*core.HeaderValueOption{{
		Header: &core.HeaderValue{Key: headerExport, Value: name}, AppendAction: core.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
	}}
}
