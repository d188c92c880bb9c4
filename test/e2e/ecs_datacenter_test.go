package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/relay"
)

// Names of services in the published ECS examples.
const (
	exampleGateway = "mesh-gateway"
	exampleClient  = "example-client-app"
	exampleServer  = "example-server-app"
)

// datacenter is a datacenter of a published ECS example, or one of its partitions: a server, and an ECS cluster with a controller
// and a mesh gateway behind a load balancer. Nothing of one datacenter can reach another, except through the load balancers.
type datacenter struct {
	*dataplaneWorld
	name       string
	partition  string // "" without partitions
	balancer   string // host name of the load balancer for the gateway
	hostsFile  string // /etc/hosts of all tasks
	controller *taskrun.Task
	gateway    *taskrun.Task
}

// startDatacenter starts a server and a controller in a network of their own.
func startDatacenter(t *testing.T, ctx context.Context, name, partition string) *datacenter {
	t.Helper()
	dc := &datacenter{name: name, partition: partition, balancer: name + ".elb.example.com", hostsFile: filepath.Join(t.TempDir(), "hosts")}
	ours, envoy := filepath.Join(binaries(), "consul-ecs"), realenvoy.Path(t)
	all := images()
	for image, files := range map[string]map[string]string{
		"built-in": {"/usr/local/bin/consul-dataplane": ours},
		"envoy":    {"/usr/local/bin/envoy": envoy}, // the same path as in Envoy's image
		"demo":     {"/usr/local/bin/lictor": filepath.Join(binaries(), "lictor")},
	} {
		files["/etc/hosts"] = dc.hostsFile
		all[image] = taskrun.Image{Files: files}
	}
	base := newDatacenter(t, name, 1, "peering { enabled = true }\n", taskrun.Options{HealthInterval: time.Second, Images: all})
	dc.dataplaneWorld = &dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[0].api(), ecsCluster: dataplaneCluster}
	dc.runController(t)
	return dc
}

// addPartition starts the ECS cluster of another partition.
func (dc *datacenter) addPartition(t *testing.T, name string) *datacenter {
	t.Helper()
	w := *dc.dataplaneWorld
	w.ecsCluster = name
	added := &datacenter{dataplaneWorld: &w, name: dc.name, partition: name, balancer: name + "." + dc.balancer, hostsFile: dc.hostsFile}
	added.runController(t)
	return added
}

func (dc *datacenter) runController(t *testing.T) {
	t.Helper()
	settings := `{"iamRolePath":"/consul-ecs/"}`
	if dc.partition != "" {
		settings = fmt.Sprintf(`{"iamRolePath":"/consul-ecs/","partition":%q,"partitionsEnabled":true}`, dc.partition)
	}
	dc.controller = dc.controlWith(t, dc.name, settings)
	dc.until(t, "the controller has made all that tasks need", func() error {
		node, _, err := dc.api.Catalog().Node(clusterARN+dc.ecsCluster, dc.query())
		if err == nil && node == nil {
			err = errors.New("their node comes last")
		}
		return err
	})
}

func (dc *datacenter) query() *api.QueryOptions {
	return (&api.QueryOptions{Partition: dc.partition}).WithContext(dc.ctx)
}

// reach starts load balancers of other gateways, at addresses of this datacenter's network.
func (dc *datacenter) reach(t *testing.T, others ...*datacenter) {
	t.Helper()
	hosts, addrs := "127.0.0.1 localhost\n", dc.network.(taskNetwork).Addrs()
	for i, other := range others {
		host := addrs[len(addrs)-1-i]
		r, err := relay.Start(net.JoinHostPort(host, "8443"), func() string { return net.JoinHostPort(other.gateway.IPv4, "8443") })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(r.Close)
		hosts += host + " " + other.balancer + "\n"
	}
	if err := os.WriteFile(dc.hostsFile, []byte(hosts), 0o644); err != nil {
		t.Fatal(err)
	}
}

// config returns the configuration that the published modules make for a task.
func (dc *datacenter) config(t *testing.T, name string) map[string]any {
	t.Helper()
	var config map[string]any
	named := []string{"<name>", name, "<servers>", dc.hosts(), "<partition>", dc.partition, "<namespace>", dc.namespace()}
	if err := json.Unmarshal([]byte(fill(readTestdata(t, "dataplane-config.json"), true, named...)), &config); err != nil {
		t.Fatal(err)
	}
	config["consulServers"].(map[string]any)["defaults"].(map[string]any)["tlsServerName"] = "server." + dc.name + ".consul"
	return config
}

// namespace returns the namespace of all tasks, "" without partitions.
func (dc *datacenter) namespace() string {
	if dc.partition == "" {
		return ""
	}
	return "default"
}

// definition returns the definition of a task with a configuration.
func (dc *datacenter) definition(t *testing.T, name, dataplane string, config map[string]any) *taskdef.Definition {
	t.Helper()
	text, err := json.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	named := []string{"<name>", name, "<dataplane>", dataplane, "<config>", string(text), "<partition>", dc.partition, "<namespace>", dc.namespace()}
	d := parseTask(t, []byte(fill(readTestdata(t, "dataplane.json"), true, named...)))
	d.Tags = slices.DeleteFunc(d.Tags, func(tag taskdef.KeyValue) bool { return tag.Value == "" })
	return d
}

func (dc *datacenter) runGateway(t *testing.T) *taskrun.Task {
	t.Helper()
	type object = map[string]any
	config := dc.config(t, exampleGateway)
	delete(config, "service")
	delete(config, "proxy")
	config["healthSyncContainers"] = []string{}
	config["gateway"] = object{
		"kind": "mesh-gateway", "name": exampleGateway, "tags": []string{}, "meta": object{}, "namespace": dc.namespace(), "partition": dc.partition,
		"lanAddress": object{"address": "", "port": 8443}, "wanAddress": object{"address": dc.balancer, "port": 8443},
	}
	d := dc.definition(t, exampleGateway, "envoy", config)
	d.Containers = d.Containers[1:] // removes the application
	d.Containers[1].Essential = nil
	return dc.task(t, d, dataplaneContainers[1:]...)
}

// application returns the definition of a service's task with an upstream, which may be nil.
func (dc *datacenter) application(t *testing.T, name, dataplane string, upstream map[string]any) *taskdef.Definition {
	t.Helper()
	config := dc.config(t, name)
	if dc.partition == "" {
		service := config["service"].(map[string]any)
		delete(service, "partition")
		delete(service, "namespace")
	}
	upstreams := []any{}
	if upstream != nil {
		upstreams = append(upstreams, upstream)
	}
	config["proxy"].(map[string]any)["upstreams"] = upstreams
	return dc.definition(t, name, dataplane, config)
}

// server returns the definition of the server's task, which answers with its host name.
func (dc *datacenter) server(t *testing.T) *taskdef.Definition {
	t.Helper()
	d := dc.application(t, exampleServer, "envoy", nil)
	d.Containers[0].Command = []string{"sh", "-c", `exec lictor demo-service -name "$(uname -n)" 127.0.0.1:9090`}
	return d
}

// gatewayPasses reads the state of the gateway as the check scripts of the examples do: without a token where there are no
// partitions.
func (dc *datacenter) gatewayPasses() error {
	path, token := "/v1/health/checks/"+exampleGateway, ""
	if dc.partition != "" {
		path, token = path+"?partition="+dc.partition, dc.management
	}
	status, text, err := dc.servers[0].ask(dc.ctx, http.MethodGet, path, token, "")
	var checks []struct{ Status string }
	if err == nil {
		err = json.Unmarshal([]byte(text), &checks)
	}
	if err == nil && (len(checks) == 0 || checks[0].Status != api.HealthPassing) {
		err = fmt.Errorf("%d: %s", status, text)
	}
	return err
}

// healthyInstances returns an error unless a service has a number of healthy instances.
func (dc *datacenter) healthyInstances(service string, number int) error {
	list, _, err := dc.api.Health().Service(service, "", true, dc.query())
	if err == nil && len(list) != number {
		err = fmt.Errorf("%s has %d healthy instances", service, len(list))
	}
	return err
}

// explain returns what consul connect explain prints about a call.
func (dc *datacenter) explain(source, destination string) string {
	out, _ := dc.servers[0].command([]string{"CONSUL_HTTP_TOKEN=" + dc.management}, "connect", "explain", "-partition="+cmp.Or(dc.partition, "default"), source, destination)
	return out
}

// end stops tasks and the controller, and checks that no data remains in the cluster.
func (dc *datacenter) end(t *testing.T, tasks ...*taskrun.Task) {
	t.Helper()
	dc.stop(t, tasks...)
	dc.nothingIsLeft(t, dc.partition, dc.namespace())
	dc.controller.Stop("the test is over")
	stopped(t, dc.controller, lifeTime)
}

// answeredBy returns the name that a server gives itself in a response to the client, or an error if it was no response of one.
func answeredBy(status int, text string, err error) (string, error) {
	if err != nil {
		return "", err
	}
	name, ok := strings.CutPrefix(strings.TrimSuffix(text, ".\n"), "api says: Hello from ")
	if status != http.StatusOK || !ok {
		return "", fmt.Errorf("%d: %s", status, cmp.Or(text, "no text"))
	}
	return name, nil
}
