package xds

import (
	"slices"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	envoytype "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// A called proxy cannot tell a frozen application from one with a burst in its backlog, and only the caller knows whether a request
// can go elsewhere. Such a caller numbers its attempts. The first waits for connectTimeout and then returns as unreached. All others
// wait for backlogTimeout, so the shorter wait fails no request.
const (
	headerAttempt = "x-envoy-attempt-count"
	// firstAttemptSuffix has two tildes, since one is followed by the name of a port.
	firstAttemptSuffix = "~~first_attempt"
	// shortRequest is the length up to which every Envoy keeps a request for retries.
	shortRequest = 64 << 10
	// methodsWithoutBody tells requests without a body from chunked ones, whose Transfer-Encoding Envoy removes before it routes them.
	methodsWithoutBody = "GET|HEAD|OPTIONS|DELETE"
)

// numbersAttempts reports whether requests to some upstreams should leave a full backlog. They stay while there is a standby, to
// which the ejection of busy instances would lead.
func numbersAttempts(upstreams ...proxycfg.Upstream) bool {
	hasChoice := func(u proxycfg.Upstream) bool {
		return u.Protocol == proxycfg.HTTP && slices.ContainsFunc(u.EndpointLists(), severalAcceptCalls)
	}
	return slices.ContainsFunc(upstreams, hasChoice) && standbyAttempts(upstreams...) == 0
}

func severalAcceptCalls(list []proxycfg.Endpoint) bool {
	accepts := func(e proxycfg.Endpoint) bool { return e.AcceptsCalls() }
	first := slices.IndexFunc(list, accepts)
	return first >= 0 && slices.ContainsFunc(list[first+1:], accepts)
}

// limitsFirstAttempts reports whether the local service has a cluster for first attempts. That would double a limit of connections.
// Like all clusters it is sent before the generation of listeners is known, and must not depend on it.
func (b *Part) limitsFirstAttempts() bool {
	supported := b.checksRequests() && !b.Version.Before(errorMatcher)
	defaultCluster := b.Config.LocalCluster == "" && b.Config.LocalConnectTimeoutMs <= 0 && b.Config.MaxInboundConnections <= 0
	return b.linked == nil && b.protocol() == proxycfg.HTTP && supported && defaultCluster
}

// addFirstAttemptCluster adds a copy of the local service's cluster with the shorter timeout. The two share their statistics.
func (b *Part) addFirstAttemptCluster(local *cluster.Cluster) error {
	if !b.limitsFirstAttempts() {
		return nil
	}
	c := proto.CloneOf(local)
	c.Name += firstAttemptSuffix
	c.AltStatName = local.Name
	c.LoadAssignment.ClusterName = c.Name
	c.ConnectTimeout = durationpb.New(connectTimeout)
	return b.Add(Cluster, c.Name, c)
}

// routeFirstAttempts leads to that cluster if the caller is sure to have kept the request for a retry. It copies only the last route:
// a second one for a path would double its rate limit.
func (b *Part) routeFirstAttempts(host *route.VirtualHost, local string) {
	if !b.limitsFirstAttempts() {
		return
	}
	first := headerInRange(headerAttempt, 1, 1)
	short := headerInRange("content-length", 0, shortRequest)
	noLength := &route.HeaderMatcher{Name: "content-length", HeaderMatchSpecifier: &route.HeaderMatcher_PresentMatch{PresentMatch: false}}
	noBody := &route.HeaderMatcher{
		Name: headerMethod, HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{StringMatch: RegexMatcher(methodsWithoutBody)},
	}
	for _, conditions := range [][]*route.HeaderMatcher{{first, short}, {first, noLength, noBody}} {
		last := len(host.Routes) - 1
		r := proto.CloneOf(host.Routes[last])
		r.Match.Headers = conditions
		r.GetRoute().ClusterSpecifier = &route.RouteAction_Cluster{Cluster: local + firstAttemptSuffix}
		host.Routes = slices.Insert(host.Routes, last, r)
	}
	host.RequestHeadersToRemove = append(host.RequestHeadersToRemove, headerAttempt)
}

func headerInRange(name string, lowest, highest int64) *route.HeaderMatcher {
	return &route.HeaderMatcher{
		Name: name, HeaderMatchSpecifier: &route.HeaderMatcher_RangeMatch{RangeMatch: &envoytype.Int64Range{Start: lowest, End: highest + 1}},
	}
}
