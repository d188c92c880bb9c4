package move

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
)

// hindrance is an obstacle with the actions that remove it. The zero value is none.
type hindrance struct {
	obstacle string
	next     []string
}

func (h hindrance) exists() bool { return h.obstacle != "" }

// checkClosed is step 7. See docs/decisions/0133-move-ends-at-a-security-group.md.
func (m *moveState) checkClosed(s *movingService) (string, []string) {
	if !s.hasApplicationPort() {
		return "", nil
	}
	if err := m.unreadGroups(s); err != nil {
		return "its security groups were not checked: " + err.Error(), nil
	}
	if len(s.bypasses) == 0 {
		return m.checkOpenConnections(s)
	}
	if h := m.needsOldPath(s); h.exists() {
		return h.obstacle, h.next
	}

	var openings, next []string
	for _, rule := range s.bypasses {
		plan := m.planRevocation(rule)
		if plan.exists() {
			return plan.obstacle, plan.next
		}
		openings = append(openings, fmt.Sprintf("%s opens %s to %s", rule.Group, rule.Ports(), rule.Peer))
		next = appendNew(next, plan.next...)
	}
	return "it can be called past the mesh: " + strings.Join(openings, "; "), next
}

func appendNew(list []string, elements ...string) []string {
	for _, e := range elements {
		if !slices.Contains(list, e) {
			list = append(list, e)
		}
	}
	return list
}

// hasApplicationPort reports whether anything but security groups keeps calls past the mesh from s.
func (s *movingService) hasApplicationPort() bool {
	if len(s.exposures) == 0 { // they could not be read
		return len(s.mesh.AppPorts()) > 0
	}
	return slices.ContainsFunc(s.exposures, func(e inspect.Exposure) bool { return len(e.Ports) > 0 })
}

// isClosedToCaller reports whether a service still needs settings to call s, although no rule admits it on the old path.
func (m *moveState) isClosedToCaller(s *movingService) bool {
	closed := len(s.exposures) > 0 && len(s.bypasses) == 0 && m.unreadGroups(s) == nil
	return closed && slices.ContainsFunc(m.services, func(caller *movingService) bool { return m.needsSettings(caller, s.id) })
}

// checkOpenConnections finds the connections that have outlived their rule.
func (m *moveState) checkOpenConnections(s *movingService) (string, []string) {
	callers := m.ignoringNames(s)
	for _, o := range m.outsideCallers(s) {
		if o.open && !m.isAdmitted(s, o) {
			callers = append(callers, o.String())
		}
	}
	if len(callers) == 0 {
		return "", nil
	}
	return "its rules are closed, but connections from before stay open, and fail at their next reconnect: " +
		inspect.FirstItems(callers), nil
}

// isAdmitted reports whether a rule lets an outsider call s.
func (m *moveState) isAdmitted(s *movingService, o outsider) bool {
	for _, e := range s.exposures {
		for _, c := range o.connections(e) {
			if m.network.admitsForGood(c) {
				return true
			}
		}
	}
	return false
}

// needsOldPath returns why the observations of s do not allow closing it.
func (m *moveState) needsOldPath(s *movingService) hindrance {
	if h := m.idleConnections(s); h.exists() {
		return h
	}
	if remaining := m.remainingCalls(s); len(remaining) > 0 {
		return hindrance{obstacle: "its old path has to stay: " + strings.Join(remaining, "; ")}
	}
	if possible := inspect.Unique(slices.Concat(m.outsideMesh(), m.idle())); len(possible) > 0 {
		return hindrance{obstacle: "other services can still need its old path, until they reach step 2: " + inspect.FirstItems(possible)}
	}
	if draining := m.drainingOutsideMesh(); len(draining) > 0 {
		return hindrance{obstacle: notObserved + "the calls of " + inspect.FirstItems(draining) + ", whose tasks without the sidecar still drain"}
	}
	if !m.table.HasFallback() && !s.reported {
		return hindrance{obstacle: "its callers outside the mesh are unknown, since its tasks report only while a name has Fallback"}
	}
	if awaited := m.awaitedCalls(s); awaited != "" {
		return hindrance{obstacle: awaited}
	}
	if unreported := m.unreported(); len(unreported) > 0 {
		return hindrance{notObserved + "not all tasks of " + inspect.FirstItems(unreported) + " have reported their sockets",
			[]string{awaitReports}}
	}
	if m.observed.Silent > 0 {
		return hindrance{notObserved + "an agent did not respond in time", []string{runAgain}}
	}
	if s.sockets.Full {
		return hindrance{obstacle: "it has more callers than the servers keep; only VPC Flow Logs show them all"}
	}
	knowsBalancer := slices.ContainsFunc(s.exceptions, m.network.mayAdmitLoadBalancer) ||
		slices.ContainsFunc(m.outsideCallers(s), outsider.isLoadBalancer)
	if s.origin.LoadBalanced && !knowsBalancer {
		return hindrance{obstacle: "it is behind a load balancer that has no rule of its own, and that was not seen to call it"}
	}
	return hindrance{}
}

// drainingOutsideMesh returns the services with a stopping task that has no sidecar. It keeps calling during the deregistration delay.
func (m *moveState) drainingOutsideMesh() (names []string) {
	for _, t := range m.network.tasks {
		runs := slices.Contains([]string{"RUNNING", "DEACTIVATING", "STOPPING"}, t.LastStatus)
		if !runs || slices.ContainsFunc(t.Containers, isSidecar) {
			continue
		}
		if s := m.serviceOf(t.owner); s != nil {
			names = appendNew(names, s.origin.Service)
		}
	}
	return names
}

func (n *network) mayAdmitLoadBalancer(r inspect.Rule) bool {
	return !r.HasGroupPeer() || slices.ContainsFunc(n.Members(r.Peer), (*inspect.NetworkInterface).IsLoadBalancer)
}
