package doctor

import (
	"net/url"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// A rule that is added by hand collides with the one that Terraform restores. CloudFormation restores none.
func TestDoctor_RuleOfManagedGroup(t *testing.T) {
	tier.In(t, "ci:long")
	server := localserver.Start(t)
	setUpACLs(t, server)
	for _, c := range []struct {
		name, tag string
		members   []string
		want      string
	}{
		{name: "Terraform", members: []string{"web", "api"}, want: "run terraform apply for the module control-plane"},
		{name: "CloudFormation", tag: "aws:cloudformation:stack-id", members: []string{"web", "api"}, want: "aws ec2 authorize-"},
		{name: "the caller lacks the group", members: []string{"api"}, want: "task_security_group, to web:1"},
		{name: "the called service lacks the group", members: []string{"web"}, want: "task_security_group, to api"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t, server, &misconfiguration{then: func(s *testSite) {
				form := url.Values{"GroupName": {"lictor-tasks"}, "GroupDescription": {"Tasks in the Lictor mesh"}}
				if c.tag != "" {
					form.Set("TagSpecification.1.Tag.1.Key", c.tag)
				}
				own, managed := s.group("own"), s.ec2("CreateSecurityGroup", form)
				s.aws.SetSecurityGroups(s.tasks["api"].ID, own)
				for _, name := range c.members {
					s.aws.SetSecurityGroups(s.tasks[name].ID, managed, own)
				}
				node := strings.Split(s.tasks["api"].ARN, ":task/")[0] + ":cluster/" + ecsCluster
				proxy := &api.AgentService{
					Kind: api.ServiceKindConnectProxy, ID: "api-proxy", Service: "api-sidecar-proxy", Address: "10.0.0.11", Port: 20000,
					Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "api"},
				}
				_, err := server.Client(s.t).Catalog().Register(&api.CatalogRegistration{Node: node, Address: "127.0.0.1", Service: proxy}, nil)
				if err != nil {
					s.t.Fatal(err)
				}
			}})
			list, printed := s.runDoctor()
			var remedies []string
			for _, f := range list {
				if f.Check == "network" && f.Severity == finding.Error {
					remedies = append(remedies, f.Remedy)
				}
			}
			if len(remedies) != 1 || !strings.Contains(remedies[0], c.want) {
				t.Fatalf("remedies = %q, want one with %q, in %s", remedies, c.want, printed)
			}
			if strings.Contains(remedies[0], "aws ec2") != (c.tag != "") {
				t.Errorf("remedy = %q, want a command only for CloudFormation", remedies[0])
			}
		})
	}
}
