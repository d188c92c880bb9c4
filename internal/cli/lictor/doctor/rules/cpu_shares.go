package rules

import (
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/finding"
)

// cpuShares adds advice if the containers' cpu lets the application starve the proxy, or the reverse.
func cpuShares(r report, d *facts.Deployment) {
	if d.Service() == "" {
		return
	}

	var own []taskdef.Container
	proxyCPU := 0 // the cpu of the mesh's other containers does not help the proxy
	for _, c := range d.Definition.ContainerDefinitions {
		isHelper := strings.HasPrefix(c.Name, "consul-ecs-") || c.Name == "consul-client" || c.IsDrainOf(d.Definition.ContainerDefinitions)
		switch {
		case d.IsProxy(c.Name):
			proxyCPU = c.CPU
		case !isHelper:
			own = append(own, c)
		}
	}
	warning := taskdef.CheckCPUShares(own, proxyCPU, d.Definition.CPU != "")
	if warning == nil {
		return
	}

	advice := r.finding(finding.CPUSharesUneven, values{"task": d.Name(), "problem": warning.Problem, "remedy": warning.Remedy})
	r.out.Advice = append(r.out.Advice, r.result(advice))
}
