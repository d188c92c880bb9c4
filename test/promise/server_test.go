//go:build linux && (ci || release)

package promise

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/sni_cluster/v3" // package xds only names this type
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	_ "github.com/lictor/lictor/internal/mesh/xds" // registers the types of Envoy's extensions
	"github.com/lictor/lictor/test/support/xdsreader"
)

// serverDefaults runs testdata/server.txt, and returns what the server has filled in and what it sends to proxies.
func serverDefaults(t *testing.T, b build) object {
	s := startServer(t, b)
	observed := object{}
	for _, line := range codeLines(readFile(t, "testdata/server.txt")) {
		verb, rest, _ := strings.Cut(line.(string), " ")
		target, body, _ := strings.Cut(rest, " ")
		switch verb {
		case http.MethodPut:
			s.request(t, verb, target, body)
		case http.MethodGet:
			observed[target] = s.request(t, verb, target, "")
		case "ENVOY":
			observed["xds/"+target] = s.envoyConfig(t, target)
			observed["bootstrap/"+target] = s.envoyBootstrap(t, b, target)
		default:
			t.Fatalf("server.txt has the unknown verb %s", verb)
		}
	}
	return without(normalize(observed).(object), "CreateIndex", "ModifyIndex", "Hash", "LastTransitionTime", "Message")
}

// without removes fields from a normalized value, at any depth.
func without(fields object, names ...string) object {
	maps.DeleteFunc(fields, func(name string, _ any) bool { return slices.Contains(names, name) })
	for _, field := range fields {
		if child, ok := field.(object); ok {
			without(child, names...)
		}
	}
	return fields
}

type server struct{ httpPort, grpcPort string }

func startServer(t *testing.T, b build) server {
	ports, err := freeport.Take(4)
	must(t, err)
	config := fmt.Sprintf(`
		ports { http = %d, grpc = %d, server = %d, serf_lan = %d, serf_wan = -1, dns = -1, grpc_tls = -1 }
		connect { ca_config { cluster_id = "11111111-2222-3333-4444-555555555555" } }`, ports[0], ports[1], ports[2], ports[3])
	agent := &agentproc.Process{Cmd: b.command(t, "consul agent -dev -node=server -hcl", config)}
	must(t, agent.Start())
	t.Cleanup(agent.Kill)
	must(t, agent.Await(agentproc.Ready, 1))
	return server{httpPort: strconv.Itoa(ports[0]), grpcPort: strconv.Itoa(ports[1])}
}

func (s server) request(t *testing.T, method, path, body string) string {
	request, err := http.NewRequestWithContext(t.Context(), method, "http://127.0.0.1:"+s.httpPort+"/v1/"+path, strings.NewReader(body))
	must(t, err)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s %s = %s, %s, %v, want 200", method, path, body, response.Status, text, err)
	}
	return string(text)
}

func (s server) envoyBootstrap(t *testing.T, b build, proxy string) string {
	bootstrap := output(t, b.command(t, "consul connect envoy -bootstrap -node-name=tasks", "-proxy-id", proxy,
		"-http-addr=127.0.0.1:"+s.httpPort, "-grpc-addr=127.0.0.1:"+s.grpcPort))
	return strings.ReplaceAll(bootstrap, `"port_value": `+s.grpcPort, `"port_value": "gRPC"`)
}

func (s server) envoyConfig(t *testing.T, proxy string) object {
	conn, err := grpc.NewClient("127.0.0.1:"+s.grpcPort, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	reader, err := xdsreader.Open(ctx, conn, xdsreader.Proxy{ID: proxy, Node: "tasks", Envoy: [3]uint32{1, 40, 2}})
	must(t, err)
	state, err := reader.Wait(ctx, xdsreader.State.Complete)
	if err != nil {
		t.Fatalf("the configuration of %s: %v", proxy, err)
	}
	return object{
		"clusters":  resourcesJSON(t, state.Clusters),
		"endpoints": resourcesJSON(t, state.Endpoints),
		"listeners": resourcesJSON(t, state.Listeners),
		"routes":    resourcesJSON(t, state.Routes),
	}
}

// resourcesJSON includes unset fields, so that a value in place of Envoy's own default shows as a change.
func resourcesJSON[M proto.Message](t *testing.T, resources map[string]M) object {
	encoded := object{}
	for name, resource := range resources {
		text, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(resource)
		must(t, err)
		encoded[name] = string(text)
	}
	return encoded
}
