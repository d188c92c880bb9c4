package proxyapi_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// arrivingCalls returns those of a few calls that arrive.
func (w *proxied) arrivingCalls() (all []string) {
	for _, from := range []string{"front", "job", "web"} {
		for _, to := range []string{"api", "db"} {
			for _, path := range []string{"/a", "/b"} {
				x, err := w.explain(w.Root, from, to, path, false)
				if err != nil {
					w.T.Fatal(err)
				}
				if x.Arrives {
					all = append(all, from+" "+to+path)
				}
			}
		}
	}
	return all
}

func TestExplain_AdviceChangesOnlyItsCall(t *testing.T) {
	const (
		denyAll   = `{"Name":"*","Action":"deny"}`
		denyPaths = `{"Action":"deny","HTTP":{"PathPrefix":"/"}}`
		allowWeb  = `{"Name":"web","Action":"allow"}`
		allowEdge = `{"Name":"front","Action":"allow"}`
		ingress   = `{"Kind":"ingress-gateway","Name":"front","Listeners":[{"Port":80,"Protocol":"http","Services":[{"Name":"db"}%s]}]}`
		gateway   = `{"Kind":"api-gateway","Name":"front","Listeners":[{"Name":"plain","Port":80,"Protocol":"http"}]}`
	)
	intentions := func(to, sources string) string {
		return fmt.Sprintf(`{"Kind":"service-intentions","Name":%q,"Sources":[%s]}`, to, sources)
	}
	bothPaths := []string{"/a", "/b"}
	for _, tc := range []struct {
		name, from, sources, entry, health string
		advice                             string // a pattern for the whole text
		write                              string // the entry that obeys it, with its submatches; without one, api gets a healthy task
		opens                              []string
	}{
		{
			name: "default deny", from: "web", sources: allowEdge, health: catalog.Passing, opens: bothPaths,
			advice: `consul intention create -allow (\w+) (\w+)`, write: intentions("$2", allowEdge+`,{"Name":"$1","Action":"allow"}`),
		},
		{
			name: "wildcard denies", from: "web", sources: denyAll, health: catalog.Passing, opens: bothPaths,
			advice: `override the intention .* for this pair: consul intention create -replace -allow (\w+) (\w+)`,
			write:  intentions("$2", denyAll+`,{"Name":"$1","Action":"allow"}`),
		},
		{
			name: "rule denies", from: "web", sources: `{"Name":"web","Permissions":[` + denyPaths + `]}`, health: catalog.Passing,
			advice: `add a rule to the intention (\w+) => (\w+) that allows (\w+) (\S+), before any rule that denies it`,
			write:  intentions("$2", `{"Name":"$1","Permissions":[{"Action":"allow","HTTP":{"Methods":["$3"],"PathExact":"$4"}},`+denyPaths+`]}`),
			opens:  []string{"/a"},
		},
		{
			name: "rule of a wildcard denies", from: "web", sources: `{"Name":"*","Permissions":[` + denyPaths + `]}`, health: catalog.Passing,
			advice: `the rules of the intention \* => api also apply to other services, so a change affects their calls too`,
		},
		{name: "no instance", from: "web", sources: allowWeb, advice: "register an instance of api with a sidecar proxy", opens: bothPaths},
		{name: "unhealthy", from: "web", sources: allowWeb, health: catalog.Critical, advice: "fix the failing checks of api", opens: bothPaths},
		{
			name: "no listener", from: "front", sources: allowEdge, entry: fmt.Sprintf(ingress, ""), health: catalog.Passing,
			advice: "add it to Listeners in the ingress-gateway", write: fmt.Sprintf(ingress, `,{"Name":"api"}`), opens: bothPaths,
		},
		{
			name: "no route", from: "front", sources: allowEdge, entry: gateway, health: catalog.Passing,
			advice: "run lictor doctor, which lists .*",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newProxied(t)
			w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
			w.Set(tenancy.Default, intentions("api", tc.sources))
			w.allow("db", "job", "front")
			w.catalog.Sidecar("n1", "127.0.0.1", "db", catalog.Passing)
			if tc.health != "" {
				w.catalog.Sidecar("n2", "127.0.0.2", "api", tc.health)
			}
			if tc.entry != "" {
				w.Set(tenancy.Default, tc.entry)
			}
			want := w.arrivingCalls()
			for _, path := range tc.opens {
				want = append(want, tc.from+" api"+path)
			}
			slices.Sort(want)

			x, err := w.explain(w.Root, tc.from, "api", "/a", false)
			advice := regexp.MustCompile("^" + tc.advice + "$")
			if err != nil || !advice.MatchString(x.Change) {
				t.Fatalf("explain() advises %q, %v, want %s", x.Change, err, advice)
			}
			if tc.write != "" {
				w.Set(tenancy.Default, advice.ReplaceAllString(x.Change, tc.write))
			} else {
				w.catalog.Sidecar("n2", "127.0.0.2", "api", catalog.Passing)
			}
			if got := w.arrivingCalls(); !slices.Equal(got, want) {
				t.Errorf("SAFETY: after %q the calls %q arrive, want %q", x.Change, got, want)
			}
		})
	}
}

// A name takes calls from their old path, so all that they need in the mesh has to come first.
func TestExplain_NameComesLast(t *testing.T) {
	w := newProxied(t)
	w.api.ObservedCalls = func(context.Context) (*observed.List, error) { return &observed.List{}, nil }
	w.runTask("web", newTaskSpec(9090, 80))
	const (
		register = "register an instance of api with a sidecar proxy"
		want     = register + `; consul intention create -allow web api; add { Name = "api", Port = 80, Service = "api" } to Names`
	)
	if x, err := w.explain(w.Root, "web", "api", "/", false); err != nil || !strings.HasPrefix(x.Change, want) {
		t.Errorf("explain() advises %q, %v, want %q", x.Change, err, want)
	}
	w.allow("api", "web")
	if all, _, err := w.api.Unreachable(t.Context(), w.Root, tenancy.DefaultName); err != nil || len(all) != 1 || all[0].Change != register {
		t.Errorf("Unreachable() = %+v, %v, want the change %q", all, err, register)
	}
}

// During a move, a task that has only just got its sidecar may call any name on the old path.
func TestExplain_NamePortWaitsForReports(t *testing.T) {
	const advice, wait = "deploy web with name_ports = [80]", "ask again in a minute"
	for _, tc := range []struct {
		name, want      string
		reports         []observed.Sockets
		moving, allowed bool
	}{
		{name: "no report", moving: true, want: wait},
		{name: "a task without a report", moving: true, reports: []observed.Sockets{{Service: service("web"), Unreported: 1}}, want: wait},
		{name: "reported", moving: true, reports: []observed.Sockets{{Service: service("web")}}, want: advice},
		{name: "the other name is allowed", moving: true, allowed: true, want: advice},
		{name: "no move", want: advice},
	} {
		w := newProxied(t)
		w.api.Sockets = func(context.Context) ([]observed.Sockets, error) { return tc.reports, nil }
		w.runTask("web", newTaskSpec(9090))
		w.runTask("api", newTaskSpec(80))
		w.runTask("db", newTaskSpec(80))
		w.setNames([]configentry.Name{{Name: "api", Port: 80, Service: "api"}, {Name: "db", Port: 80, Service: "db", Fallback: tc.moving}})
		w.allow("api", "web")
		if tc.allowed {
			w.allow("db", "web")
		}
		x, err := w.explain(w.Root, "web", "api", "/", false)
		if err != nil || !strings.Contains(x.Change, tc.want) || (x.Missing != nil) != (tc.want == advice) {
			t.Errorf("%s: explain() advises %q, %+v, %v, want %q", tc.name, x.Change, x.Missing, err, tc.want)
		}
	}
}

func TestExplain_AddressWouldCutOtherCalls(t *testing.T) {
	table := []configentry.Name{{Name: "api", Port: 80, Service: "api"}, {Name: "db", Port: 80, Service: "db"}}
	for _, tc := range []struct {
		name, from, to string // from calls to past the mesh
		table          []configentry.Name
		noSidecar      bool
	}{
		{name: "the port publishes a denied name", from: "web", to: "db", table: table},
		{name: "the port publishes a name without a sidecar", from: "web", to: "db", table: table, noSidecar: true},
		{name: "a denied caller gets the name", from: "job", to: "api"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newProxied(t)
			reports := []observed.Sockets{{Service: service(tc.from), Calls: []observed.DirectCall{{Host: tc.to, Port: 80}}}}
			w.api.Sockets = func(context.Context) ([]observed.Sockets, error) { return reports, nil }
			w.api.ObservedCalls = func(context.Context) (*observed.List, error) { return &observed.List{Sockets: reports}, nil }
			expect := func(want string, advises bool) {
				t.Helper()
				x, err := w.explain(w.Root, "web", "api", "/", false)
				if err != nil || !strings.Contains(x.Change, want) || (x.Missing != nil) != advises {
					t.Fatalf("explain() advises %q, %+v, %v, want %q", x.Change, x.Missing, err, want)
				}
				all, _, err := w.api.Unreachable(t.Context(), w.Root, tenancy.DefaultName)
				if err != nil || !strings.Contains(fmt.Sprint(all), x.Change) {
					t.Errorf("Unreachable() = %+v, %v, want the change %q", all, err, x.Change)
				}
			}
			w.runTask("web", newTaskSpec(9090))
			w.runTask("job", newTaskSpec(9090, 80))
			w.runTask("api", newTaskSpec(80))
			w.setNames(tc.table)
			w.allow("api", "web")
			if tc.noSidecar {
				w.allow("db", "web")
			} else {
				w.runTask("db", newTaskSpec(80))
			}
			expect("would fail: "+tc.from+" => "+tc.to, false)

			w.runTask("db", newTaskSpec(80))
			w.allow(tc.to, "web", "job")
			expect("deploy web with name_ports = [80]", true)
		})
	}
}
