package doctor

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/awsapi"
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
		if id := tasks[i].task.networkInterface(); id != "" {
			ids = append(ids, id)
		}
	}
	n := network{groups: map[string]securityGroup{}}
	ec2, err := awsapi.New(ctx, config, "ec2", os.Getenv("AWS_ENDPOINT_URL_EC2"))
	if err == nil {
		err = n.read(ctx, ec2, "network-interface-id", unique(ids))
	}
	why := "EC2 did not return them"
	if err != nil {
		why, _ = explain(err)
	}
	for i := range tasks {
		t := &tasks[i]
		id := t.task.networkInterface()
		own := n.find(func(i networkInterface) bool { return i.ID == id })
		if own == nil || slices.ContainsFunc(own.Groups, func(id string) bool { return n.groups[id].ID == "" }) {
			lines.Skip(t.Service, "cannot read its security groups: "+why,
				"use AWS credentials with ec2:DescribeNetworkInterfaces and ec2:DescribeSecurityGroups", portLines(t.Proxy)...)
			continue
		}
		for _, what := range n.openings(own, t.applicationPorts()) {
			lines.Fail(review.ApplicationPorts, t.Service, what+", past its intentions",
				`remove that rule, or let the application listen on 127.0.0.1 with listen = "loopback" and outside = "closed"`)
		}
		for _, what := range n.openings(own, t.MetricsPorts) {
			lines.Fail(review.MetricsPorts, t.Service, what, "remove that rule, or bind the metrics to 127.0.0.1 for a collector in the task")
		}
	}
}

// applicationPorts returns the ports at which a connection from the network can reach the application.
func (t *reviewedTask) applicationPorts() []int {
	if len(t.Ports) == 0 || t.config == nil {
		return t.Ports
	}
	ports := slices.Concat(t.Ports, []int{t.config.Service.Port}, t.config.Application.Ports) // the sidecar relays these
	return slices.DeleteFunc(ports, func(port int) bool {
		return port == 0 || t.config.Transparent() && !slices.Contains(t.config.TransparentProxy.ExcludeInboundPorts, port)
	})
}

// openings describes the ingress rules of a network interface for any of ports.
func (n *network) openings(own *networkInterface, ports []int) (all []string) {
	for _, group := range own.Groups {
		for _, rule := range n.groups[group].Ingress {
			sources := strings.Join(slices.Concat(rule.Groups, rule.Ranges, rule.IPv6Ranges, rule.PrefixLists), ", ")
			for _, port := range ports {
				if rule.covers(port) {
					all = append(all, fmt.Sprintf("security group %s opens port %d to %s", group, port, sources))
				}
			}
		}
	}
	return all
}
