package calldiag

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// LoadBalancers returns the calls to each service that has a sidecar among the instances, and a load balancer or the setting for one.
// The result is sorted. targets may be nil.
func LoadBalancers(instances []*catalog.Instance, targets *loadbalancer.Targets, statuses judge.Statuses) (all []loadbalancer.Calls) {
	byService := map[configentry.Service]*loadbalancer.Calls{}
	for _, i := range instances {
		gap, port := targets.Gap(i), loadbalancer.MeasuredPort(i)
		if i.Kind != catalog.KindConnectProxy || gap == "" && port == 0 {
			continue
		}
		service := configentry.Service{Name: i.Proxy.DestinationServiceName, Scope: i.Scope}
		c := byService[service.Folded()]
		if c == nil {
			c = &loadbalancer.Calls{Service: service}
			byService[service.Folded()] = c
		}
		c.Port = cmp.Or(c.Port, port)
		c.UnmeasuredPorts = append(c.UnmeasuredPorts, targets.UnmeasuredPorts(i)...)
		switch gap {
		case loadbalancer.OtherPort: // its remedy is the next step, also while older tasks lack the setting
			c.NotMeasured = gap
			c.Port = port
		case loadbalancer.NoSetting:
			c.NotMeasured = cmp.Or(c.NotMeasured, gap)
		}
	}

	for _, service := range sources(byService) {
		c := byService[service]
		c.UnmeasuredPorts = slices.Compact(slices.Sorted(slices.Values(c.UnmeasuredPorts)))
		c.Traffic = judge.LoadBalancerTraffic(statuses[service])
		c.NotMeasured = cmp.Or(c.NotMeasured, loadbalancer.GapOf(&c.Traffic))
		c.Health = judge.Health(&c.Traffic)
		if c.NotMeasured != "" && c.Health == callstats.Healthy {
			c.Health = callstats.NotMeasured
		}
		all = append(all, *c)
	}
	return all
}

var gapCodes = map[loadbalancer.Gap]finding.Code{
	loadbalancer.NoSetting:       finding.LoadBalancerWithoutSetting,
	loadbalancer.OtherPort:       finding.LoadBalancerAtOtherPort,
	loadbalancer.ConnectionsOnly: finding.LoadBalancerConnectionsOnly,
}

// LoadBalancerAdvice returns a finding for each reason why calls are not measured, however many services it concerns.
func LoadBalancerAdvice(all []loadbalancer.Calls) (advice []finding.Finding) {
	type reason struct {
		code       finding.Code
		measured   int
		registered string
	}
	services := map[reason][]configentry.Service{}
	for i := range all {
		c := &all[i]
		r := reason{code: gapCodes[c.NotMeasured]}
		if c.NotMeasured == loadbalancer.OtherPort {
			r.measured = c.Port
			r.registered = listPorts(c.UnmeasuredPorts)
		}
		if r.code != "" {
			services[r] = append(services[r], c.Service)
		}
	}

	for r, list := range services {
		var names []string
		for _, s := range list {
			names = append(names, s.String())
		}
		values := finding.Values{"services": listAdvised(names), "measured": r.measured, "registered": r.registered}
		f := finding.New(r.code, finding.OfService(list[0]), values)
		f.Services = list
		f.LoadBalancer = true
		advice = append(advice, f)
	}
	slices.SortFunc(advice, finding.Compare)
	return advice
}

func listPorts(ports []int) string {
	var texts []string
	for _, port := range ports {
		texts = append(texts, fmt.Sprint(port))
	}
	return strings.Join(texts, " and ")
}
