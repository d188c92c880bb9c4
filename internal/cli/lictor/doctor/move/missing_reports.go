package move

import (
	"slices"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/plural"
)

const (
	notObserved  = "not observed yet: "
	runAgain     = "run lictor doctor -move again"
	awaitReports = "wait a minute; tasks report while their service is in audit mode or a name has Fallback"
)

// inProgress reports whether a move is under way. After it tasks stop reporting, so a missing report is no obstacle.
func (m *moveState) inProgress() bool {
	return m.table.HasFallback() || slices.ContainsFunc(m.services, m.audits)
}

// missingCalls returns why calls to s on the old path can be missing from the reports, or "".
func (m *moveState) missingCalls(s *movingService) (obstacle, next string) {
	if len(s.names) == 0 || !m.inProgress() {
		return "", ""
	}
	if m.observed.Silent > 0 {
		return notObserved + plural.Count(m.observed.Silent, "agent") + " did not respond in time", runAgain
	}
	if callers := m.unobservedCallers(s); len(callers) > 0 {
		return notObserved + "the calls of " + inspect.FirstItems(callers), awaitReports
	}
	return "", ""
}

// unobservedCallers returns the services that may call s on the old path, and whose sidecars have not all reported.
// checkObserved covers those that lack the sidecar or a task.
func (m *moveState) unobservedCallers(s *movingService) (callers []string) {
	for _, caller := range m.services {
		deployed := len(caller.tasks) > 0 && caller.tasksWithoutMesh() == 0
		if caller == s || caller.reported || !deployed {
			continue
		}
		expected := m.table.HasFallback() || m.audits(caller) || m.audits(s)
		mayLackName := len(caller.proxies) == 0 || caller.mesh.LacksName(s.id) && !caller.mesh.HasUpstream(s.id)
		if expected && mayLackName && !m.mesh.Rules(s.id).DeniesByName(caller.id) {
			callers = append(callers, caller.id.String())
		}
	}
	return callers
}

// unreported returns the services whose reports are missing while a name has Fallback. Any of them can show that an old path has to stay.
func (m *moveState) unreported() (names []string) {
	if !m.table.HasFallback() {
		return nil
	}
	for _, s := range m.services {
		if !s.reported {
			names = append(names, s.id.String())
		}
	}
	return names
}
