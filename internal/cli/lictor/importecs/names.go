package importecs

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// aliasUse is an alias with its service.
type aliasUse struct {
	alias
	service *service
}

// checkAliases removes the names that the table cannot have, or that would lead a caller to another service than today.
func (m *move) checkAliases() {
	uses := map[string][]aliasUse{}
	for _, s := range m.services {
		for i := range s.aliases {
			a := &s.aliases[i]
			a.host = canonicalHost(a.host)
			uses[a.host] = append(uses[a.host], aliasUse{*a, s})
		}
	}
	stranded := m.strandedServices()
	for _, s := range m.services {
		seen := map[string]bool{}
		s.aliases = slices.DeleteFunc(s.aliases, func(a alias) bool {
			problem := m.hostProblem(uses[a.host])
			if problem == "" && len(stranded[a.host]) > 0 {
				problem = "It also leads to " + join(stranded[a.host]) + ", which the mesh would not reach at this name."
			}
			problem = cmp.Or(problem, m.earlierProblem(uses[a.host]))
			if problem != "" {
				m.leaveOutAlias(s, a, problem)
			}
			repeated := seen[a.address()]
			seen[a.address()] = true
			return problem != "" || repeated
		})
	}
}

// leaveOutAlias records why a name cannot be in the table. -add removes none that an earlier import has written.
func (m *move) leaveOutAlias(s *service, a alias, reason string) {
	if s.earlier == nil || m.earlier.destination(a.recorded()) != s.earlier {
		s.leaveOut(a.address(), reason)
		return
	}
	text := "**The name of an earlier import no longer fits**, and stays in the table. Without it, its callers need the old path, " +
		"which step 7 closes. " + reason
	s.leftOut = append(s.leftOut, point{text: text, detail: a.address()})
}

// earlierProblem returns why a host name does not fit the files of an earlier import, "" if it does.
func (m *move) earlierProblem(uses []aliasUse) string {
	for _, a := range uses {
		own := a.service.earlier
		if owner := m.earlier.destination(a.recorded()); owner != nil && owner != own {
			return "An earlier import has given it to " + owner.Name + "."
		}
		if own != nil && !slices.Contains(own.Ports, a.to.number) && !a.service.sidecarHas(a.to) {
			return fmt.Sprintf("Port %d of %s is new since its import: see \"If a service changes during the move\" in the manual.",
				a.to.number, own.Name)
		}
	}
	return ""
}

// hostProblem returns why a host name cannot be in the table, "" if it can. A name moves with all of its ports or with none.
func (m *move) hostProblem(uses []aliasUse) string {
	if err := configentry.CheckHostname(uses[0].host); err != nil {
		return err.Error() + "."
	}
	reserved := reservedPorts(m.settings)
	for _, a := range uses {
		switch {
		case a.problem != "":
			return a.problem
		case a.number < 1 || a.number > 65535:
			return fmt.Sprintf("The name's port %d is not between 1 and 65535.", a.number)
		case slices.Contains(reserved, a.number):
			return fmt.Sprintf("The name's port %d is one that the mesh reserves in every task (%s).", a.number, join(reserved))
		case slices.ContainsFunc(uses, func(b aliasUse) bool { return b.service != a.service && b.namespace != a.namespace }):
			return "Two namespaces have this name: import each with `-discovery-namespace` and its own `-namespace`."
		case slices.ContainsFunc(uses, func(b aliasUse) bool { return b.number == a.number && b.to != a.to }):
			return "The name has two destinations at one port, and the name table allows only one."
		}
	}
	return ""
}

// reservedPorts returns the ports at which the mesh listens in every task.
func reservedPorts(t taskdefinition.Settings) []int {
	return append(taskdefinition.DataplanePorts(), cmp.Or(t.PublicPort, ecsconfig.DefaultPublicPort))
}

// namePorts returns the ports of all names, since any service may call any other.
func (m *move) namePorts() []int {
	ports := slices.Concat(m.settings.NamePorts, m.earlier.namePorts(nil))
	for _, s := range m.services {
		for _, a := range s.aliases {
			ports = append(ports, a.number)
		}
	}
	return unique(ports)
}

// addressInText matches [SCHEME://][USER@]HOST[:PORT], in lower case.
var addressInText = regexp.MustCompile(`(?:([a-z]+)://)?(?:[^\s"/@]+@)?([a-z0-9_.-]+)(?::([0-9]+)\b)?`)

// findUnlisted finds the addresses in the environment and the commands of s whose name is in the table with other ports only.
func (m *move) findUnlisted(s *service) {
	table := map[string][]string{}
	for _, callee := range m.services {
		for _, a := range callee.aliases {
			table[a.host] = append(table[a.host], strconv.Itoa(a.number))
		}
	}
	defaultPorts := map[string]string{"http": "80", "https": "443"}
	for _, c := range s.definition.ContainerDefinitions {
		for _, match := range addressInText.FindAllStringSubmatch(strings.ToLower(string(c.Environment)+string(c.Command)), -1) {
			host, port := strings.TrimSuffix(match[2], "."), cmp.Or(match[3], defaultPorts[match[1]])
			if port != "" && table[host] != nil && !slices.Contains(table[host], port) {
				s.unlisted = append(s.unlisted, host+":"+port)
			}
		}
	}
}
