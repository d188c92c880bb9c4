package discoverychain

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// entries are config entries of the default scope, by key.
type entries map[string]*configentry.Entry

func (e entries) find(k configentry.Kind, _ tenancy.Scope, name string) (*configentry.Entry, error) {
	return e[configentry.Key(k, name)], nil
}

func (e entries) add(t testing.TB, text string) {
	t.Helper()
	entry, err := configentry.DecodeJSON([]byte(text))
	if err == nil {
		entry.Scope = tenancy.Default
		err = entry.Normalize()
	}
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	e[entry.Key()] = entry
}

func (e entries) compile(service string) (*Chain, error) {
	return Compile(e.find, Request{Service: configentry.Service{Name: service, Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: "td"})
}

func TestCompile_InvalidEntries(t *testing.T) {
	http := func(names ...string) (all []string) {
		for _, name := range names {
			all = append(all, `{"Kind":"service-defaults","Name":"`+name+`","Protocol":"http"}`)
		}
		return all
	}
	for _, tc := range []struct {
		name    string
		entries []string
		text    string
	}{
		{"a route of a TCP service", []string{`{"Kind":"service-router","Name":"web"}`},
			`does not permit advanced routing or splitting behavior: set Protocol = "http" in the service-defaults of web`},
		{"a split of a TCP service", []string{`{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100}]}`},
			`does not permit advanced routing or splitting behavior: set Protocol = "http" in the service-defaults of web`},
		{"a split to a TCP service", append(http("web"), `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"Service":"db"}]}`), "inconsistent protocols"},
		{"splits in a circle", append(http("web", "api"), `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":100,"Service":"api"}]}`,
			`{"Kind":"service-splitter","Name":"api","Splits":[{"Weight":100,"Service":"web"}]}`), "circular reference"},
		{"redirects in a circle", []string{`{"Kind":"service-resolver","Name":"web","Redirect":{"Service":"api"}}`,
			`{"Kind":"service-resolver","Name":"api","Redirect":{"Service":"WEB"}}`}, "circular resolver redirect"},
		{"an unknown subset", []string{`{"Kind":"service-resolver","Name":"web","Redirect":{"Service":"api","ServiceSubset":"v9"}}`}, `does not have a subset named "v9"`},
		{"failover to an unknown subset", []string{`{"Kind":"service-resolver","Name":"web","Failover":{"*":{"Service":"api","ServiceSubset":"v9"}}}`}, `does not have a subset named "v9"`},
	} {
		all := entries{}
		for _, text := range tc.entries {
			all.add(t, text)
		}
		if c, err := all.compile("web"); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), tc.text) {
			t.Errorf("%s: %+v, %v", tc.name, c, err)
		}
	}
}

func TestCompile_NestedSplitters(t *testing.T) {
	all := entries{}
	all.add(t, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	all.add(t, `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":50,"Service":"a"},{"Weight":50,"Service":"b"}]}`)
	all.add(t, `{"Kind":"service-splitter","Name":"b","Splits":[{"Weight":20},{"Weight":80,"Service":"c"}]}`)
	c, err := all.compile("web")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float32{}
	for _, s := range c.Nodes[c.StartNode].Splits {
		got[s.NextNode] = s.Weight
	}
	want := map[string]float32{"resolver:a.default.default.dc1": 50, "resolver:b.default.default.dc1": 10, "resolver:c.default.default.dc1": 40}
	if !maps.Equal(got, want) || len(c.Nodes) != 4 {
		t.Errorf("got %v with %d nodes, want %v", got, len(c.Nodes), want)
	}
}

// Each splitter leads to both splitters of the next step, which doubles the number of splits.
func TestCompile_TooManySplits(t *testing.T) {
	all := entries{}
	all.add(t, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	for step := range 20 {
		for _, side := range []string{"a", "b"} {
			all.add(t, fmt.Sprintf(`{"Kind":"service-splitter","Name":"%s%d","Splits":[{"Weight":50,"Service":"a%d"},{"Weight":50,"Service":"b%d"}]}`, side, step, step+1, step+1))
		}
	}
	if _, err := all.compile("a15"); err != nil {
		t.Error(err)
	}
	if _, err := all.compile("a0"); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "nodes and splits") {
		t.Errorf("a million shares: %v", err)
	}
}

// A redirect to another datacenter is followed once, though the service has the same redirect there.
func TestCompile_RedirectToAnotherDatacenter(t *testing.T) {
	for redirect, want := range map[string]string{`{"Service":"web","Datacenter":"dc2"}`: "web.default.default.dc2", `{"Datacenter":"DC1"}`: "web.default.default.dc1"} {
		all := entries{}
		all.add(t, `{"Kind":"service-resolver","Name":"web","Redirect":`+redirect+`}`)
		if c, err := all.compile("web"); err != nil || c.Nodes[c.StartNode].Resolver.Target != want {
			t.Errorf("%s: %+v, %v", redirect, c, err)
		}
	}
}

// A redirect applies to calls of any subset, and may lead to a subset of the same service.
func TestCompile_RedirectWithSubsets(t *testing.T) {
	for redirect, want := range map[string]string{
		`{"Service":"api"}`: "api.default.default.dc1", `{"Datacenter":"dc1"}`: "v2.web.default.default.dc1", `{"Service":"web","ServiceSubset":"v1"}`: "v1.web.default.default.dc1",
	} {
		all := entries{}
		all.add(t, `{"Kind":"service-resolver","Name":"web","DefaultSubset":"v2","Subsets":{"v1":{"OnlyPassing":true},"v2":{}},"Redirect":`+redirect+`}`)
		c, err := all.compile("web")
		if err != nil || c.Nodes[c.StartNode].Resolver.Target != want || c.Targets[want].Subset.OnlyPassing != strings.HasPrefix(want, "v1.") {
			t.Errorf("%s: %+v, %v", redirect, c, err)
		}
	}
}

func TestCompile_FailoverWithRedirect(t *testing.T) {
	all := entries{}
	all.add(t, `{"Kind":"service-resolver","Name":"web","Failover":{"*":{"Service":"spare"}}}`)
	all.add(t, `{"Kind":"service-resolver","Name":"spare","Redirect":{"Service":"api"}}`)
	c, err := all.compile("web")
	if err != nil {
		t.Fatal(err)
	}
	if f := c.Nodes[c.StartNode].Resolver.Failover; f == nil || !slices.Equal(f.Targets, []string{"api.default.default.dc1"}) || c.Targets[f.Targets[0]] == nil {
		t.Errorf("got %+v", f)
	}
}

// Random chains are compared with a simple evaluation of the entries.
func TestCompile_RandomEntries(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	rounds := tier.Rounds(800, 4000)
	good := 0
	for seed := range uint64(rounds) {
		all := randomEntries(t, rand.New(rand.NewPCG(seed, 1)))
		for _, service := range services {
			c, err := all.compile(service)
			for _, r := range []configentry.Request{{Method: "GET", Path: "/a"}, {Method: "PUT", Path: "/a", Query: "x=1&q=7"}, {Path: "/b/x", Header: map[string]string{"x-way": "new"}}, {Path: "/"}} {
				want, ok := all.read(service, &r)
				if (err == nil) != ok && err == nil {
					t.Fatalf("seed %d: %s %+v: compiled, though the entries contradict each other", seed, service, r)
				}
				if err != nil {
					continue
				}
				good++
				if got := walk(c, &r); !near(got, want) {
					t.Fatalf("seed %d: %s %+v: the chain leads to %v, the entries to %v", seed, service, r, got, want)
				}
			}
		}
	}
	if good < rounds {
		t.Errorf("only %d paths were compared", good)
	}
}

var services = []string{"a", "b", "c", "d"}

func randomEntries(t testing.TB, r *rand.Rand) entries {
	all := entries{}
	all.add(t, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	any := func() string { return services[r.IntN(len(services))] }
	subset := func() string { return []string{"", "", "", `,"ServiceSubset":"v1"`}[r.IntN(4)] }
	for _, name := range services {
		if r.IntN(3) == 0 {
			routes := []string{fmt.Sprintf(`{"Match":{"HTTP":{"PathPrefix":"/a"}},"Destination":{"Service":%q%s}}`, any(), subset()), `{"Match":{"HTTP":{"PathPrefix":"/b"}}}`,
				fmt.Sprintf(`{"Match":{"HTTP":{"Methods":["put"],"QueryParam":[{"Name":"q","Regex":"[0-9]"}]}},"Destination":{"Service":%q}}`, any()),
				fmt.Sprintf(`{"Match":{"HTTP":{"Header":[{"Name":"X-Way","Prefix":"n","Invert":%v}]}},"Destination":{"Service":%q}}`, r.IntN(2) == 0, any())}
			r.Shuffle(len(routes), func(i, j int) { routes[i], routes[j] = routes[j], routes[i] })
			all.add(t, fmt.Sprintf(`{"Kind":"service-router","Name":%q,"Routes":[%s]}`, name, strings.Join(routes[:1+r.IntN(4)], ",")))
		}
		if one, other := any(), any(); r.IntN(3) == 0 && one != other {
			n := r.IntN(101)
			all.add(t, fmt.Sprintf(`{"Kind":"service-splitter","Name":%q,"Splits":[{"Weight":%d,"Service":%q%s},{"Weight":%d,"Service":%q}]}`, name, n, one, subset(), 100-n, other))
		}
		switch r.IntN(5) {
		case 0:
			if to := any(); to != name {
				all.add(t, fmt.Sprintf(`{"Kind":"service-resolver","Name":%q,"Redirect":{"Service":%q%s}}`, name, to, subset()))
			}
		case 1, 2:
			all.add(t, fmt.Sprintf(`{"Kind":"service-resolver","Name":%q,"DefaultSubset":%q,"Subsets":{"v1":{},"v2":{}},"Failover":{"*":{"Service":%q}}}`, name, []string{"", "v2"}[r.IntN(2)], any()))
		}
	}
	return all
}

// read evaluates the entries for a request. It returns the share of each target in percent, or false without a
// destination.
func (e entries) read(service string, request *configentry.Request) (map[string]float64, bool) {
	out := map[string]float64{}
	if r := e[configentry.Key(configentry.KindServiceRouter, service)]; r != nil {
		for _, route := range r.ServiceRouter.Routes {
			m := route.Match.HTTP
			about := strings.HasPrefix(request.Path, m.PathPrefix) && (len(m.Methods) == 0 || request.Method == "PUT") &&
				(len(m.QueryParam) == 0 || request.Query == "x=1&q=7") && (len(m.Header) == 0 || (request.Header["x-way"] == "new") != m.Header[0].Invert)
			if about {
				if d := route.Destination; d != nil {
					return out, e.share(d.Service, d.ServiceSubset, 100, out, 0)
				}
				break
			}
		}
	}
	return out, e.share(service, "", 100, out, 0)
}

func (e entries) share(service, subset string, weight float64, out map[string]float64, depth int) bool {
	s := e[configentry.Key(configentry.KindServiceSplitter, service)]
	if s == nil || subset != "" {
		return e.resolve(service, subset, weight, out, 0)
	}
	if depth > 10 {
		return false
	}
	for _, split := range s.ServiceSplitter.Splits {
		part, ok := weight*float64(split.Weight)/100, false
		if split.Service == service {
			ok = e.resolve(service, split.ServiceSubset, part, out, 0)
		} else {
			ok = e.share(split.Service, split.ServiceSubset, part, out, depth+1)
		}
		if !ok {
			return false
		}
	}
	return true
}

func (e entries) resolve(service, subset string, weight float64, out map[string]float64, depth int) bool {
	r := e[configentry.Key(configentry.KindServiceResolver, service)]
	if r == nil {
		out[service] += weight
		return subset == ""
	}
	if to := r.ServiceResolver.Redirect; to != nil && depth <= 10 {
		return e.resolve(to.Service, to.ServiceSubset, weight, out, depth+1)
	}
	if subset == "" {
		subset = r.ServiceResolver.DefaultSubset
	}
	if _, known := r.ServiceResolver.Subsets[subset]; depth > 10 || subset != "" && !known {
		return false
	}
	to := strings.TrimPrefix(subset+"."+service, ".")
	out[to] += weight
	if f, there := r.ServiceResolver.Failover["*"]; there {
		spare, ok := map[string]float64{}, false
		if ok = e.addFailover(f.Service, spare); !ok {
			return false
		}
		for other := range spare {
			if other != to {
				out[to+" or "+other] += weight
			}
		}
	}
	return true
}

// addFailover follows redirects to the failover targets. Failover of failover targets is ignored.
func (e entries) addFailover(service string, out map[string]float64) bool {
	subset := ""
	for range 10 {
		r := e[configentry.Key(configentry.KindServiceResolver, service)]
		if r == nil {
			out[service] = 1
			return subset == ""
		}
		if to := r.ServiceResolver.Redirect; to != nil {
			service, subset = to.Service, to.ServiceSubset
			continue
		}
		if subset == "" {
			subset = r.ServiceResolver.DefaultSubset
		}
		if _, known := r.ServiceResolver.Subsets[subset]; subset != "" && !known {
			return false
		}
		out[strings.TrimPrefix(subset+"."+service, ".")] = 1
		return true
	}
	return false
}

// walk evaluates a compiled chain for a request, and returns the share of each target and the failover targets.
func walk(c *Chain, r *configentry.Request) map[string]float64 {
	out := map[string]float64{}
	_, ends := c.Trace(r)
	for _, end := range ends {
		name := func(id string) string { return strings.TrimSuffix(id, ".default.default.dc1") }
		to := name(end.Resolver.Target)
		out[to] += float64(end.Share)
		if end.Resolver.Failover != nil {
			for _, id := range end.Resolver.Failover.Targets {
				out[to+" or "+name(id)] += float64(end.Share)
			}
		}
	}
	return out
}

func near(a, b map[string]float64) bool {
	for _, key := range slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b))) {
		if math.Abs(a[key]-b[key]) > 0.01 {
			return false
		}
	}
	return true
}

func TestCompile_CustomizationHash(t *testing.T) {
	r := Request{Service: configentry.Service{Name: "web", Scope: tenancy.Default}, Datacenter: "dc1"}
	for _, tc := range []struct {
		protocol, gateway string
		timeout           time.Duration
		hash              string
	}{
		{"", "", 0, ""},
		{"tcp", "", 0, ""},
		{"grpc", "local", 22 * time.Second, "98809527"}, // as in published clients
	} {
		r.Protocol, r.MeshGateway, r.ConnectTimeout = tc.protocol, tc.gateway, tc.timeout
		c, err := Compile(entries{}.find, r)
		if err != nil || c.CustomizationHash != tc.hash {
			t.Errorf("%+v: %+v, %v", tc, c, err)
		}
	}
}

func TestChain_ServiceNamedLikeASubset(t *testing.T) {
	all := entries{}
	for _, name := range []string{"web", "api", "v1.api"} {
		all.add(t, `{"Kind":"service-defaults","Name":"`+name+`","Protocol":"http"}`)
	}
	all.add(t, `{"Kind":"service-resolver","Name":"api","Subsets":{"v1":{}}}`)
	all.add(t, `{"Kind":"service-splitter","Name":"web","Splits":[{"Weight":50,"Service":"api","ServiceSubset":"v1"},{"Weight":50,"Service":"v1.api"}]}`)
	c, err := all.compile("web")
	if err != nil {
		t.Fatal(err)
	}
	subset, service := c.Targets["v1.api.default.default.dc1"], c.Targets["_.v1.api.default.default.dc1"]
	if subset == nil || subset.ServiceSubset != "v1" || service == nil || service.Service != "v1.api" || subset.Name == service.Name {
		t.Errorf("targets: %+v and %+v", subset, service)
	}
}
