package move

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
)

// connection is one that has to keep working.
type connection struct {
	from, to *inspect.NetworkInterface
	port     int
	// unknown is set if from has only the address, because EC2 has no such interface. Any group may have been its own.
	unknown bool
}

// connections returns those that an outsider may need to a task.
func (o outsider) connections(e inspect.Exposure) (all []connection) {
	if e.Interface == nil {
		return nil
	}
	ports := e.Ports
	if o.Port != 0 {
		ports = []int{o.Port}
	}
	for _, port := range ports {
		for _, from := range o.interfaces {
			all = append(all, connection{from: from, to: e.Interface, port: port})
		}
		if len(o.interfaces) == 0 {
			from := &inspect.NetworkInterface{Addresses: []string{o.Address.String()}}
			all = append(all, connection{from: from, to: e.Interface, port: port, unknown: true})
		}
	}
	return all
}

// admitsForGood reports whether a rule that is no bypass admits a connection.
func (n *network) admitsForGood(c connection) bool {
	return slices.ContainsFunc(n.Rules(c.to, inspect.Ingress), func(r inspect.Rule) bool {
		return !n.bypasses[r] && r.Covers(c.port) && r.Matches(c.from) == inspect.Allowed
	})
}

// dependsOn reports whether a connection can fail once a rule and the other bypasses are revoked.
func (n *network) dependsOn(c connection, rule inspect.Rule) bool {
	mayMatch := rule.Matches(c.from) != inspect.Blocked || c.unknown && rule.HasGroupPeer()
	return slices.Contains(c.to.Groups, rule.Group) && rule.Covers(c.port) && mayMatch && !n.admitsForGood(c)
}

// planRevocation returns the commands that replace a bypass with the rules that observed calls need, or else an obstacle.
func (m *moveState) planRevocation(rule inspect.Rule) hindrance {
	if plan, known := m.plans[rule]; known { // all services can share one rule
		return plan
	}
	members, plan := m.membersOf(rule)
	if !plan.exists() {
		plan = m.replacements(rule, members)
	}
	if m.plans == nil {
		m.plans = map[inspect.Rule]hindrance{}
	}
	m.plans[rule] = plan
	return plan
}

// membersOf returns the services to which a rule applies, or why it has to stay for some member of its group.
func (m *moveState) membersOf(rule inspect.Rule) (members []*movingService, _ hindrance) {
	var others, waiting []string
	for _, i := range m.network.Members(rule.Group) {
		switch s := m.network.services[i.ID]; {
		case s == nil:
			others = append(others, m.network.describe(i))
		case !slices.Contains(members, s):
			members = append(members, s)
		}
	}
	for _, s := range members {
		if !m.canLose(s, rule) {
			waiting = append(waiting, s.id.String())
		}
	}

	shared := fmt.Sprintf("the rule for %s in %s also applies to ", rule.Ports(), m.network.Name(rule.Group))
	switch {
	case len(others) > 0:
		return nil, hindrance{obstacle: shared + inspect.FirstItems(inspect.Unique(others)) + ", whose callers are not observed"}
	case len(waiting) > 0:
		return nil, hindrance{obstacle: shared + inspect.FirstItems(inspect.Unique(waiting)) + ", where it is still needed"}
	}
	return members, hindrance{}
}

// canLose reports whether all callers of s that use a rule are known, and are outsiders.
func (m *moveState) canLose(s *movingService, rule inspect.Rule) bool {
	if undeployed, _ := m.checkDeployed(s); undeployed != "" || !s.reported || s.sockets.Full || m.unreadGroups(s) != nil {
		return false
	}
	if !slices.Contains(s.bypasses, rule) {
		return true
	}
	return m.reach(s, m.stepsToEnforced()).Step == enforceStep && !m.needsOldPath(s).exists()
}

// replacements returns the commands of planRevocation. The new rules come first.
func (m *moveState) replacements(rule inspect.Rule, members []*movingService) hindrance {
	var commands []string
	var unidentified []outsider
	for _, s := range members {
		commands = append(commands, m.meshReplacements(rule, s)...)
		for _, o := range m.outsideCallers(s) {
			needed, identified := m.exceptionsFor(o, s, rule)
			commands = append(commands, needed...)
			if !identified {
				unidentified = append(unidentified, o)
			}
		}
	}
	if len(unidentified) > 0 {
		return m.unidentifiedCallers(rule, unidentified)
	}

	if rule.Protocol == inspect.AllProtocols { // only TCP is observed
		udp := inspect.Rule{Group: rule.Group, Protocol: "udp", To: math.MaxUint16, Peer: rule.Peer}
		if !slices.Contains(m.network.Rules(&inspect.NetworkInterface{Groups: []string{rule.Group}}, inspect.Ingress), udp) {
			commands = append(commands, udp.Authorize())
		}
	}
	return hindrance{next: append(inspect.Unique(commands), rule.Revoke())}
}

// meshReplacements returns the commands that keep the proxies of s reachable, if a wide rule alone has admitted the mesh's calls.
func (m *moveState) meshReplacements(rule inspect.Rule, s *movingService) (commands []string) {
	mesh := m.meshInterfaces()
	for _, e := range s.exposures {
		for _, p := range s.proxies {
			needsRule := func(from *inspect.NetworkInterface) bool {
				return m.network.dependsOn(connection{from: from, to: e.Interface, port: p.Port}, rule)
			}
			if e.Interface != nil && p.Port != 0 && rule.Covers(p.Port) && slices.ContainsFunc(mesh, needsRule) {
				commands = append(commands, tcpRule(rule.Group, p.Port, rule.Peer).Authorize())
			}
		}
	}
	return commands
}

func tcpRule(group string, port int, peer string) inspect.Rule {
	return inspect.Rule{Group: group, Protocol: "tcp", From: port, To: port, Peer: peer}
}

// exceptionsFor returns the commands that admit an outsider without a rule. It is not identified if no group of its own is known.
func (m *moveState) exceptionsFor(o outsider, s *movingService, rule inspect.Rule) (commands []string, identified bool) {
	for _, e := range s.exposures {
		for _, c := range o.connections(e) {
			if !m.network.dependsOn(c, rule) {
				continue
			}
			i := slices.IndexFunc(c.from.Groups, m.isOutsideGroup)
			if i < 0 {
				return nil, false
			}
			commands = append(commands, tcpRule(rule.Group, c.port, c.from.Groups[i]).Authorize())
		}
	}
	return commands, true
}

// isOutsideGroup reports whether no task of the mesh has a security group, so that a rule for it is no bypass.
func (m *moveState) isOutsideGroup(group string) bool {
	return !slices.ContainsFunc(m.meshInterfaces(), func(i *inspect.NetworkInterface) bool { return slices.Contains(i.Groups, group) })
}

func (m *moveState) unidentifiedCallers(rule inspect.Rule, callers []outsider) hindrance {
	lastCalls := map[string]time.Time{} // a caller has an entry for each service and port
	for _, o := range callers {
		if o.Last.After(lastCalls[o.String()]) {
			lastCalls[o.String()] = o.Last
		}
	}
	var facts []string
	for _, o := range callers {
		last := m.now.Sub(lastCalls[o.String()]).Round(time.Second)
		if len(o.interfaces) > 0 {
			facts = appendNew(facts, fmt.Sprintf("%s has no security group that sets it apart from the mesh's tasks", o))
		} else {
			facts = appendNew(facts, fmt.Sprintf("%s, last seen %s ago, has no network interface now", o, max(last, 0)))
		}
	}
	return hindrance{obstacle: fmt.Sprintf("callers outside the mesh use the rule for %s in %s: %s",
		rule.Ports(), m.network.Name(rule.Group), inspect.FirstItems(facts))}
}
