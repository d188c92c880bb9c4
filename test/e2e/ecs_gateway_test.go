package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// The test combines the public ECS examples for an API gateway and a terminating gateway: external calls are
// distributed over two services, which call a third one outside of the mesh.
func TestEnvoyGateways_Tasks(t *testing.T) {
	tier.In(t, "release:tasks", "release:containers")
	t.Parallel()
	all := images()
	all["envoy"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/envoy": realenvoy.Path(t)}} // the same path as in Envoy's image
	all["demo"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/lictor": filepath.Join(binaries(), "lictor")}}
	all["ours"] = taskrun.Image{Files: map[string]string{
		"/usr/local/bin/consul-dataplane": filepath.Join(binaries(), "consul-ecs"), "/usr/local/bin/envoy": realenvoy.Path(t),
	}}
	all["consul-ecs-envoy"] = sidecarWithEnvoy(t)
	base := newECS(t, "", taskrun.Options{HealthInterval: time.Second, Images: all})
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	w := &dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[1].api(), ecsCluster: dataplaneCluster}
	controller := w.control(t)
	w.until(t, "the controller has made all that tasks need", func() error {
		node, _, err := w.api.Catalog().Node(dataplaneNode, (&api.QueryOptions{Partition: dataplanePartition}).WithContext(ctx))
		if err == nil && node == nil {
			err = errors.New("their node comes last")
		}
		return err
	})
	w.serveOutside(t, "api")
	tasks := []*taskrun.Task{
		w.gateway(t, "api-gateway"), w.gateway(t, "terminating-gateway"), w.gateway(t, "ingress-gateway"), w.run(t, "shop", "default", "ours"), w.run(t, "stock", "default", "ours"),
	}
	w.until(t, "all are healthy", func() error {
		return errors.Join(w.passing("api-gateway", "default", 1), w.passing("terminating-gateway", "default", 1), w.passing("ingress-gateway", "default", 1),
			w.healthy("shop", "default", 1), w.healthy("stock", "default", 1))
	})

	w.letOut(t, "api")
	allow := func(name string, sources ...string) {
		t.Helper()
		e := &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: name, Partition: dataplanePartition}
		for _, source := range sources {
			e.Sources = append(e.Sources, &api.SourceIntention{Name: source, Partition: dataplanePartition, Action: api.IntentionActionAllow})
		}
		w.write(t, e)
	}
	allow("api", "shop", "stock")
	for _, name := range []string{"shop", "stock"} {
		w.write(t, &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: name, Partition: dataplanePartition, Protocol: "http"})
		allow(name, "api-gateway", "ingress-gateway")
	}
	w.write(t, &api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "api-gateway", Partition: dataplanePartition, Listeners: []api.APIGatewayListener{
		{Name: "http", Port: 8443, Protocol: "http"},
	}})
	w.write(t, &api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "ingress-gateway", Partition: dataplanePartition, Listeners: []api.IngressListener{
		{Port: 80, Protocol: "http", Services: []api.IngressService{{Name: "stock", Hosts: []string{"*"}}}},
	}})
	route := func(name string, match api.HTTPPathMatchType, path string, services ...api.HTTPService) {
		t.Helper()
		w.write(t, &api.HTTPRouteConfigEntry{
			Kind: api.HTTPRoute, Name: name, Partition: dataplanePartition,
			Parents: []api.ResourceReference{{Kind: api.APIGateway, Name: "api-gateway", SectionName: "http", Partition: dataplanePartition}},
			Rules:   []api.HTTPRouteRule{{Matches: []api.HTTPMatch{{Path: api.HTTPPathMatch{Match: match, Value: path}}}, Services: services}},
		})
	}
	half := func(name string) api.HTTPService {
		return api.HTTPService{Name: name, Partition: dataplanePartition, Weight: 50}
	}
	route("client", api.HTTPPathMatchPrefix, "/api", half("shop"))
	route("servers", api.HTTPPathMatchExact, "/", half("shop"), half("stock"))

	for _, call := range []struct {
		gateway          *taskrun.Task
		port, path, want string
	}{
		{tasks[0], "8443", "/", "Hello from shop.\n"},
		{tasks[0], "8443", "/", "Hello from stock.\n"},
		{tasks[0], "8443", "/api", "api says: out there"},
		{tasks[2], "80", "/", "Hello from stock.\n"},
	} {
		w.until(t, call.path+" is answered: "+call.want, func() error {
			text, err := page(net.JoinHostPort(call.gateway.IPv4, call.port) + call.path)
			if err == nil && text != call.want {
				err = errors.New(text)
			}
			return err
		})
	}
	w.end(t, tasks...)
	controller.Stop("the test is over")
	stopped(t, controller, lifeTime)
}

// gateway runs a gateway task. Its name is the kind of gateway.
func (w *dataplaneWorld) gateway(t *testing.T, kind string) *taskrun.Task {
	t.Helper()
	type object = map[string]any
	named := []string{"<name>", kind, "<partition>", dataplanePartition, "<namespace>", "default", "<servers>", w.hosts(), "<dataplane>", "envoy"}
	var config object
	if err := json.Unmarshal([]byte(fill(readTestdata(t, "dataplane-config.json"), true, named...)), &config); err != nil {
		t.Fatal(err)
	}
	delete(config, "service")
	delete(config, "proxy")
	config["healthSyncContainers"] = []string{}
	config["gateway"] = object{"kind": kind, "name": kind, "partition": dataplanePartition, "namespace": "default", "lanAddress": object{"address": "", "port": 8443}}
	text, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	d := parseTask(t, []byte(fill(readTestdata(t, "dataplane.json"), true, append(named, "<config>", string(text))...)))
	if kind == "ingress-gateway" { // in one container
		d.Containers = []taskdef.Container{{
			Name: "gateway", Image: "consul-ecs-envoy", User: "0", Secrets: d.Containers[1].Secrets, Command: []string{"sidecar"},
		}}
		servers, _ := json.Marshal(object{"consulServers": config["consulServers"]})
		for name, value := range map[string]string{
			"CONFIG_JSON": string(servers), "GATEWAY": kind, "SERVICE": kind, "PARTITION": dataplanePartition, "PROXY": "envoy",
		} {
			d.Containers[0].Environment = append(d.Containers[0].Environment, taskdef.NameValue{Name: "CONSUL_ECS_" + name, Value: value})
		}
		return w.task(t, d, "gateway")
	}
	d.Containers = d.Containers[1:] // removes the application
	d.Containers[1].Essential = nil
	return w.task(t, d, dataplaneContainers[1:]...)
}

// serveOutside registers a service outside of the mesh.
func (w *dataplaneWorld) serveOutside(t *testing.T, name string) {
	t.Helper()
	host := w.servers[0].addr()
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(out, "out there") })}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	if _, err := w.api.Catalog().Register(&api.CatalogRegistration{
		Node: "outside", Address: host, NodeMeta: map[string]string{"external-node": "true"}, Partition: dataplanePartition,
		Service: &api.AgentService{ID: name, Service: name, Port: l.Addr().(*net.TCPAddr).Port, Partition: dataplanePartition},
	}, nil); err != nil {
		t.Fatal(err)
	}
}

// letOut adds a service to the terminating gateways. The gateways' role needs a policy for the service, which the
// controller cannot create.
func (w *dataplaneWorld) letOut(t *testing.T, name string) {
	t.Helper()
	query, write := (&api.QueryOptions{Partition: dataplanePartition}).WithContext(w.ctx), (&api.WriteOptions{Partition: dataplanePartition}).WithContext(w.ctx)
	policy, _, err := w.api.ACL().PolicyCreate(&api.ACLPolicy{Name: "out", Partition: dataplanePartition, Rules: fmt.Sprintf("service %q { policy = \"write\" }", name)}, write)
	if err != nil {
		t.Fatal(err)
	}
	role, _, err := w.api.ACL().RoleReadByName("consul-ecs-terminating-gateway-role", query)
	if err != nil || role == nil {
		t.Fatal(role, err)
	}
	role.Policies = append(role.Policies, &api.ACLLink{ID: policy.ID})
	if _, _, err := w.api.ACL().RoleUpdate(role, write); err != nil {
		t.Fatal(err)
	}
	w.write(t, &api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "terminating-gateway", Partition: dataplanePartition, Services: []api.LinkedService{{Name: name}}})
}
