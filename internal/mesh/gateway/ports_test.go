package gateway

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// storedEntries are config entries, and services of the catalog.
type storedEntries struct {
	entries  []*configentry.Entry
	services []configentry.Service
}

func (w *storedEntries) write(t testing.TB, texts ...string) {
	t.Helper()
	for _, text := range texts {
		e, err := configentry.DecodeJSON([]byte(text))
		if err == nil {
			e.Scope = tenancy.Default
			err = e.Normalize()
		}
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		e.CreateIndex = uint64(len(w.entries) + 1)
		w.entries = append(w.entries, e)
	}
}

func (w *storedEntries) find(k configentry.Kind, s tenancy.Scope, name string) (*configentry.Entry, error) {
	for _, e := range w.entries {
		if e.Key() == configentry.Key(k, name) && e.Scope == k.ScopeFor(s) {
			return e, nil
		}
	}
	return nil, nil
}

// ports returns the ports of the gateway "door".
func (w *storedEntries) ports(t testing.TB, k configentry.Kind) []Port {
	t.Helper()
	x := Entries{Find: w.find,
		RoutesTo: func(to configentry.Service) (all []*configentry.Entry, err error) {
			for _, e := range w.entries {
				if slices.ContainsFunc(e.Parents(), func(p configentry.Reference) bool { return p.Of(e.Scope) == to }) {
					all = append(all, e)
				}
			}
			return all, nil
		},
		Services: func(of tenancy.Scope) (all []configentry.Service, err error) {
			for _, s := range w.services {
				if s.Scope == of {
					all = append(all, s)
				}
			}
			return all, nil
		},
	}
	e, _ := w.find(k, tenancy.Default, "door")
	out, err := x.Ports(e)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

const allHTTP = `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`

func TestPorts_SpecificRoutesBeforeWildcards(t *testing.T) {
	for _, host := range []string{"a.example", "ab.example"} {
		w := &storedEntries{}
		w.write(t, allHTTP, `{"Kind":"api-gateway","Name":"door","Listeners":[{"Name":"l","Port":80,"Protocol":"http"}]}`,
			`{"Kind":"http-route","Name":"wide","Parents":[{"Name":"door"}],"Hostnames":["*.example"],"Rules":[{"Matches":[{"Path":{"Match":"exact","Value":"/x"}}],"Services":[{"Name":"wide"}]}]}`,
			`{"Kind":"http-route","Name":"own","Parents":[{"Name":"door"}],"Hostnames":["`+host+`"],"Rules":[{"Services":[{"Name":"own"}]}]}`)
		for _, h := range w.ports(t, configentry.KindAPIGateway)[0].FilterChains[0].Hosts {
			if h.Domains[0] == host && h.Routes[0].Services[0].Name != "own" {
				t.Errorf("%s: the wildcard's route counts first", host)
			}
		}
	}
}

func TestPorts_SpecificListenersBeforeWildcards(t *testing.T) {
	w := &storedEntries{}
	w.write(t, allHTTP, `{"Kind":"api-gateway","Name":"door","Listeners":[{"Name":"wide","Port":80,"Protocol":"http","Hostname":"*.example"},{"Name":"own","Port":80,"Protocol":"http","Hostname":"a.example"}]}`,
		`{"Kind":"http-route","Name":"wide","Parents":[{"Name":"door","SectionName":"wide"}],"Hostnames":["a.example"],"Rules":[{"Services":[{"Name":"wide"}]}]}`,
		`{"Kind":"http-route","Name":"own","Parents":[{"Name":"door","SectionName":"own"}],"Rules":[{"Services":[{"Name":"own"}]}]}`)
	hosts := w.ports(t, configentry.KindAPIGateway)[0].FilterChains[0].Hosts
	if len(hosts) != 1 || hosts[0].Routes[0].Services[0].Name != "own" {
		t.Errorf("%+v", hosts)
	}
}

// Behind a load balancer that sends no SNI, the listener without a host name serves all hosts.
func TestPorts_IsolatedOnlyForJWT(t *testing.T) {
	const jwt = `{"JWT":{"Providers":[{"Name":"okta"}]}}`
	for _, tc := range []struct{ listener, rule string }{{"{}", "{}"}, {jwt, "{}"}, {"{}", jwt}} {
		w := &storedEntries{}
		w.write(t, allHTTP, `{"Kind":"api-gateway","Name":"door","TLS":{"SDS":{"ClusterName":"sds","CertResource":"all"}},"Listeners":[
			{"Name":"all","Port":80,"Protocol":"http"},
			{"Name":"own","Port":80,"Protocol":"http","Hostname":"a.example","Default":`+tc.listener+`}]}`,
			`{"Kind":"http-route","Name":"r","Parents":[{"Name":"door"}],"Rules":[{"Filters":`+tc.rule+`,"Services":[{"Name":"a"}]}]}`)
		withoutSNI := w.ports(t, configentry.KindAPIGateway)[0].FilterChains[1]
		if got, want := withoutSNI.HasHost("a.example"), tc.listener == jwt || tc.rule == jwt; got != want {
			t.Errorf("%+v: a.example is isolated: %t, want %t", tc, got, want)
		}
	}
}

// A listener may require a JWT, while others on the same port do not.
func TestPorts_RouteOfWildcardListener(t *testing.T) {
	for _, tls := range []string{"", `,"TLS":{"SDS":{"ClusterName":"sds","CertResource":"all"}}`} {
		w := &storedEntries{}
		w.write(t, allHTTP, `{"Kind":"api-gateway","Name":"door"`+tls+`,"Listeners":[{"Name":"all","Port":80,"Protocol":"http"},{"Name":"staff","Port":80,"Protocol":"http","Hostname":"*.staff.example","Override":{"JWT":{"Providers":[{"Name":"okta"}]}}},
			{"Name":"other","Port":81,"Protocol":"http"}]}`,
			`{"Kind":"http-route","Name":"open","Parents":[{"Name":"door","SectionName":"all"},{"Name":"door","SectionName":"other"}],"Hostnames":["a.staff.example","b.example"],"Rules":[{"Services":[{"Name":"open"}]}]}`,
			`{"Kind":"http-route","Name":"own","Parents":[{"Name":"door","SectionName":"staff"}],"Rules":[{"Services":[{"Name":"own"}]}]}`)
		open := map[int][]string{}
		for _, p := range w.ports(t, configentry.KindAPIGateway) {
			for _, way := range p.FilterChains {
				for _, h := range way.Hosts {
					if len(h.Routes) > 0 && h.Routes[0].JWT == nil {
						open[p.Port] = append(open[p.Port], h.Domains...)
					}
				}
			}
		}
		if !slices.Equal(open[80], []string{"b.example"}) || len(open[81]) != 2 {
			t.Errorf("%q: without a token: %v", tls, open)
		}
	}
}

func TestPorts_IngressServicesWithTheSameHost(t *testing.T) {
	w := &storedEntries{services: []configentry.Service{{Name: "web", Scope: tenancy.Default}, {Name: "web", Scope: tenancy.Scope{Partition: "east", Namespace: "default"}}}}
	w.write(t, allHTTP, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"},"Partition":"east"}`)
	w.entries[1].Scope.Partition = "east"
	w.write(t, `{"Kind":"ingress-gateway","Name":"door","Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"*"},{"Name":"*","Partition":"east"}]}]}`)
	seen := map[string]bool{}
	for _, h := range w.ports(t, configentry.KindIngressGateway)[0].FilterChains[0].Hosts {
		for _, d := range h.Domains {
			if seen[d] {
				t.Errorf("%s is there twice: Envoy would refuse all", d)
			}
			seen[d] = true
		}
	}
	if len(seen) == 0 {
		t.Error("no host")
	}
}

func TestGateway_HeaderLimitPerListener(t *testing.T) {
	const small, large, usual = `{"Name":"small","Port":80,"Protocol":"http","Hostname":"a.example","MaxRequestHeadersKB":10}`,
		`{"Name":"large","Port":80,"Protocol":"http","Hostname":"b.example","MaxRequestHeadersKB":20}`, `{"Name":"usual","Port":80,"Protocol":"http"}`
	for _, c := range []struct {
		listeners []string
		most      int
		usual     bool
	}{{[]string{small, large}, 20, false}, {[]string{small, usual}, 10, true}, {[]string{usual, small, large}, 20, true}, {[]string{usual}, 0, false}} {
		w := &storedEntries{}
		w.write(t, allHTTP, `{"Kind":"api-gateway","Name":"door","Listeners":[`+strings.Join(c.listeners, ",")+`]}`)
		if way := w.ports(t, configentry.KindAPIGateway)[0].FilterChains[0]; way.MaxHeadersKB != c.most || way.AtLeastDefaultKB != c.usual {
			t.Errorf("%s: %+v", c.listeners, way)
		}
	}
}
