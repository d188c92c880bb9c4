package rollout

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// entries are config entries by their identity.
type entries map[entryKey]*configentry.Entry

func parse(t *testing.T, texts ...string) entries {
	t.Helper()
	all := entries{}
	for _, text := range texts {
		e, err := configentry.DecodeJSON([]byte(text))
		if err == nil {
			e.Scope, err = tenancy.ParseWildcard(e.Partition, e.Namespace)
		}
		if err == nil {
			err = e.Normalize()
		}
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		all[keyOf(e)] = e
	}
	return all
}

// run returns the steps from old to next, and the entries before the first and after each.
func run(old, next entries, defaultAllow bool) (changes []Change, steps []Step, states []entries, err error) {
	for key, e := range next {
		if !sameContent(old[key], e) {
			changes = append(changes, Change{Entry: e})
		}
	}
	for key, e := range old {
		if next[key] == nil {
			changes = append(changes, Change{Entry: e, Delete: true})
		}
	}
	slices.SortFunc(changes, func(a, b Change) int { return strings.Compare(fmt.Sprint(keyOf(a.Entry)), fmt.Sprint(keyOf(b.Entry))) })
	steps, err = Plan(slices.Collect(maps.Values(old)), changes, defaultAllow, func([]Write) error { return nil })
	states = []entries{old}
	for _, s := range steps {
		now := maps.Clone(states[len(states)-1])
		for _, w := range s.Writes {
			switch c := changes[w.Change]; {
			case w.Interim != nil:
				now[keyOf(c.Entry)] = w.Interim
			case c.Delete:
				delete(now, keyOf(c.Entry))
			default:
				now[keyOf(c.Entry)] = c.Entry
			}
		}
		states = append(states, now)
	}
	return changes, steps, states, err
}

func redirect(from, to string) string {
	return fmt.Sprintf(`{"Kind":"service-resolver","Name":%q,"Redirect":{"Service":%q}}`, from, to)
}

func intentions(name, sources string) string {
	return fmt.Sprintf(`{"Kind":"service-intentions","Name":%q,"Sources":[%s]}`, name, sources)
}

func TestPlan_Order(t *testing.T) {
	const web, noWeb = `{"Name":"web","Action":"allow"}`, `{"Name":"web","Action":"deny"}`
	const moved = "grant: green; route: api; revoke: blue"
	type versions = func(to string) []string
	route := func(format string, more ...string) versions {
		return func(to string) []string {
			return append([]string{fmt.Sprintf(format, to), intentions(to, web)}, more...)
		}
	}
	with := func(format string) versions {
		return func(to string) []string { return []string{redirect("api", to), strings.ReplaceAll(format, "TO", to)} }
	}
	for _, c := range []struct {
		name    string
		entries versions
		want    string
	}{
		{"redirect", route(`{"Kind":"service-resolver","Name":"api","Redirect":{"Service":%q}}`), moved},
		{"failover", route(`{"Kind":"service-resolver","Name":"api","Failover":{"*":{"Targets":[{"Service":%q}]}}}`), moved},
		{"splitter", route(`{"Kind":"service-splitter","Name":"api","Splits":[{"Weight":100,"Service":%q}]}`), moved},
		{"router", route(`{"Kind":"service-router","Name":"api","Routes":[{"Destination":{"Service":%q}}]}`), moved},
		{"ingress", route(`{"Kind":"ingress-gateway","Name":"api","Listeners":[{"Port":1,"Services":[{"Name":%q}]}]}`), moved},
		{"http-route", route(`{"Kind":"http-route","Name":"api","Parents":[{"Name":"g"}],"Rules":[{"Services":[{"Name":%q}]}]}`), moved},
		{"tcp-route", route(`{"Kind":"tcp-route","Name":"api","Parents":[{"Name":"g"}],"Services":[{"Name":%q}]}`), moved},
		{"through an unchanged resolver", route(`{"Kind":"service-router","Name":"api","Routes":[{"Destination":{"Service":"to-%s"}}]}`,
			redirect("to-blue", "blue"), redirect("to-green", "green")), moved},
		{"exports", with(`{"Kind":"exported-services","Name":"default","Services":[{"Name":"TO","Consumers":[{"Peer":"west"}]}]}`),
			"grant: ~default; route: api; revoke: default"},
		{"terminating gateway", with(`{"Kind":"terminating-gateway","Name":"out","Services":[{"Name":"TO"}]}`),
			"grant: ~out; route: api; revoke: out"},
		{"wildcard", with(intentions("*", `{"Name":"for-TO","Action":"allow"}`)), "grant: ~*; route: api; revoke: *"},
		{"intentions of another service", with(intentions("db", `{"Name":"for-TO","Action":"allow"}`)), ""},
		{"intentions alone", func(to string) []string { return []string{intentions(to, web)} }, ""},
		{"a denial that the new route needs", with(intentions("TO", noWeb)), "grant: green; route: api; revoke: blue"},
		{"patterns that cannot be combined", with(intentions("api", `{"Name":"web","Permissions":[`+
			`{"Action":"deny","HTTP":{"PathRegex":"/TO.*"}},{"Action":"allow","HTTP":{"PathPrefix":"/a"}}]}`)),
			"the old and the new Permissions or JWT of web => api cannot be combined"},
	} {
		changes, steps, _, err := run(parse(t, c.entries("blue")...), parse(t, c.entries("green")...), strings.Contains(c.name, "denial"))
		var parts []string
		for _, s := range steps {
			text := s.Name + ":"
			for _, w := range s.Writes {
				if text += " "; w.Interim != nil {
					text += "~"
				}
				text += changes[w.Change].Entry.Name
			}
			parts = append(parts, text)
		}
		if err != nil {
			parts = []string{err.Error()}
		}
		if got := strings.Join(parts, "; "); got != c.want {
			t.Errorf("%s: Plan() = %q, want %q", c.name, got, c.want)
		}
	}
}

// generator makes random entries for a few services.
type generator struct{ *rand.Rand }

func (g generator) one(of ...string) string { return of[g.IntN(len(of))] }

func (g generator) jwt() string {
	if g.IntN(10) > 0 {
		return ""
	}
	return fmt.Sprintf(`,"JWT":{"Providers":[{"Name":%q}]}`, g.one("okta", "auth0"))
}

func (g generator) intentions(destination, group string) string {
	var sources []string
	for _, s := range []string{`"Name":"web","Namespace":"default"`, `"Name":"job","Namespace":"team"`, `"Name":"*","Namespace":"default"`,
		`"Name":"*","Namespace":"*"`, `"Name":"web","Peer":"west"`, `"Name":"web","SamenessGroup":"` + group + `"`} {
		if g.IntN(4) > 0 {
			continue
		}
		var list []string
		for range g.IntN(2) * g.IntN(4) {
			match := g.one(`"PathPrefix":"/"`, `"PathPrefix":"/a"`, `"PathPrefix":"/b","Methods":["GET"]`, `"PathExact":"/a/x"`,
				`"Methods":["PUT"]`, `"PathRegex":".*x"`, `"Header":[{"Name":"x","Present":true}]`)
			list = append(list, fmt.Sprintf(`{"Action":%q,"HTTP":{%s}%s}`, g.one("allow", "deny"), match, g.jwt()))
		}
		if list == nil {
			sources = append(sources, fmt.Sprintf(`{%s,"Action":%q}`, s, g.one("allow", "deny")))
		} else {
			sources = append(sources, fmt.Sprintf(`{%s,"Permissions":[%s]}`, s, strings.Join(list, ",")))
		}
	}
	mode := g.one("", "", "", "", "", "enforce", "audit")
	if mode == "" && sources == nil {
		return ""
	}
	return fmt.Sprintf(`{"Kind":"service-intentions",%s,"Mode":%q,"Sources":[%s]%s}`, destination, mode, strings.Join(sources, ","), g.jwt())
}

// files returns the same number of entries in each call; some are empty.
func (g generator) files(group string) []string {
	all := []string{
		fmt.Sprintf(`{"Kind":"sameness-group","Name":%q,"IncludeLocal":true,"Members":[%s]}`, group,
			g.one(`{"Peer":"west"}`, `{"Peer":"east"}`, `{"Peer":"west"},{"Peer":"east"}`)),
		fmt.Sprintf(`{"Kind":"exported-services","Name":"default","Services":[{"Name":%q,"Consumers":[%s]}]}`, g.one("*", "blue", "green"),
			g.one(`{"Peer":"west"}`, `{"Peer":"east"}`, `{"SamenessGroup":"`+group+`"}`)),
	}
	for _, d := range []string{`"Name":"blue"`, `"Name":"green"`, `"Name":"api"`, `"Name":"db"`, `"Name":"*"`, `"Name":"*","Namespace":"*"`} {
		all = append(all, g.intentions(d, group))
	}
	return all
}

// decisions returns whether proxies with these entries allow each of many calls, by destination.
func decisions(t *testing.T, all entries, defaultAllow bool) map[string][]bool {
	groups := map[string]*configentry.SamenessGroup{}
	for _, e := range all {
		if e.SamenessGroup != nil {
			groups[e.Name] = e.SamenessGroup
		}
	}
	var rules []*configentry.Entry
	exports := &configentry.ExportedServices{}
	for _, e := range all {
		if e.ServiceIntentions != nil {
			rules = append(rules, e.WithMembers(groups))
			if names := e.SamenessGroups(); len(names) > 0 && groups[names[0]] == nil {
				t.Fatalf("the intentions of %s name a missing sameness group", e.Name)
			}
		} else if e.ExportedServices != nil {
			exports = e.WithMembers(groups).ExportedServices
		}
	}
	list, out := intention.All(rules...), map[string][]bool{}
	team, remote := tenancy.Scope{Partition: "default", Namespace: "team"}, tenancy.Scope{Namespace: "default"}
	for _, name := range []string{"blue", "green", "api", "db", "other"} {
		d := configentry.Service{Name: name, Scope: tenancy.Default}
		for _, s := range []configentry.Service{{Name: "web", Scope: tenancy.Default}, {Name: "x", Scope: tenancy.Default},
			{Name: "job", Scope: team}, {Name: "x", Scope: team}, {Name: "web", Scope: remote, Peer: "west"},
			{Name: "web", Scope: remote, Peer: "east"}, {Name: "x", Scope: remote, Peer: "west"}} {
			reachable, audit := s.Peer == "" || exports.ExportsToPeer(d.Scope, name, true, s.Peer), configentry.Audits(rules, d)
			deciding := []intention.Intention{}
			if by := intention.Evaluate(s, d, list, defaultAllow).By; by != nil {
				deciding = append(deciding, *by)
				audit = audit && !(by.Action == configentry.Deny && by.SourceName != "*" && by.DestinationName != "*")
			}
			for n := range 5 * 2 * 2 * 3 {
				r := &configentry.Request{Path: []string{"/", "/a", "/a/x", "/b", "/bx"}[n%5], Method: []string{"GET", "PUT"}[n/5%2]}
				if n/10%2 == 0 {
					r.Header = map[string]string{"x": "1"}
				}
				has := func(j *configentry.JWTRequirement) bool {
					return j.Providers[0].Name == []string{"", "okta", "auth0"}[n/20]
				}
				out[name] = append(out[name], reachable && (audit || intention.EvaluateRequest(s, d, deciding, defaultAllow, r, has).Allowed))
			}
		}
	}
	return out
}

// The oracle is the evaluation of intentions that proxies use.
func TestPlan_RandomChanges(t *testing.T) {
	tier.In(t, "unit", "ci:long")
	rounds, ordered := tier.Rounds(100, 400), 0
	for seed := range uint64(rounds) {
		g := generator{rand.New(rand.NewPCG(seed, 1))}
		defaultAllow, group := g.IntN(2) == 0, g.one("shops", "shops", "shops", "renamed")
		before, after := g.files("shops"), g.files(group)
		for i := range after {
			if g.IntN(2) == 0 || i < 2 && g.IntN(2) == 0 {
				after[i] = strings.ReplaceAll(before[i], "shops", group)
			}
		}
		old := parse(t, append(without(before, []string{""}), redirect("api", "blue"))...)
		next := parse(t, append(without(after, []string{""}), redirect("api", "green"))...)
		_, steps, states, err := run(old, next, defaultAllow)
		if err != nil {
			continue
		}
		ordered++
		fail := func(format string, args ...any) {
			text, _ := json.Marshal(steps)
			t.Fatalf("SAFETY: seed %d, default allow %v: %s\nold: %s\nnew: %s\nsteps: %s", seed, defaultAllow, fmt.Sprintf(format, args...),
				strings.Join(before, "\n"), strings.Join(after, "\n"), text)
		}
		routed := slices.IndexFunc(steps, func(s Step) bool { return s.Name == configentry.StepRoute })
		if steps == nil {
			states, routed = []entries{old, next}, 0
		}
		if !maps.EqualFunc(states[len(states)-1], next, sameContent) {
			fail("the last step does not lead to the new entries")
		}
		was, now := decisions(t, old, defaultAllow), decisions(t, next, defaultAllow)
		for n, state := range states {
			routing := (n == routed || n == routed+1) && sameContent(newState(slices.Collect(maps.Values(old))).groups["default"],
				newState(slices.Collect(maps.Values(next))).groups["default"])
			for name, calls := range decisions(t, state, defaultAllow) {
				for i, allowed := range calls {
					switch {
					case was[name][i] == now[name][i] && allowed != was[name][i]:
						fail("after %d steps, call %d to %s is allowed: %v; before and after the change: %v", n, i, name, allowed, !allowed)
					case routing && !allowed && (name == "blue" && was[name][i] || name == "green" && now[name][i]):
						fail("after %d steps, call %d is routed to %s and denied", n, i, name)
					}
				}
			}
		}
	}
	if t.Logf("%d of %d changes have an order", ordered, rounds); ordered < rounds*2/3 {
		t.Error("too many changes have no order")
	}
}
