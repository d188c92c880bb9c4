package move

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const (
	enforceStep = 6
	closeStep   = 7
)

// applyMesh returns the command that applies the directory of s. The owner makes it fail in the directory of another import.
func (s *movingService) applyMesh() string { return lictor.ApplyCommand(s.origin.Owner, "mesh") }

// applyNames returns the step that adds the names of s to the table.
func (m *moveState) applyNames(s *movingService) string {
	if owner, hasServicesFile := servicesfile.Owner(m.tableOwner); hasServicesFile { // no other directory can write the table
		apply := lictor.ApplyCommand(owner, "mesh")
		return "copy its Names from names/ into the proxy-defaults beside " + servicesfile.Name + ", and run " + apply
	}
	if s.origin.Owner == lictor.OldImportOwner {
		return lictor.ApplyCommand(lictor.OldNamesOwner, "names")
	}
	return lictor.ApplyCommand("", "names")
}

// moveProgress is the position of a service in the steps of docs/start/from-service-connect.md.
type moveProgress struct {
	Service  string
	Step     int // it and all earlier steps are complete
	Reached  string
	Obstacle string   `json:",omitempty"` // to the next step
	Next     []string `json:",omitempty"`
	Notes    []string `json:",omitempty"` // what its tasks have reported
	// Settings are those that its own observed calls need. They are in Next of the called services.
	Settings *callerSettings `json:",omitempty"`
	// Callers and Destinations are the other ends of its connections that have no sidecar.
	Callers, Destinations []outsider `json:",omitempty"`

	reported bool     // without that, Settings can be incomplete
	details  []string // the Notes that only list calls, and ask for no attention at this step
}

// step is one of the guide. check returns an obstacle unless a service has completed it.
type step struct {
	reached string
	check   func(*movingService) (obstacle string, next []string)
}

func (m *moveState) stepsToEnforced() []step {
	return []step{
		{"deployed", m.checkDeployed}, {"switched", m.checkSwitched}, {"reconnected", m.checkReconnected},
		{"observed", m.checkObserved}, {"enforced", m.checkEnforced},
	}
}

// reach returns how many of the steps after the first s has completed.
func (m *moveState) reach(s *movingService, steps []step) moveProgress {
	p := moveProgress{Service: s.id.String(), Step: 1, Reached: "prepared"}
	for _, step := range steps {
		p.Obstacle, p.Next = step.check(s)
		if p.Obstacle != "" {
			break
		}
		p.Step++
		p.Reached = step.reached
	}
	return p
}

// progress returns the position of s.
func (m *moveState) progress(s *movingService) moveProgress {
	p := m.reach(s, append(m.stepsToEnforced(), step{"closed", m.checkClosed}))
	callers := m.callerNotes(s)
	p.details = m.destinationNotes(s)
	p.Notes = slices.Concat(m.notes(s), callers, p.details)
	if !slices.ContainsFunc(p.Next, changesRule) {
		p.details = append(p.details, callers...)
	}
	p.Settings = m.settings(s)
	p.Callers = m.outsideCallers(s)
	p.Destinations = m.outsiders(s, s.sockets.Destinations)
	p.reported = s.reported

	if s.lacksSidecar() {
		m.preventDenials(s, &p)
	}
	if p.Step < enforceStep-1 && len(m.deniedCallers(s)) > 0 { // an earlier step must not hide calls that fail now
		denial, next := m.checkEnforced(s)
		p.Notes = slices.Insert(p.Notes, 0, "warning: "+denial)
		p.Next = appendNew(p.Next, next...)
	}
	if m.isClosedToCaller(s) {
		p.Notes = slices.Insert(p.Notes, 0, "warning: its security groups are closed, so the calls on the old path fail")
	}
	if p.Step == enforceStep && len(m.ignoringNames(s)) > 0 {
		p.Notes = append(p.Notes, resolverNote)
	}
	if p.Step == closeStep && len(s.exceptions) > 0 {
		p.Notes = append(p.Notes, "still open, without intentions, to "+m.network.DescribePeers(s.exceptions))
	}
	return p
}

// preventDenials is for a service without the sidecar, whose first deployment may have name ports. Its calls to enforced services would
// then need intentions.
func (m *moveState) preventDenials(s *movingService, p *moveProgress) {
	if m.mayLoseCalls(s) {
		var services []string
		for _, other := range m.services {
			if m.mayLoseCalls(other) {
				services = append(services, other.id.Name)
			}
		}
		p.Next = slices.Insert(p.Next, 0, "first set name_ports to [] in the files in services/ for "+strings.Join(services, ", ")+
			": their calls are not observed yet, and enforced services would deny them")
		return
	}
	for _, to := range m.services {
		isCaller := func(o observed.Outsider) bool { return m.network.ownerOf(o) == s.owner() && !o.Last.Before(m.since) }
		if len(to.names) > 0 && m.mayDeny(s, to.id) && slices.ContainsFunc(to.sockets.Callers, isCaller) {
			p.Next = slices.Insert(p.Next, 0, m.allowFirst(s, to.id))
		}
	}
}

// mayLoseCalls reports whether s has yet to make its first call through the mesh, and a named service would deny that.
func (m *moveState) mayLoseCalls(s *movingService) bool {
	wasInMesh := len(s.proxies) > 0 || slices.ContainsFunc(m.observed.Calls, func(c observed.Call) bool { return c.Source == s.id })
	denies := func(to *movingService) bool { return len(to.names) > 0 && m.mayDeny(s, to.id) }
	return !wasInMesh && s.lacksSidecar() && slices.ContainsFunc(m.services, denies)
}

func (s *movingService) lacksSidecar() bool { return len(s.tasks) == 0 || s.tasksWithoutMesh() > 0 }

func (m *moveState) audits(s *movingService) bool { return m.mesh.Rules(s.id).Audit }

// undoEnforcing returns the way back of step 6.
func (m *moveState) undoEnforcing(s *movingService) []string {
	steps := []string{s.intentionCommand("audit")}
	if len(intention.ExactDenials(m.mesh.Rules(s.id).Intentions)) > 0 {
		steps = append(steps, "exact denials hold in audit mode too: remove the denials that step 6 added to mesh/service-intentions/"+
			s.id.Name+`.hcl, set Mode = "audit" there, and run `+s.applyMesh())
	}
	return steps
}

// mayDeny reports whether an enforced service denies calls of another one, although no intention names that.
func (m *moveState) mayDeny(caller *movingService, to configentry.Service) bool {
	rules := m.mesh.Rules(to)
	return to != caller.id && !rules.Audit && !rules.Decide(caller.id).Allowed && !rules.Names(caller.id)
}

func isSidecar(c awsapi.Container) bool {
	return strings.HasPrefix(c.Name, ecsconfig.SidecarContainer) || strings.HasPrefix(c.Name, "consul-dataplane")
}

func (s *movingService) tasksWithoutMesh() int {
	return countFunc(s.tasks, func(t *inspect.Task) bool { return !slices.ContainsFunc(t.Containers, isSidecar) })
}

func (s *movingService) hasServiceConnect() bool {
	return slices.ContainsFunc(s.tasks, (*inspect.Task).HasServiceConnect)
}

func (s *movingService) update(flags ...string) string {
	words := []string{"aws", "ecs", "update-service", "--cluster", s.origin.Cluster, "--service", s.origin.Service}
	return shellquote.Command(append(words, flags...)...)
}

// intentionCommand returns a subcommand of consul intention for s.
func (s *movingService) intentionCommand(words ...string) string {
	if s.id.Partition != tenancy.DefaultName {
		words = append(words, "-partition", s.id.Partition)
	}
	if s.id.Namespace != tenancy.DefaultName {
		words = append(words, "-namespace", s.id.Namespace)
	}
	return "consul intention " + shellquote.Command(append(words, shellquote.Positional(s.id.Name)...)...)
}

// explainCommand returns the command that shows what a caller lacks to reach s.
func (s *movingService) explainCommand(caller string) string {
	return "lictor explain " + shellquote.Command(shellquote.Positional(caller, s.id.String())...)
}

// withoutInstance counts the tasks of s without a healthy instance. New ones are starting if another task shows the service's step.
func (m *moveState) withoutInstance(s *movingService) (unhealthy, starting int) {
	for _, t := range s.tasks {
		switch age := m.now.Sub(time.Unix(int64(t.CreatedAt), 0)); {
		case s.proxyOf(t) != nil:
		case age.Abs() < clusterdiag.StartGrace:
			starting++
		default:
			unhealthy++
		}
	}
	if unhealthy+starting == len(s.tasks) {
		return len(s.tasks), 0
	}
	return unhealthy, starting
}

func (m *moveState) checkDeployed(s *movingService) (string, []string) {
	deploy := []string{"deploy " + s.origin.Service + " with services/" + s.id.Name + ".*"}
	unhealthy, _ := m.withoutInstance(s)
	switch without := s.tasksWithoutMesh(); {
	case len(s.tasks) == 0:
		return "no task runs in ECS cluster " + s.origin.Cluster + ", so its step is unknown", []string{
			"run a task of " + s.origin.Service + " with the sidecar",
			"if the service is retired, remove Meta from mesh/service-defaults/" + s.id.Name + ".hcl, and run " + s.applyMesh(),
		}
	case without == len(s.tasks) && len(s.names) > 0 && !m.audits(s):
		return "no task has the sidecar, and the service is enforced: calls to its names fail", append(deploy, m.undoEnforcing(s)...)
	case without > 0:
		if without < len(s.tasks) {
			deploy[0] += ", unless that deployment is still in progress"
		}
		return fmt.Sprintf("the sidecar is missing in %d of %s", without, plural.Count(len(s.tasks), "task")), deploy
	case unhealthy > 0:
		return fmt.Sprintf("the mesh has no healthy instance for %d of %s", unhealthy, plural.Count(len(s.tasks), "task")),
			[]string{shellquote.Command("lictor", "doctor", "-role", s.id.Name)}
	}
	return "", nil
}

func (m *moveState) checkSwitched(s *movingService) (string, []string) {
	if m.maySplit(s) { // peersNote has the remedy
		return "its own name can split it", nil
	}
	switched := len(s.names) >= s.origin.Names
	onlyCalls := s.origin.Names == 0 && m.inProgress() && len(s.mesh.NamePorts()) == 0
	if !s.reported && (!switched || onlyCalls) {
		return notObserved + "not all its tasks have reported their sockets", []string{awaitReports}
	}
	if switched {
		return "", nil
	}
	return fmt.Sprintf("the name table has %d of its %s", len(s.names), plural.Count(s.origin.Names, "name")),
		[]string{m.applyNames(s)}
}

// outsideMesh returns the ECS services that have tasks without the mesh. Any of them can be a caller on the old path.
func (m *moveState) outsideMesh() (names []string) {
	for _, s := range m.services {
		if s.tasksWithoutMesh() > 0 {
			names = append(names, s.origin.Service)
		}
	}
	return names
}

// idle returns the ECS services without a task. Any of them can start without the mesh, or make a call that was never observed.
func (m *moveState) idle() (names []string) {
	for _, s := range m.services {
		if len(s.tasks) == 0 {
			names = append(names, s.origin.Service)
		}
	}
	return names
}

func (m *moveState) checkObserved(s *movingService) (string, []string) {
	if !m.audits(s) {
		return "", nil
	}
	called, atRisk := false, []string{}
	for _, c := range m.observed.Calls {
		if called = called || c.Destination == s.id; c.Destination == s.id && c.AtRisk() {
			atRisk = append(atRisk, c.Source.String())
		}
	}
	coverage := observed.Coverage{Gaps: slices.Clone(m.observed.Gaps), Silent: m.observed.Silent}
	coverage.KeepGaps(func(destination configentry.Service) bool { return destination == s.id })
	awaited := m.awaitedCalls(s)
	switch outside, idle, warnings := m.outsideMesh(), m.idle(), coverage.Warnings(); {
	case len(s.names) > 0 && len(outside) > 0:
		return "calls from outside the mesh are not observed: " + inspect.FirstItems(outside) + " may make some", nil
	case len(atRisk) > 0:
		return "enforcing would deny calls of " + inspect.FirstItems(atRisk),
			[]string{s.intentionCommand("suggest", "-o", "mesh/service-intentions"), s.applyMesh()}
	case len(s.names) > 0 && len(idle) > 0:
		return "a service without a task can be a caller: " + inspect.FirstItems(idle), nil
	case awaited != "":
		return awaited, nil
	case len(warnings) > 0:
		return warnings[0], []string{s.intentionCommand("observed")}
	case len(s.names) > 0 && !called && len(m.outsideCallers(s)) == 0:
		return "no call was observed: wait for one, or enforce if it has no callers", []string{s.intentionCommand("observed")}
	}
	return "", nil
}

// awaitedCalls returns an obstacle if a service has called s on the old path, but not yet through the mesh, and no intention names it.
// That can be a rare job, which enforcing would deny, or one that ignores the names, which closing would cut off.
func (m *moveState) awaitedCalls(s *movingService) string {
	var callers []string
	for _, caller := range m.services {
		isPair := func(c observed.Call) bool { return c.Source == caller.id && c.Destination == s.id }
		if caller == s || !caller.uses[s.id].Listed || slices.ContainsFunc(m.observed.Calls, isPair) {
			continue
		}
		if !m.mesh.Rules(s.id).Names(caller.id) && !slices.Contains(m.ignoringNames(s), caller.id.String()) {
			callers = append(callers, caller.id.String())
		}
	}
	if len(callers) == 0 {
		return ""
	}
	return notObserved + "the calls of " + inspect.FirstItems(callers) + " were seen only on the old path, and have no intention"
}

// withoutNames returns the other services that an intention allows by name, and that can call s only on the old path.
func (m *moveState) withoutNames(s *movingService) (callers []string) {
	for _, caller := range m.services {
		if m.mesh.Rules(s.id).AllowsByName(caller.id) && caller != s && caller.mesh.LacksName(s.id) && !caller.mesh.HasUpstream(s.id) {
			callers = append(callers, caller.id.String())
		}
	}
	return callers
}

// deniedCallers returns the observed callers that an enforced service denies, unless an intention names them: that is deliberate.
func (m *moveState) deniedCallers(s *movingService) (callers []string) {
	for _, c := range m.observed.Calls {
		if c.Destination != s.id || c.Forecast.Lifted() || c.Forecast.Denies != observed.All {
			continue
		}
		if !m.mesh.Rules(s.id).DeniesByName(c.Source) {
			callers = append(callers, c.Source.String())
		}
	}
	return callers
}

func (m *moveState) checkEnforced(s *movingService) (string, []string) {
	if callers := m.deniedCallers(s); len(callers) > 0 {
		return "its intentions deny the observed calls of " + inspect.FirstItems(callers),
			[]string{`add each caller to mesh/service-intentions/` + s.id.Name + `.hcl, with Action = "allow" or "deny"`, s.applyMesh()}
	}
	if callers := m.withoutNames(s); len(callers) > 0 {
		return "an intention allows the calls of " + inspect.FirstItems(callers) + ", which take the old path if there are any: " +
			"their tasks cannot publish its names", []string{s.explainCommand(callers[0])}
	}
	if !m.audits(s) {
		return "", nil
	}
	return "it is in audit mode: wait until the rarest job has run",
		[]string{`set Mode = "enforce" in mesh/service-intentions/` + s.id.Name + ".hcl", s.applyMesh()}
}
