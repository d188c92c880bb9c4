package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	local "github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

var (
	modeServices = []string{"default/api", "default/payments", "shop/api", "shop/cart"}
	modeTargets  = append([]string{"default/*", "shop/*", "*/*"}, modeServices...)
	// modeOthers are services that no command names.
	modeOthers = []string{"default/other", "shop/other", "blog/other"}
)

// modeRun gives random commands to real servers and to a model.
type modeRun struct {
	*testing.T
	*rand.Rand
	model    modeModel
	servers  []*serverFiles
	dir      string
	history  []string
	refusals int // of lictor apply
}

// After each command every pair of services has the model's decision, and consul intention status agrees with it.
func TestModes_RandomCommands(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	servers, steps := 3, 250
	for seed, policy := range []string{"allow", "deny"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			c, err := local.New(local.Config{Dir: t.TempDir(), Binary: filepath.Join(binaries(), "consul"), Servers: servers, RaftMultiplier: 5,
				Settings: fmt.Sprintf("default_intention_policy = %q", policy)})
			if err == nil {
				t.Cleanup(c.Close)
				err = c.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			r := &modeRun{T: t, Rand: rand.New(rand.NewPCG(uint64(seed), 1)), dir: t.TempDir(),
				model: modeModel{policy == "allow", map[string]*modelEntry{}, map[string]*modelEntry{}}}
			for _, server := range c.Servers {
				r.servers = append(r.servers, &serverFiles{http: strings.TrimPrefix(server.HTTP, "http://"), management: local.Management})
			}
			waitUntil(t, "all servers to support modes", func() bool { // until then enforce warns
				out, err := r.servers[0].try("", "intention", "enforce", "default/payments")
				return err == nil && !strings.Contains(out, "upgraded")
			})
			r.model.setMode("default/payments", "enforce")
			r.servers[0].must(t, "PUT", "namespace/shop", "{}")
			commands := []func(){r.audit, r.enforce, r.writeFile, r.writeAsTerraform, r.create, r.delete, r.editFiles, r.apply, r.applyToEnforced}
			for range steps {
				commands[r.IntN(len(commands))]()
				r.compare()
			}
			t.Logf("lictor apply needed -force %d times", r.refusals)
			if r.refusals == 0 {
				t.Error("the seed leads to no apply that needs -force: choose another one")
			}
		})
	}
}

func (r *modeRun) pick(list ...string) string { return list[r.IntN(len(list))] }

func (r *modeRun) server() *serverFiles { return r.servers[r.IntN(len(r.servers))] }

func (r *modeRun) fail(format string, args ...any) {
	r.Helper()
	r.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(r.history[max(0, len(r.history)-25):], "\n"))
}

func (r *modeRun) try(program, stdin string, args ...string) (string, error) {
	r.history = append(r.history, strings.Join(append([]string{program}, args...), " ")+" "+stdin)
	at := *r.server()
	at.program = filepath.Join(binaries(), program)
	return at.try(stdin, args...)
}

func (r *modeRun) run(program, stdin string, args ...string) string {
	r.Helper()
	out, err := r.try(program, stdin, args...)
	if err != nil {
		r.fail("%v: %s", err, out)
	}
	return out
}

// audit also checks that the command has named the rule for each call that it lets through.
func (r *modeRun) audit() {
	destination := r.pick(modeTargets...)
	var denied [][2]string
	r.eachPair(func(from, to string) {
		if !r.model.allows(from, to) {
			denied = append(denied, [2]string{from, to})
		}
	})
	out := r.run("consul", "", "intention", "audit", destination)
	r.model.setMode(destination, "audit")
	for _, pair := range denied {
		want := "the default deny"
		if from, to, _ := r.model.rule(pair[0], pair[1]); from != "" {
			want = "  " + strings.TrimPrefix(from, "default/") + " => " + strings.TrimPrefix(to, "default/") + " (deny)"
		}
		if r.model.allows(pair[0], pair[1]) && !strings.Contains(out, want) {
			r.fail("SAFETY: %s => %s is opened, and the output lacks %q:\n%s", pair[0], pair[1], want, out)
		}
	}
}

func (r *modeRun) enforce() {
	destination := r.pick(modeTargets...)
	r.run("consul", "", "intention", "enforce", destination)
	r.model.setMode(destination, "enforce")
}

func (r *modeRun) sources() map[string]bool {
	allows := map[string]bool{}
	for range 1 + r.IntN(3) {
		allows[r.pick(modeTargets...)] = r.IntN(2) == 0
	}
	return allows
}

func publishedEntry(destination string, allows map[string]bool) *api.ServiceIntentionsConfigEntry {
	e := &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions}
	e.Namespace, e.Name, _ = strings.Cut(destination, "/")
	for _, source := range slices.Sorted(maps.Keys(allows)) {
		s := &api.SourceIntention{Action: map[bool]api.IntentionAction{true: "allow", false: "deny"}[allows[source]]}
		s.Namespace, s.Name, _ = strings.Cut(source, "/")
		e.Sources = append(e.Sources, s)
	}
	return e
}

// modeFile returns the text of an entry. mode is a line, or "".
func modeFile(destination string, allows map[string]bool, mode string) string {
	e := publishedEntry(destination, allows)
	text := fmt.Sprintf("Kind = %q\nName = %q\nNamespace = %q\n%s\nSources = [", e.Kind, e.Name, e.Namespace, mode)
	for _, s := range e.Sources {
		text += fmt.Sprintf("{ Name = %q, Namespace = %q, Action = %q },", s.Name, s.Namespace, s.Action)
	}
	return text + "]\n"
}

func (r *modeRun) writeFile() {
	destination, allows, mode, line := r.pick(modeTargets...), r.sources(), r.pick("", "audit", "enforce"), ""
	if file := r.model.files[destination]; file != nil && r.IntN(2) == 0 {
		allows = maps.Clone(file.allows)
	}
	if r.IntN(2) == 0 {
		line = fmt.Sprintf("Mode = %q", mode)
	}
	r.run("consul", modeFile(destination, allows, line), "config", "write", "-")
	r.model.change(destination, func(e *modelEntry) {
		if e.allows = allows; line != "" {
			e.mode = mode
		}
	})
}

func (r *modeRun) writeAsTerraform() {
	destination, allows := r.pick(modeTargets...), r.sources()
	r.history = append(r.history, fmt.Sprint("the published client writes ", destination, " ", allows))
	client, err := api.NewClient(&api.Config{Address: r.server().http, Token: local.Management})
	if err == nil {
		_, _, err = client.ConfigEntries().Set(publishedEntry(destination, allows), nil)
	}
	if err != nil {
		r.fail("%v", err)
	}
	r.model.change(destination, func(e *modelEntry) { e.allows = allows })
}

func (r *modeRun) create() {
	source, destination, action := r.pick(modeTargets...), r.pick(modeTargets...), r.pick("-allow", "-deny")
	r.run("consul", "", "intention", "create", "-replace", action, source, destination)
	r.model.change(destination, func(e *modelEntry) { e.allows[source] = action == "-allow" })
}

func (r *modeRun) delete() {
	source, destination := r.pick(modeTargets...), r.pick(modeTargets...)
	out := r.run("consul", "", "intention", "delete", source, destination)
	r.model.change(destination, func(e *modelEntry) {
		if _, existed := e.allows[source]; existed != strings.Contains(out, "Intention deleted") {
			r.fail("the intention existed = %t, and the output is %q", existed, out)
		}
		delete(e.allows, source)
	})
}

func (r *modeRun) path(destination string) string {
	return filepath.Join(r.dir, strings.NewReplacer("/", "-", "*", "all").Replace(destination)+".hcl")
}

func (r *modeRun) editFiles() {
	destination := r.pick(modeTargets...)
	remove := r.model.files[destination] != nil && len(r.model.files) > 1 && r.IntN(3) > 0
	if !remove {
		r.setFile(destination)
		return
	}
	r.history = append(r.history, "the file of "+destination+" is removed")
	delete(r.model.files, destination)
	if err := os.Remove(r.path(destination)); err != nil {
		r.Fatal(err)
	}
}

func (r *modeRun) setFile(destination string) {
	file, line := &modelEntry{allows: r.sources(), mode: r.pick("", "", "audit", "enforce")}, ""
	if file.mode != "" {
		line = fmt.Sprintf("Mode = %q", file.mode)
	}
	r.history = append(r.history, fmt.Sprint("the file of ", destination, " becomes ", *file))
	r.model.files[destination] = file
	if err := os.WriteFile(r.path(destination), []byte(modeFile(destination, file.allows, line)), 0o600); err != nil {
		r.Fatal(err)
	}
}

// applyToEnforced applies a file for an enforced destination below a wildcard in audit mode. Single commands seldom lead there.
func (r *modeRun) applyToEnforced() {
	destination := r.pick(modeTargets...)
	wildcard := r.pick(widening(destination)[1:]...)
	r.run("consul", "", "intention", "audit", wildcard)
	r.model.setMode(wildcard, "audit")
	r.run("consul", "", "intention", "enforce", destination)
	r.model.setMode(destination, "enforce")
	r.setFile(destination)
	r.apply()
}

// apply adopts only entries that have no owner, so that it does not repair an owner that a write has dropped.
func (r *modeRun) apply() {
	if len(r.model.files) == 0 {
		r.editFiles()
	}
	prune := r.IntN(2) == 0
	adopt := slices.ContainsFunc(slices.Collect(maps.Keys(r.model.files)), func(destination string) bool {
		return r.model.entries[destination] != nil && !r.model.entries[destination].owned
	})
	args := []string{"apply", "-yes", "-owner=files", fmt.Sprint("-prune=", prune), fmt.Sprint("-adopt=", adopt)}
	if opened := r.model.openedByApply(prune); len(opened) > 0 {
		r.checkRefusal(opened, append(args, r.dir))
		args = append(args, "-force")
	}
	r.run("lictor", "", append(args, r.dir)...)
	r.model.apply(prune)
}

// checkRefusal checks that lictor fails, names the file of a destination that it would open, and writes no entry.
func (r *modeRun) checkRefusal(opened, args []string) {
	const entries = "config/service-intentions?ns=*&consistent"
	r.refusals++
	before := r.server().read(r, entries)
	if got := strings.Count(before, `"Kind"`); got != len(r.model.entries) {
		r.fail("the servers list %d entries, want %d: %s", got, len(r.model.entries), before)
	}
	out, err := r.try("lictor", "", args...)
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		r.fail("SAFETY: an apply that opens %q returns %v, want exit code 1:\n%s", opened, err, out)
	}

	_, reason, _ := strings.Cut(out, "would inherit audit mode")
	named := slices.ContainsFunc(opened, func(destination string) bool {
		pruned := "service-intentions " + strings.TrimPrefix(destination, "default/")
		return strings.Contains(reason, r.path(destination)) || r.model.files[destination] == nil && strings.Contains(reason, pruned)
	})
	if !named || !strings.Contains(reason, "-force") {
		r.fail("the error lacks -force or the file of one of %q:\n%s", opened, out)
	}
	if after := r.server().read(r, entries); after != before {
		r.fail("SAFETY: a refused apply has changed the entries from\n%s\nto\n%s", before, after)
	}
	r.compare()
}

func (r *modeRun) eachPair(do func(from, to string)) {
	for _, from := range slices.Concat(modeServices, modeOthers) {
		for _, to := range slices.Concat(modeServices, modeOthers[:2]) {
			do(from, to)
		}
	}
}

func (r *modeRun) compare() {
	r.eachPair(func(from, to string) {
		text := r.server().read(r, "connect/intentions/check?source="+from+"&destination="+to)
		var got struct{ Allowed *bool }
		if want := r.model.allows(from, to); json.Unmarshal([]byte(text), &got) != nil || got.Allowed == nil || *got.Allowed != want {
			r.fail("SAFETY: the check of %s => %s returns %s, want Allowed = %t", from, to, text, want)
		}
	})
	for _, namespace := range []string{"default", "shop"} {
		holds := true
		r.eachPair(func(from, to string) {
			unnamed := slices.Contains(modeOthers, from) && slices.Contains(modeOthers, to)
			if strings.HasPrefix(to, namespace+"/") && (r.model.audits(to) || unnamed && r.model.allows(from, to)) {
				holds = false
			}
		})
		if out, err := r.server().try("", "intention", "status", "-namespace", namespace); holds != (err == nil) ||
			holds != strings.HasPrefix(out, "Default deny holds") {
			r.fail("SAFETY: the status of %s is %v, want that default deny holds = %t:\n%s", namespace, err, holds, out)
		}
	}
}
