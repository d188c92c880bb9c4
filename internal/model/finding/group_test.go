package finding

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

// randomFindings returns findings about a few services, with the relations of the table and random ones of their own.
func randomFindings(r *rand.Rand) []Finding {
	codes := []Code{
		AppNotListening, AppErrors, CallsFail, ProxyUnreachable, CalledUnhealthy, CalledStopped, InstanceUnhealthy, ProxyHangs,
		ProxyTokenInvalid, TaskLoginDenied, CrashLoop, RevisionWithdrawn, RevisionFails, "later",
	}
	name := func() string { return string(rune('a' + r.IntN(3))) }
	all := make([]Finding, r.IntN(14))
	for n := range all {
		f := New(codes[r.IntN(len(codes))], OfService(service(name())), nil)
		f.Key = fmt.Sprint(n)
		f.Severity = []Severity{Warning, Error, Error}[r.IntN(3)]
		f.Blocks, f.AllTasks = r.IntN(2) == 0, r.IntN(2) == 0
		f.Tasks = []string{name()}
		f.Unexplained = r.Int64N(3)
		if r.IntN(2) == 0 {
			f.Source = service(name())
		}
		if r.IntN(4) == 0 {
			f.Explains = []Relation{{Groups: []string{"calls"}, Codes: codes[6:8], At: Place(r.IntN(int(Anywhere) + 1))}}
		}
		all[n] = f
	}
	for n := range all {
		if r.IntN(3) == 0 {
			all[n].Follows = []ID{all[r.IntN(len(all))].ID()}
		}
	}
	return all
}

// explains is the model: it compares two findings, where Group uses indexes.
func explains(cause, effect *Finding) bool {
	sameSubject := cause.Subject == effect.Subject
	sameTask := sameSubject && cause.Tasks[0] == effect.Tasks[0]
	holds := map[Place]bool{
		SameSubject: sameSubject, SameTask: sameTask, Anywhere: true,
		SameCalls:   sameSubject && (cause.Source.Name == "" || cause.Source == effect.Source) && (cause.Blocks || !effect.Blocks),
		CalledTasks: effect.Source.Name != "" && (sameTask || sameSubject && cause.AllTasks),
		Caller:      cause.Blocks && cause.Service() == effect.Source,
	}
	selects := func(f *Finding) func(Relation) bool {
		return func(r Relation) bool {
			return holds[r.At] && (slices.Contains(r.Codes, f.Code) || slices.Contains(r.Groups, f.Code.Definition().Group))
		}
	}
	related := slices.ContainsFunc(effect.Code.Definition().ExplainedBy, selects(cause)) ||
		slices.ContainsFunc(slices.Concat(cause.Code.Definition().Explains, cause.Explains), selects(effect))
	return slices.Contains(effect.Follows, cause.ID()) || related && cause.Severity.Compare(effect.Severity) >= 0
}

// leadsTo returns the transitive closure of explains, by keys.
func leadsTo(all []Finding) map[[2]string]bool {
	leads := map[[2]string]bool{}
	for _, a := range all {
		for _, b := range all {
			leads[[2]string{a.Key, b.Key}] = explains(&a, &b)
		}
	}
	for _, via := range all {
		for _, a := range all {
			for _, b := range all {
				if leads[[2]string{a.Key, via.Key}] && leads[[2]string{via.Key, b.Key}] {
					leads[[2]string{a.Key, b.Key}] = true
				}
			}
		}
	}
	return leads
}

func TestGroup_Properties(t *testing.T) {
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		all := randomFindings(r)
		problems, leads := Group(all), leadsTo(all)

		seen := map[string]int{}
		for n, p := range problems {
			seen[p.Cause.Key]++
			roots := []string{p.Cause.Key}
			for _, e := range p.Effects {
				seen[e.Key]++
				if p.SharedWith(&e) {
					roots = append(roots, e.Key)
				}
			}
			for _, e := range p.Effects {
				if !slices.ContainsFunc(roots, func(root string) bool { return root == e.Key || leads[[2]string{root, e.Key}] }) {
					t.Errorf("seed %d: %s is an effect of %s, which does not explain it", seed, e, p.Cause)
				}
				if e.Severity.Compare(p.Cause.Severity) > 0 {
					t.Errorf("seed %d: %s disappears behind %s", seed, e, p.Cause)
				}
			}
			for _, f := range all {
				if leads[[2]string{f.Key, p.Cause.Key}] && !leads[[2]string{p.Cause.Key, f.Key}] {
					t.Errorf("seed %d: %s is a cause, although %s explains it", seed, p.Cause, f)
				}
			}
			if n > 0 && CompareUrgency(problems[n-1].Summary(), p.Summary()) > 0 {
				t.Errorf("seed %d: %s comes after the less urgent %s", seed, p.Cause, problems[n-1].Cause)
			}
		}
		for _, f := range all {
			if seen[f.Key] != 1 {
				t.Errorf("seed %d: %s is in %d problems, want 1", seed, f, seen[f.Key])
			}
		}

		r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		if again := Group(all); !reflect.DeepEqual(again, problems) {
			t.Errorf("seed %d: in another order Group() = %v, want %v", seed, again, problems)
		}
	}
}

func TestGroup_LinearCost(t *testing.T) {
	const each = 2000
	everything := []Relation{{Codes: []Code{CallsFail}, At: Anywhere}}
	var all []Finding
	for n := range each {
		subject := OfService(service(fmt.Sprint(n)))
		all = append(all, Finding{Code: ProxyHangs, Subject: subject, Explains: everything}, Finding{Code: CallsFail, Subject: subject})
	}
	edges := 0
	for _, effects := range newCauseGraph(all).effects {
		edges += len(effects)
	}
	if edges < each || edges > 4*each {
		t.Errorf("%d causes of %d effects have %d edges, want a few for each finding", each, each, edges)
	}
}

// The doctor groups its own findings with those that the servers have grouped.
func TestGroup_AfterJSON(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	check := New(InstanceUnhealthy, OfService(service("API")), nil)
	check.Since = start.Add(time.Hour)
	caller := New(CalledUnhealthy, OfService(service("api")), nil)
	caller.Source, caller.Since, caller.Follows = service("web"), start, []ID{check.ID()}
	earlier := New(Consequence, OfService(service("web")), nil)
	earlier.Origin = caller.Subject

	problem := Group([]Finding{caller, check})[0]
	problem.Cause.Since, problem.Cause.CauseSince = problem.Start()
	text, err := json.Marshal([]Finding{problem.Summary(), earlier})
	if err != nil {
		t.Fatal(err)
	}
	var all []Finding
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	if got := all[0]; !got.Since.Equal(start) || !got.CauseSince.Equal(check.Since) {
		t.Errorf("the problem lasts since %v, its cause since %v, want %v and %v", got.Since, got.CauseSince, start, check.Since)
	}

	role := Finding{Code: "role", Severity: Error, Subject: caller.Subject, Explains: []Relation{{Groups: []string{"checks"}}}}
	got := Summaries(Group(append(all, role)))
	if len(got) != 1 || got[0].Code != role.Code || len(got[0].Effects) != 3 || got[0].Affected() != "web" {
		t.Errorf("Summaries() = %v with the effects %v, want the role with three, which affect web", got, got[0].Effects)
	}
}

func TestSummary_KeepsWhatEffectsKnow(t *testing.T) {
	api, web := OfService(service("api")), OfService(service("web"))
	cause := New(ProxyRejectedConfig, api, nil)
	follows := []ID{cause.ID()}
	all := []Finding{
		cause,
		{Subject: web, Severity: Error, Follows: follows, Changes: make([]Change, 2)},
		{Subject: api, Severity: Warning, Follows: follows, Changes: make([]Change, 1), Source: web.Service(), Blocks: true},
	}
	if got := Group(all)[0].Summary(); len(got.Changes) != 1 || got.Blocks {
		t.Errorf("Summary() has %d changes and Blocks %t, want the one of api, and false for one caller", len(got.Changes), got.Blocks)
	}

	all = append(all, slices.Repeat([]Finding{{Subject: api, Follows: follows, Blocks: true}}, maxEffects)...)
	if got := Group(all)[0].Summary(); len(got.Effects) != maxEffects || got.MoreEffects != 2 || !got.Blocks {
		t.Errorf("Summary() has %d + %d effects and Blocks %t, want 100 + 2 and true", len(got.Effects), got.MoreEffects, got.Blocks)
	}
}
