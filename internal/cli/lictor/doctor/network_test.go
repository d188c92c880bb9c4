package doctor

import (
	"encoding/json"
	"net/url"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// ec2 sends a request of the operator to the local AWS, and returns the ID of a created group.
func (s *testSite) ec2(action string, form url.Values) string {
	s.t.Helper()
	client, err := awsapi.New(s.t.Context(), aws.Config{
		Region: ecsRegion, Credentials: credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	}, "ec2", s.aws.URL())
	var out struct {
		ID string `xml:"groupId"`
	}
	if err == nil {
		err = client.EC2(s.t.Context(), action, form, &out)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return out.ID
}

// group creates a security group with rules for TCP ports, open to the default group.
func (s *testSite) group(name string, ports ...int) string {
	s.t.Helper()
	id := s.ec2("CreateSecurityGroup", url.Values{"GroupName": {name}, "GroupDescription": {name}})
	for _, port := range ports {
		s.cure("aws ec2 authorize-security-group-ingress --group-id " + id + " --protocol tcp --port " + strconv.Itoa(port) + " --source-group sg-0defa0170000000001")
	}
	return id
}

// cure executes an aws command for a new rule in a security group.
func (s *testSite) cure(command string) {
	s.t.Helper()
	words := strings.Fields(command)
	flags := map[string]string{}
	for i := 3; i+1 < len(words); i += 2 {
		flags[words[i]] = words[i+1]
	}
	action := map[string]string{"authorize-security-group-ingress": "AuthorizeSecurityGroupIngress", "authorize-security-group-egress": "AuthorizeSecurityGroupEgress"}[words[2]]
	s.ec2(action, url.Values{
		"GroupId": {flags["--group-id"]}, "IpPermissions.1.IpProtocol": {flags["--protocol"]}, "IpPermissions.1.FromPort": {flags["--port"]},
		"IpPermissions.1.ToPort": {flags["--port"]}, "IpPermissions.1.Groups.1.GroupId": {flags["--source-group"]},
	})
}

// TestDoctor_SecurityGroups closes ports, and opens them with the commands of the findings.
func TestDoctor_SecurityGroups(t *testing.T) {
	tier.In(t, "ci:long")
	server := localserver.Start(t)
	setUpACLs(t, server)
	serverTask := func(s *testSite, group string) {
		s.t.Helper()
		task, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Cluster: ecsCluster, Family: "consul-server", Region: ecsRegion, IPv4: "127.0.0.1"})
		if err != nil {
			s.t.Fatal(err)
		}
		s.aws.SetSecurityGroups(task.ID, group)
	}
	for _, tc := range []struct {
		name string
		edit func(string) string
		then func(*testSite)
		what []string // errors, in this order
	}{
		{name: "all open", then: func(s *testSite) { serverTask(s, s.group("servers", server.HTTPS, server.GRPC)) }},
		{name: "servers elsewhere"},
		{name: "the servers' gRPC port", then: func(s *testSite) { serverTask(s, s.group("servers", server.HTTPS)) },
			what: []string{"web:1 cannot connect to the servers' gRPC port at 127.0.0.1:" + strconv.Itoa(server.GRPC)}},
		{name: "both ports of the servers", then: func(s *testSite) { serverTask(s, s.group("servers")) },
			what: []string{"cannot connect to the servers' HTTPS port", "cannot connect to the servers' gRPC port"}},
		{name: "a name that resolves only in the VPC", edit: func(definition string) string {
			return strings.ReplaceAll(definition, `\"hosts\":\"127.0.0.1\"`, `\"hosts\":\"no..name\"`) // invalid, so that no query is sent
		}, then: func(s *testSite) {
			s.run("lictor", `{"family": "lictor", "containerDefinitions": [{"name": "consul", "image": "consul:1", "memory": 512,
				"environment": [{"name": "LICTOR_CONTROL_PLANE", "value": "{\"DNSName\": \"no..name\"}"}]}]}`)
			s.aws.SetSecurityGroups(s.tasks["lictor"].ID, s.group("servers", server.HTTPS))
		}, what: []string{"web:1 cannot connect to the servers' gRPC port at 10.0.0.13:"}},
		{name: "the way out", then: func(s *testSite) {
			serverTask(s, s.group("servers", server.HTTPS, server.GRPC))
			id := s.group("tasks")
			s.ec2("RevokeSecurityGroupEgress", url.Values{"GroupId": {id}, "IpPermissions.1.IpProtocol": {"-1"}, "IpPermissions.1.IpRanges.1.CidrIp": {"0.0.0.0/0"}})
			s.aws.SetSecurityGroups(s.tasks["web"].ID, id)
		}, what: []string{"has no egress rule", "has no ingress rule", "has no egress rule", "has no ingress rule"}},
		{name: "the proxy of an upstream", then: func(s *testSite) {
			s.aws.SetSecurityGroups(s.tasks["api"].ID, s.group("api", 9090))
			node := strings.Split(s.tasks["api"].ARN, ":task/")[0] + ":cluster/" + ecsCluster
			if _, err := server.Client(s.t).Catalog().Register(&api.CatalogRegistration{Node: node, Address: "127.0.0.1", Service: &api.AgentService{
				Kind: api.ServiceKindConnectProxy, ID: "api-proxy", Service: "api-sidecar-proxy", Address: "10.0.0.11", Port: 20000, Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "api"},
			}}, nil); err != nil {
				s.t.Fatal(err)
			}
		}, what: []string{"web:1 cannot connect to the proxy of api at 10.0.0.11:20000"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSite(t, server, &misconfiguration{edit: tc.edit, then: tc.then})
			errorsOf := func() (all []result) {
				list, printed := s.runDoctor()
				for _, f := range list {
					if f.Check == "network" && f.Severity == finding.Error {
						all = append(all, f)
					}
				}
				if got := problems(list)[0]; len(all) > 0 && !reflect.DeepEqual(got, all[0]) {
					t.Errorf("the first problem is %+v in %s", got, printed)
				}
				return all
			}
			found := errorsOf()
			for i, f := range found {
				if i >= len(tc.what) || !strings.Contains(f.What, tc.what[i]) {
					t.Errorf("%+v", f)
				}
				s.cure(f.Remedy)
			}
			if len(found) != len(tc.what) {
				t.Errorf("%d errors, not %d", len(found), len(tc.what))
			}
			if left := errorsOf(); len(left) > 0 {
				t.Errorf("after the cure: %+v", left)
			}
		})
	}
}

// web has an upstream for api, api calls web by name, and job is no task of this cluster.
func TestDoctor_SecurityGroupExplainsCalls(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{})
	closed := s.group("closed")
	for name, address := range map[string]string{"api": "10.0.0.11", "web": "10.0.0.12"} {
		s.aws.SetSecurityGroups(s.tasks[name].ID, closed)
		proxy := &api.AgentService{Kind: api.ServiceKindConnectProxy, Service: name + "-proxy", Address: address, Port: 20000}
		proxy.Proxy = &api.AgentServiceConnectProxyConfig{DestinationServiceName: name}
		registration := &api.CatalogRegistration{Node: "n", Address: "127.0.0.1", Service: proxy}
		if _, err := server.Client(t).Catalog().Register(registration, nil); err != nil {
			t.Fatal(err)
		}
	}
	var found []finding.Finding
	for from, to := range map[string]string{"web": "api", "api": "web", "job": "api"} {
		subject := finding.OfService(configentry.Service{Name: to, Scope: tenancy.Default})
		f := finding.New(finding.ProxyUnreachable, subject, finding.Values{"source": from, "service": to})
		f.Source = configentry.Service{Name: from, Scope: tenancy.Default}
		found = append(found, f)
	}
	for _, name := range []string{"web", "job"} { // the open connections of other callers outlast the rule
		subject := finding.OfService(configentry.Service{Name: name, Scope: tenancy.Default})
		values := finding.Values{"service": name, "count": 2, "all": 2, "tasks": "1 task"}
		found = append(found, finding.New(finding.CallerStarved, subject, values))
	}
	s.replaceResponses(map[string]any{
		"/v1/connect/problems":   finding.CallProblems(found),
		"/v1/operator/attention": []attentionapi.Concern{{Kind: attentionapi.Calls, Count: len(found), Items: found}},
	})

	var out strings.Builder
	command.Run(t.Context(), &command.Env{Out: &out, Err: &out, Getenv: os.Getenv}, Command(), nil)
	for text, want := range map[string]int{
		"error    network:": 1, "error    calls:": 2, "calls: job cannot reach api": 1, "web cannot reach api": 1, "api cannot reach web": 1,
		"tasks of job are short of CPU": 1, "tasks of web are short of CPU": 0,
	} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("the doctor prints %q %d times, want %d:\n%s", text, got, want, &out)
		}
	}
}

func TestDoctor_SecurityGroupsDenied(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	m := misconfiguration{args: []string{}, account: func(f *awslocal.Fixture) {
		p := &f.Accounts[0].Users[0].Permissions[0]
		p.Action = append([]string{}, p.Action...)
		for i, action := range p.Action {
			if strings.HasPrefix(action, "ec2:") {
				p.Action[i] = "ec2:DescribeSubnets"
			}
		}
	}}
	list, _ := newSite(t, server, &m).runDoctor()
	text, err := json.Marshal(list)
	if err != nil || strings.Count(string(text), "ec2:DescribeNetworkInterfaces and ec2:DescribeSecurityGroups") != 1 {
		t.Errorf("%v: %s", err, text)
	}
	if p := problems(list)[0]; p.Check != "autopilot" {
		t.Errorf("%+v", p)
	}
}
