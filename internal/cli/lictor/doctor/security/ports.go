package security

import (
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
)

// portLines returns the lines that depend on the security groups of a proxy.
func portLines(p review.Proxy) (ids []review.ID) {
	if len(p.Ports) > 0 {
		ids = append(ids, review.ApplicationPorts)
	}
	if len(p.MetricsPorts) > 0 {
		ids = append(ids, review.MetricsPorts)
	}
	return ids
}

// reviewPorts reports the ports without mutual TLS that a security group opens to any source.
func reviewPorts(lines review.Lines, ec2 facts.Read[inspect.Network], tasks []reviewedTask) {
	n, err := ec2.Get()
	why := "EC2 did not return them"
	if err != nil {
		why = inspect.Describe(err)
	}
	for i := range tasks {
		t := &tasks[i]
		own := n.Interface(t.task.NetworkInterface())
		if own == nil {
			lines.Report(finding.SecurityGroupsNotReviewed, t.Service, finding.Values{"error": why}, portLines(t.Proxy)...)
			continue
		}
		for _, what := range n.Openings(own, inspect.ApplicationPorts(t.task, t.Ports, t.config)) {
			lines.Report(finding.ApplicationPortOpen, t.Service, finding.Values{"opening": what}, review.ApplicationPorts)
		}
		for _, what := range n.Openings(own, t.MetricsPorts) {
			lines.Report(finding.MetricsPortOpen, t.Service, finding.Values{"opening": what}, review.MetricsPorts)
		}
	}
}
