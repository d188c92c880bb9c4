package security

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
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
func reviewPorts(ctx context.Context, lines review.Lines, config aws.Config, tasks []reviewedTask) {
	var ids []string
	for i := range tasks {
		if id := tasks[i].task.NetworkInterface(); id != "" {
			ids = append(ids, id)
		}
	}
	var n inspect.Network
	ec2, err := awsapi.New(ctx, config, "ec2", "")
	if err == nil {
		err = n.Read(ctx, ec2, "network-interface-id", inspect.Unique(ids))
	}
	why := "EC2 did not return them"
	if err != nil {
		why = inspect.Describe(err)
	}
	for i := range tasks {
		t := &tasks[i]
		id := t.task.NetworkInterface()
		own := n.Find(func(i inspect.NetworkInterface) bool { return i.ID == id })
		if own == nil || !n.HasGroupsOf(own) {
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
