package proxyfeed_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestNames_OnlyCallableServices(t *testing.T) {
	w := newProxied(t)
	for i, name := range []string{"api", "db", "far"} {
		w.instance(fmt.Sprintf("n%d", i), fmt.Sprintf("127.0.0.%d", i+1), name, catalog.Passing)
	}
	intend := func(to, action string) {
		w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"`+to+`","Sources":[{"Name":"web","Action":"`+action+`"}]}`)
	}
	table := func(names string) {
		w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Names":[`+names+`]}`)
	}
	intend("api", "allow")
	intend("far", "allow")
	const db = `{"Name":"db","Port":8080,"Service":"db"}`
	table(db + `,{"Name":"API.shop","Port":8080,"Service":"API"},{"Name":"far","Port":7000,"Service":"far"}`)
	s := sidecar()
	s.Proxy.Config[proxycfg.NamePortsKey] = []any{8080.0}
	f := w.feed(w.Caller(tenancy.Default, webRules), s)
	expect := func(want string) {
		t.Helper()
		var got []string
		snapshot := next(t, f)
		for _, n := range snapshot.Names {
			socket := proxycfg.NameSocket(configentry.Service{Name: n.Service, Scope: tenancy.Default}, "")
			got = append(got, fmt.Sprint(n.Name, "=", n.Socket == socket))
		}
		for _, u := range snapshot.Upstreams {
			got = append(got, fmt.Sprint(u.DestinationName, "/", len(u.Endpoints), "/withdrawn=", u.Withdrawn))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("names and upstreams are %v, want %s", got, want)
		}
	}
	expect("db=false api.shop=true far=false api/1/withdrawn=false")
	table(db)
	expect("db=false api/1/withdrawn=true")
	intend("db", "allow")
	expect("db=true api/1/withdrawn=true db/1/withdrawn=false")
	intend("api", "deny")
	expect("db=true db/1/withdrawn=false")
	table(`{"Name":"db","Port":8080,"Service":"db","ServicePort":"admin"}`) // which no instance has
	expect("db=false db/1/withdrawn=true db/0/withdrawn=false")
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Mode":"audit"}`)
	table(`{"Name":"api","Port":8080,"Service":"api"}`)
	expect("api=true api/1/withdrawn=false db/1/withdrawn=true db/0/withdrawn=true")
	if plain := next(t, w.feed(w.Caller(tenancy.Default, webRules), sidecar())); len(plain.Names)+len(plain.Upstreams) > 0 {
		t.Errorf("a sidecar without name ports has %v and %v", plain.Names, plain.Upstreams)
	}
}

// A new sidecar has no withdrawn upstreams, but the group that it creates for its zone is also that of older sidecars.
func TestNames_WithdrawnAfterRegroupingByZone(t *testing.T) {
	for name, newSidecarFirst := range map[string]bool{"an old sidecar creates the group": false, "a new sidecar creates the group": true} {
		t.Run(name, func(t *testing.T) {
			w := newProxied(t)
			w.instanceIn(place("eu", "a"), "n1", "127.0.0.1", "api")
			w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}]}`)
			w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"api","Port":8080,"Service":"api"}]}`)
			caller, s := w.Caller(tenancy.Default, webRules), sidecar()
			s.Locality, s.Proxy.Config[proxycfg.NamePortsKey] = place("eu", "a"), []any{8080.0}
			old, added := w.feed(caller, s), w.feed(caller, s)
			next(t, old)
			w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","PrioritizeByLocality":{"Mode":"failover"},"Names":[]}`)
			if newSidecarFirst {
				next(t, added)
			}
			if got := next(t, old).Upstreams; len(got) != 1 || !got[0].Withdrawn || got[0].Locality == nil {
				t.Errorf("the upstreams are %+v, want api, withdrawn and with the locality", got)
			}
		})
	}
}

// Intentions apply to the service that a resolver redirects to, not to the one in the table.
func TestNames_RedirectedService(t *testing.T) {
	w := newProxied(t)
	w.instance("n1", "127.0.0.1", "api-v2", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"api","Redirect":{"Service":"api-v2"}}`)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"api","Port":8080,"Service":"api"}]}`)
	s := sidecar()
	s.Proxy.Config[proxycfg.NamePortsKey] = []any{8080.0}
	f := w.feed(w.Caller(tenancy.Default, webRules), s)
	for _, action := range []string{"deny", "allow", "deny"} {
		w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api-v2","Sources":[{"Name":"web","Action":"`+action+`"}]}`)
		got, allowed := next(t, f), action == "allow"
		if len(got.Names) != 1 || (got.Names[0].Socket != "") != allowed || (len(got.Upstreams) == 1) != allowed {
			t.Errorf("%s: the names are %v, with %d upstreams", action, got.Names, len(got.Upstreams))
		}
	}
}

func TestNames_OwnPort(t *testing.T) {
	w := newProxied(t)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Mode":"audit"}`)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"own","Port":80,"Service":"WEB"},
		{"Name":"api","Port":80,"Service":"api"},{"Name":"admin","Port":80,"Service":"web","ServicePort":"admin"},
		{"Name":"namesake","Port":80,"Service":"web","Namespace":"team"}]}`)
	s := sidecar()
	s.Proxy.LocalServicePort, s.Proxy.Config[proxycfg.NamePortsKey], s.Proxy.Config[proxycfg.OwnPortsKey] = 80, []any{80.0}, []any{80.0}
	got := next(t, w.feed(w.Caller(tenancy.Default, webRules), s))
	if len(got.Names) != 4 || len(got.Upstreams) > 0 {
		t.Fatalf("the names are %v, with %d upstreams, want 4 and 0", got.Names, len(got.Upstreams))
	}
	for _, n := range got.Names {
		if n.Own != (n.Name == "own") {
			t.Errorf("%s has Own = %t", n.Name, n.Own)
		}
	}
}

func TestNames_Fallback(t *testing.T) {
	w := newProxied(t)
	table := func(fallback bool) string {
		return fmt.Sprintf(`{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"api","Port":80,"Service":"api","Fallback":%t}]}`, fallback)
	}
	mode := func(mode string) string {
		return `{"Kind":"service-intentions","Name":"api","Mode":"` + mode + `","Sources":[{"Name":"web","Action":"allow"}]}`
	}
	w.Set(tenancy.Default, mode("audit"))
	w.Set(tenancy.Default, table(true))
	s := sidecar()
	s.Proxy.Config[proxycfg.NamePortsKey] = []any{80.0}
	if got := next(t, w.feed(w.Caller(tenancy.Default, `service_prefix "web" { policy = "write" }`), s)); got.Upstreams[0].FallsBack() {
		t.Error("a proxy that may not read the instances falls back")
	}
	f := w.feed(w.Caller(tenancy.Default, webRules), s)
	for _, step := range []struct {
		entry string
		want  bool
	}{
		{table(true), true}, {table(false), false}, {table(true), true}, {mode("enforce"), false}, {mode("audit"), true},
		{`{"Kind":"proxy-defaults","Name":"global","Names":[]}`, true}, // for open connections
		{mode("enforce"), false}, {table(true), false}, {mode("audit"), true},
		{`{"Kind":"service-resolver","Name":"api","Redirect":{"Service":"enforced"}}`, false},
	} {
		w.Set(tenancy.Default, step.entry)
		if got := next(t, f).Upstreams[0].FallsBack(); got != step.want {
			t.Errorf("FallsBack() = %t after %s", got, step.entry)
		}
	}
}

// An upstream of the registration shares the fallback of a name, and must not take a denied caller round the mesh.
func TestNames_NoFallbackWithExactDenial(t *testing.T) {
	w := newProxied(t)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"api","Port":80,"Service":"api","Fallback":true}]}`)
	deny := func(source string) {
		w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Mode":"audit","Sources":[{"Name":"`+source+`","Action":"deny"}]}`)
	}
	deny("*")
	s := sidecar()
	s.Proxy.Config[proxycfg.NamePortsKey] = []any{80.0}
	s.Proxy.Upstreams = []catalog.Upstream{{DestinationName: "api", LocalBindPort: 9191}}
	f := w.feed(w.Caller(tenancy.Default, webRules), s)
	if got := next(t, f); got.Names[0].Fallback == "" || !got.Upstreams[0].FallsBack() {
		t.Fatalf("under a wildcard denial, the name is %+v, want a fallback", got.Names[0])
	}

	deny("web")
	got := next(t, f)
	if n := got.Names[0]; n.Socket != "" || n.Fallback != "" || n.Denied.Name != "api" {
		t.Errorf("SAFETY: the name is %+v, want it denied in the task", n)
	}
	for _, u := range got.Upstreams {
		if u.Fallback != "" {
			t.Errorf("SAFETY: the upstream %s of a denied caller falls back", u.DestinationName)
		}
	}
}
