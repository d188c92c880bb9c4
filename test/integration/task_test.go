//go:build ci || release

package integration

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/tier"
)

func decodeBody(res *http.Response, out any) error {
	defer res.Body.Close()
	return json.NewDecoder(res.Body).Decode(out)
}

// registerWebTask registers a service like a task without an agent.
func registerWebTask(m *meshAgent, as *api.Client) {
	m.Helper()
	common := api.CatalogRegistration{
		Node: taskNode, NodeMeta: map[string]string{"synthetic-node": "true"}, Address: "10.0.0.7", SkipNodeUpdate: true, Partition: "default",
	}
	check := func(service, container string) *api.HealthCheck {
		return &api.HealthCheck{
			CheckID: service + "-" + container, Name: "consul ecs synced", Type: "consul-ecs-health-check", Status: api.HealthCritical,
			ServiceID: service, Output: "Task created", Notes: "consul-ecs created and updates this check", Namespace: "default",
		}
	}
	meta := map[string]string{"task-id": "1", "task-arn": taskNode + "/1", "source": "consul-ecs"}
	web, proxy := common, common
	web.Service = &api.AgentService{
		ID: "web-1", Service: "web", Address: "10.0.0.7", Port: 8080, Meta: meta, Namespace: "default", Partition: "default",
		Locality: &api.Locality{Region: "eu-west-1", Zone: "eu-west-1a"}, Weights: api.AgentWeights{},
	}
	web.Checks = api.HealthChecks{check("web-1", "app"), check("web-1", "consul-dataplane")}
	proxy.Service = webSidecar()
	proxy.Service.Meta = meta
	proxy.Checks = api.HealthChecks{check("web-1-sidecar-proxy", "consul-dataplane")}
	for _, r := range []*api.CatalogRegistration{&web, &proxy} {
		_, err := as.Catalog().Register(r, nil)
		m.must(err)
	}
}

func TestTask_WithoutAnAgent(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	_, err := m.client.Catalog().Register(&api.CatalogRegistration{Node: taskNode, Address: "127.0.0.1", NodeMeta: map[string]string{"synthetic-node": "true"}}, nil)
	m.must(err)
	as := func(token string) *api.Client {
		client, err := api.NewClient(&api.Config{Address: m.address, Token: token, Namespace: "default", Partition: "default"})
		m.must(err)
		return client
	}
	begins, goesOn := m.token(), m.token()
	registerWebTask(m, as(begins.SecretID))
	_, err = m.client.ACL().TokenDelete(begins.AccessorID, nil) // the first process of the task logs out at its end
	m.must(err)

	own := as(goesOn.SecretID)
	var checks api.HealthChecks
	for _, name := range []string{"web", "web-sidecar-proxy"} {
		id := strings.Replace(name, "web", "web-1", 1)
		found, _, err := own.Health().Checks(name, &api.QueryOptions{Filter: "ServiceID == `" + id + "`"})
		m.must(err)
		checks = append(checks, found...)
	}
	if len(checks) != 3 {
		t.Fatalf("%d checks after the token has ended that registered them", len(checks))
	}
	sent := []api.HealthCheck{}
	for _, c := range checks {
		c.Status, c.Output = api.HealthPassing, "ECS health status is HEALTHY"
		sent = append(sent, *c)
	}
	_, err = own.Catalog().Register(&api.CatalogRegistration{Node: taskNode, SkipNodeUpdate: true, Checks: checks}, nil)
	m.must(err)
	instances, _, err := own.Health().Connect("web", "", true, nil)
	m.must(err)
	if len(instances) != 1 || instances[0].Service.Weights.Passing != 1 || instances[0].Service.Address != "10.0.0.7" || instances[0].Node.Node != taskNode {
		t.Fatalf("instances %+v", instances)
	}
	for _, want := range sent {
		again, _, err := own.Health().Checks(want.ServiceName, &api.QueryOptions{Filter: "CheckID == `" + want.CheckID + "` and ServiceID == `" + want.ServiceID + "`"})
		m.must(err)
		if len(again) != 1 {
			t.Fatalf("%s: %d checks", want.CheckID, len(again))
		}
		got := *again[0]
		got.CreateIndex, got.ModifyIndex = want.CreateIndex, want.ModifyIndex
		if got.Type != want.Type || got.Notes != want.Notes || got.Name != want.Name || got.Output != want.Output || !slices.Equal(got.ServiceTags, want.ServiceTags) {
			t.Errorf("a check comes back as %+v, not %+v", got, want)
		}
	}
	for _, node := range []string{taskNode, url.PathEscape(taskNode), url.QueryEscape(taskNode)} {
		req, err := http.NewRequest(http.MethodGet, "http://"+m.address+"/v1/catalog/node-services/"+node+"?merge-central-config&ns=default&filter="+url.QueryEscape(`ID == "web-1-sidecar-proxy"`), nil)
		m.must(err)
		req.Header.Set("X-Consul-Token", goesOn.SecretID)
		res, err := http.DefaultClient.Do(req)
		m.must(err)
		var found api.CatalogNodeServiceList
		m.must(decodeBody(res, &found))
		if len(found.Services) != 1 || found.Services[0].Proxy == nil || found.Services[0].Proxy.DestinationServiceID != "web-1" {
			t.Errorf("%s: %+v", node, found)
		}
	}
	for _, id := range []string{"web-1", "web-1-sidecar-proxy"} {
		_, err = own.Catalog().Deregister(&api.CatalogDeregistration{Node: taskNode, ServiceID: id, Namespace: "default", Partition: "default"}, nil)
		m.must(err)
	}
	left, _, err := m.client.Catalog().NodeServiceList(taskNode, nil)
	m.must(err)
	if len(left.Services) != 0 {
		t.Errorf("left are %+v", left.Services)
	}
}
