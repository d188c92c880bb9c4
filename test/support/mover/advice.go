//go:build linux

package mover

import (
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
)

// Remedy is something that the doctor can advise.
type Remedy string

// The remedies.
const (
	AddSidecar           Remedy = "add the sidecar"
	Switch               Remedy = "switch the names"
	Reconnect            Remedy = "reconnect"
	AllowObserved        Remedy = "allow the observed calls"
	Enforce              Remedy = "enforce"
	ClosePort            Remedy = "close the port"
	RemoveServiceConnect Remedy = "remove Service Connect" // only in the report of CleanUp
)

// order is that of the guide.
var order = []Remedy{AddSidecar, Switch, Reconnect, AllowObserved, Enforce, ClosePort}

// patterns match the doctor's lines. Their group is the service to change; without one it is the service that has the line.
var patterns = map[Remedy]*regexp.Regexp{
	AddSidecar:           regexp.MustCompile(`^deploy (\S+) with services/`),
	Switch:               regexp.MustCompile(`^lictor apply names$`),
	Reconnect:            regexp.MustCompile(`(?:^deploy|--service) (\S+) (?:with name_ports = |with upstreams = |--force-new-deployment$)`),
	AllowObserved:        regexp.MustCompile(`^consul intention suggest -o mesh/service-intentions `),
	Enforce:              regexp.MustCompile(`^set Mode = "enforce"|or enforce if it has no callers$`),
	RemoveServiceConnect: regexp.MustCompile(`--service (\S+) --service-connect-configuration enabled=false$`),
	ClosePort:            regexp.MustCompile(`^aws ec2 `),
}

// Action is a remedy for some services.
type Action struct {
	Remedy   Remedy
	Services []string
	Report   Report // that advises it
}

func (a Action) String() string { return fmt.Sprint(a.Remedy, " for ", a.Services) }

// Advises returns the services for which the report advises a remedy, by name.
func (r Report) Advises(remedy Remedy) (services []string) {
	for _, p := range r {
		for _, line := range append([]string{p.Obstacle}, p.Next...) {
			switch match := patterns[remedy].FindStringSubmatch(line); {
			case len(match) > 1:
				services = append(services, match[1])
			case match != nil:
				services = append(services, p.Service)
			}
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// Advice runs the doctor before each iteration, and yields the earliest remedy that is new for some services. It ends when there is
// none, whichever step they have reached.
func (m *Move) Advice(t testing.TB) iter.Seq[Action] {
	return func(yield func(Action) bool) {
		seen := map[string]bool{}
		for {
			action, found := m.Settled(t).nextAction(seen)
			m.Lines += strings.Count(m.system.Laptop("operator").Run("lictor doctor -move").Stdout, "\n")
			if !found || !yield(action) {
				return
			}
		}
	}
}

func (r Report) nextAction(seen map[string]bool) (Action, bool) {
	for _, remedy := range order {
		action := Action{Remedy: remedy, Report: r}
		for _, service := range r.Advises(remedy) {
			key := fmt.Sprintln(remedy, service, r.Of(service).Settings)
			if !seen[key] {
				seen[key] = true
				action.Services = append(action.Services, service)
			}
		}
		if len(action.Services) > 0 {
			return action, true
		}
	}
	return Action{}, false
}

// Follow does what the doctor has advised.
func (m *Move) Follow(t testing.TB, a Action) {
	t.Helper()
	t.Log(a)
	switch a.Remedy {
	case AddSidecar:
		m.Deploy(t, m.WithSidecar, a.Services...)
	case Switch:
		m.Switch(t)
	case Reconnect:
		m.Reconnect(t, a.Report, a.Services...)
	case AllowObserved:
		m.AllowObserved(t)
	case Enforce:
		m.Enforce(t, a.Services...)
	case ClosePort:
		m.ChangeRules(t, a.Report)
	case RemoveServiceConnect:
		m.Deploy(t, WithoutServiceConnect, a.Services...)
	}
}

// ChangeRules is step 7: it runs the commands for security groups in a report, each once. It needs the AWS CLI.
func (m *Move) ChangeRules(t testing.TB, report Report) {
	t.Helper()
	harness.Need(t, "aws")
	var commands []string
	for _, p := range report {
		for _, line := range p.Next {
			if patterns[ClosePort].MatchString(line) && !slices.Contains(commands, line) {
				commands = append(commands, line)
			}
		}
	}
	for _, line := range commands {
		if result := m.system.Laptop("operator").RunLocal(line); result.Exit != 0 {
			t.Fatalf("%s: %s", line, result)
		}
		t.Log(line)
		m.RuleChanges++
	}
}
