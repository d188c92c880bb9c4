package importecs

import (
	"cmp"
	"fmt"
	"strings"
)

// reportHardening names the rules that a definition meets today, and breaks with names: the sidecar writes /etc/hosts.
func (m *move) reportHardening(s *service) {
	readOnly, nonRoot := true, true
	for _, c := range s.definition.ContainerDefinitions {
		user, _, _ := strings.Cut(fmt.Sprint(cmp.Or(c.User, "")), ":")
		readOnly = readOnly && fmt.Sprint(c.ReadonlyRootFilesystem) == "true"
		nonRoot = nonRoot && user != "" && user != "0" && user != "root"
	}

	var rules []string
	if readOnly {
		rules = append(rules, "ECS.5 (`ecs-containers-readonly-access`)")
	}
	if nonRoot {
		rules = append(rules, "ECS.20 (`ecs-task-definition-linux-user-non-root`, and `ecs-task-definition-nonroot-user`)")
	}
	if len(rules) == 0 || len(m.namePorts())+len(s.settings.NamePorts) == 0 {
		return
	}
	s.open("", "**With `name_ports` the definition is no longer hardened**: the sidecar starts as root, with a writable root file system. "+
		"In Security Hub and AWS Config that breaks "+strings.Join(rules, " and ")+". `upstreams` need neither, but the application "+
		"has to call them at localhost, and they have no fallback to a service without the sidecar.")
}
