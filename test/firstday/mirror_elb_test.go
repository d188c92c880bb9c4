//go:build linux && (ci || release)

package firstday

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/lictor/lictor/internal/dev/awslocal"
)

const elbService = "elasticloadbalancing"

// mirrorLoadBalancer repeats the creation of an Application Load Balancer for HTTP, in the only VPC of the local AWS.
func (g *gateway) mirrorLoadBalancer(ctx context.Context, c *call) error {
	switch c.form.Get("Action") {
	case "CreateLoadBalancer":
		for i, subnet := range awslocal.DefaultSubnets() {
			c.form.Set(fmt.Sprintf("SubnetMappings.member.%d.SubnetId", i+1), subnet)
		}
		response, err := g.localQuery(ctx, elbService, c.form, "Name", "Type", "SecurityGroups", "SubnetMappings")
		g.localIDs[field(c.response, "LoadBalancerArn")] = field(response, "LoadBalancerArn")
		g.balancers[c.form.Get("Name")] = field(response, "DNSName")
		return err
	case "CreateTargetGroup":
		c.form.Set("VpcId", awslocal.DefaultVPC)
		response, err := g.localQuery(ctx, elbService, c.form, "Name", "VpcId", "TargetType", "Protocol", "Port", "Health", "Matcher")
		g.localIDs[field(c.response, "TargetGroupArn")] = field(response, "TargetGroupArn")
		return err
	case "ModifyTargetGroupAttributes":
		return g.mirrorDeregistrationDelay(ctx, c.form)
	case "CreateListener":
		_, err := g.localQuery(ctx, elbService, c.form, "LoadBalancerArn", "Protocol", "Port", "DefaultActions")
		return err
	}
	return nil
}

func (g *gateway) mirrorDeregistrationDelay(ctx context.Context, form url.Values) error {
	const delay = "deregistration_delay.timeout_seconds"
	for parameter := range form {
		if member, isKey := strings.CutSuffix(parameter, ".Key"); isKey && form.Get(parameter) == delay {
			form.Set("Attributes.member.1.Key", delay)
			form.Set("Attributes.member.1.Value", form.Get(member+".Value"))
			_, err := g.localQuery(ctx, elbService, form, "TargetGroupArn", "Attributes.member.1.")
			return err
		}
	}
	return nil
}

// balancerHost returns the host at which a caller in the VPC reaches a load balancer.
func (g *gateway) balancerHost(name string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.balancers[name]
}
