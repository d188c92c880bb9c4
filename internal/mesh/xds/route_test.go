package xds

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// routeEntries are config entries for stock with all route, splitter and resolver fields supported by Envoy.
var routeEntries = []string{
	`{"Kind":"service-router","Name":"stock","Routes":[
		{"Match":{"HTTP":{"PathExact":"/a","CaseInsensitive":true,"Methods":["get","PUT"],"Header":[
			{"Name":"x-a","Present":true,"Invert":true},{"Name":"x-b","Exact":"b"},{"Name":"x-c","Prefix":"c"},{"Name":"x-d","Suffix":"d","Invert":true},{"Name":"x-e","Regex":"e+"}]}},
		 "Destination":{"Service":"store","PrefixRewrite":"/b","RequestTimeout":"3s","IdleTimeout":"4s","NumRetries":5,"RetryOnStatusCodes":[503],"RetryOn":["reset"],
			"RequestHeaders":{"Add":{"x-f":"100%"},"Set":{"x-g":"g"},"Remove":["x-h"]},"ResponseHeaders":{"Set":{"x-i":"i"}}}},
		{"Match":{"HTTP":{"PathRegex":"/[a-c]+","CaseInsensitive":true,"QueryParam":[{"Name":"a","Present":true},{"Name":"b","Exact":"b"},{"Name":"c","Regex":"c+"}]}},
		 "Destination":{"ServiceSubset":"v2"}},
		{"Match":{"HTTP":{"PathPrefix":"/c/"}},"Destination":{"RetryOnConnectFailure":true,"NumRetries":2}}]}`,
	`{"Kind":"service-splitter","Name":"stock","Splits":[{"Weight":90.5,"ServiceSubset":"v1"},{"Weight":8,"ServiceSubset":"v2","RequestHeaders":{"Set":{"x-new":"yes"}}},{"Weight":1.5,"Service":"store"}]}`,
	`{"Kind":"service-resolver","Name":"stock","ConnectTimeout":"3s","RequestTimeout":"9s",
		"Subsets":{"v1":{"Filter":"Service.Meta.version == v1"},"v2":{"OnlyPassing":true}},
		"Failover":{"v1":{"Service":"store"}},
		"LoadBalancer":{"Policy":"ring_hash","RingHashConfig":{"MinimumRingSize":10,"MaximumRingSize":100},"HashPolicies":[
			{"Field":"header","FieldValue":"x-a"},{"Field":"cookie","FieldValue":"b","CookieConfig":{"TTL":"1h","Path":"/"}},{"Field":"query_parameter","FieldValue":"c","Terminal":true},{"SourceIP":true}]}}`,
	`{"Kind":"service-resolver","Name":"store","DefaultSubset":"main","Subsets":{"main":{}},"LoadBalancer":{"Policy":"least_request","LeastRequestConfig":{"ChoiceCount":3}}}`,
}

// chained returns an upstream with the discovery chain of config entries. Each target has the instances of the
// upstream.
func chained(u proxycfg.Upstream, entries ...string) proxycfg.Upstream {
	u, err := compiled(u, entries...)
	if err != nil {
		panic(err)
	}
	return u
}

func compiled(u proxycfg.Upstream, entries ...string) (proxycfg.Upstream, error) {
	all := map[string]*configentry.Entry{}
	for _, text := range entries {
		e, err := configentry.DecodeJSON([]byte(text))
		if err == nil {
			e.Scope = tenancy.Default
			err = e.Normalize()
		}
		if err != nil {
			return u, err
		}
		all[e.Key()] = e
	}
	var err error
	u.Chain, err = discoverychain.Compile(func(k configentry.Kind, _ tenancy.Scope, name string) (*configentry.Entry, error) {
		if k == configentry.KindServiceDefaults {
			return &configentry.Entry{ServiceDefaults: &configentry.ServiceDefaults{Protocol: u.Protocol}}, nil
		}
		return all[configentry.Key(k, name)], nil
	}, discoverychain.Request{
		Service: configentry.Service{Name: u.DestinationName, Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: trustDomain, Protocol: u.Protocol,
	})
	if err != nil {
		return u, err
	}
	u.Targets = map[string]proxycfg.Endpoints{}
	for id := range u.Chain.Targets {
		u.Targets[id] = proxycfg.Endpoints{List: u.Endpoints}
	}
	return u, nil
}

func TestChain_JSONRoundTrip(t *testing.T) {
	u := chained(stock(func(u *proxycfg.Upstream) { u.Protocol = proxycfg.HTTP }), routeEntries...)
	text, err := json.Marshal(u)
	if err != nil {
		t.Fatal(err)
	}
	var got proxycfg.Upstream
	if err := json.Unmarshal(text, &got); err != nil || !reflect.DeepEqual(got, u) {
		t.Errorf("%v %+v\nwant %+v", err, got, u)
	}
}

func TestChain_InvalidRoute(t *testing.T) {
	all, err := build(shop(calls(chained(stock(func(u *proxycfg.Upstream) { u.Protocol = proxycfg.HTTP }),
		`{"Kind":"service-router","Name":"stock","Routes":[{"Match":{"HTTP":{"PathPrefix":"/a","QueryParam":[{"Name":"`+strings.Repeat("a", 2000)+`","Present":true}]}}}]}`))), Version{})
	if err == nil || !strings.Contains(err.Error(), "route 0 is invalid") {
		t.Errorf("%v", err)
	}
	routes := &route.RouteConfiguration{}
	if err := all[Route]["stock:127.0.0.1:9191"].Body.UnmarshalTo(routes); err != nil {
		t.Fatal(err)
	}
	got := routes.VirtualHosts[0].Routes
	if len(got) != 2 || got[0].Match.GetPrefix() != "/a" || got[0].GetDirectResponse().GetStatus() != 500 {
		t.Errorf("%v", got)
	}
}
