package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func sidecarOf(service string, config map[string]any) *api.AgentService {
	return &api.AgentService{Proxy: &api.AgentServiceConnectProxyConfig{
		DestinationServiceName: service, LocalServicePort: 9090, Config: config,
	}}
}

func TestBypasses_WithoutAWS(t *testing.T) {
	table := []configentry.Name{{Name: "catalog", Port: 8080, Service: "Catalog"}, {Name: "ledger", Port: 7000, Service: "ledger"}}
	proxies := []*api.AgentService{
		sidecarOf("checkout", map[string]any{"name_ports": []int{7000, 8080}}), sidecarOf("catalog", nil),
		sidecarOf("ledger", map[string]any{"outside": "closed"}), sidecarOf("unnamed", nil),
	}
	got := resultsOf(func(r report) { bypasses(r, &facts.Facts{}, proxiesWithNames(table, proxies)) })
	const want = "these services accept connections that bypass intentions: catalog, checkout"
	if len(got) != 1 || got[0].Finding.What != want {
		t.Errorf("bypasses() = %v, want only %q", got, want)
	}
}

func TestBypasses_SecurityGroups(t *testing.T) {
	const warning = "bypass intentions: api"
	for _, tc := range []struct {
		name, peer, outside, container string
		want                           string // "" for no finding
	}{
		{name: "the VPC", peer: "10.0.0.0/16", want: warning},
		{name: "its own group", peer: "sg-api", want: warning},
		{name: "a load balancer", peer: "sg-public", want: "only to sg-public at port 9090"},
		{name: "closed", peer: "sg-api", outside: "closed"},
		{name: "closed beside Service Connect", peer: "sg-api", outside: "closed", container: "ecs-service-connect-a", want: warning},
	} {
		var n inspect.Network
		n.Add(inspect.NetworkInterface{ID: "eni-1", Addresses: []string{"10.0.0.1"}, Groups: []string{"sg-api"}})
		rule := inspect.GroupRule{Protocol: "tcp", From: 9090, To: 9090, Groups: []string{tc.peer}}
		n.SetGroup(inspect.SecurityGroup{ID: "sg-api", Ingress: []inspect.GroupRule{rule}})

		one := &facts.Deployment{Config: &ecsconfig.Config{}, Definition: inspect.Definition{Family: "api"}}
		one.Config.Application.Outside = tc.outside
		task := map[string]any{
			"Containers":  []map[string]any{{"Name": tc.container}},
			"Attachments": []map[string]any{{"Details": []map[string]any{{"Name": "networkInterfaceId", "Value": "eni-1"}}}},
		}
		if err := jsontype.Convert(task, &one.Task); err != nil {
			t.Fatal(err)
		}

		proxies := []*api.AgentService{sidecarOf("api", map[string]any{"outside": tc.outside})}
		f := &facts.Facts{ECS: facts.ECS{Deployments: []*facts.Deployment{one}}, Network: facts.Network{EC2: facts.Of(n, nil)}}
		got := resultsOf(func(r report) {
			bypasses(r, f, proxiesWithNames([]configentry.Name{{Name: "api", Service: "api"}}, proxies))
		})
		if !strings.Contains(fmt.Sprint(got), tc.want) || (len(got) == 0) != (tc.want == "") {
			t.Errorf("%s: the findings are %v, want %q", tc.name, got, tc.want)
		}
	}
}
