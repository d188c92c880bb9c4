package proxysetup

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/sdk/iptables"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/registration"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

func newSetup(t *testing.T, env *taskenv.Env) *Setup {
	t.Helper()
	token := tasktoken.ForService(env)
	catalog, err := registration.NewCatalog(env, token, registration.HealthSyncTexts{})
	if err != nil {
		t.Fatal(err)
	}
	return New(env, token, catalog.Proxy())
}

func TestMeshInit_ServersForDataplane(t *testing.T) {
	for _, tc := range []struct{ name, servers, pem, want string }{
		{"CA in a variable", `"defaults":{"tlsServerName":"server.dc1.consul"}`, "the CA",
			`"tls":{"caCertsPath":"DIR/consul-grpc-ca-cert.pem","disabled":false,"serverName":"server.dc1.consul",` +
				`"tlsServerName":"server.dc1.consul"}`},
		{"CA in a file", `"grpc":{"caCertFile":"/ca.pem"}`, "", `"tls":{"caCertsPath":"/ca.pem","disabled":false,"tlsServerName":""}`},
	} {
		w := tasktest.New(t)
		m := newSetup(t, w.TaskEnv(`{"bootstrapDir":"`+w.Dir+`","consulServers":{"hosts":"s",`+tc.servers+`},"transparentProxy":{}}`))
		m.Config.GRPCCA = tc.pem
		if err := m.writeDataplane(t.Context()); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(w.Dir, taskenv.DataplaneFile))
		if err != nil || !strings.Contains(string(text), strings.Replace(tc.want, "DIR", w.Dir, 1)) {
			t.Errorf("%s: %s, %v", tc.name, text, err)
		}
	}
}

func TestSetup_EnvoyWorkersByTaskSize(t *testing.T) {
	for _, tc := range []struct {
		metadata string
		want     int
	}{
		{metadata: `{"Limits":{"CPU":0.25,"Memory":512}}`, want: 1},
		{metadata: `{"Limits":{"CPU":1,"Memory":2048}}`, want: 1},
		{metadata: `{"Limits":{"CPU":1.5,"Memory":0}}`, want: 2},
		{metadata: `{"Limits":{"CPU":0,"Memory":512}}`, want: 2},
		{metadata: `{"Containers":[{"Limits":{"CPU":0.5}}]}`, want: 2},
	} {
		w := tasktest.New(t)
		s := newSetup(t, w.TaskEnv(w.DataplaneConfig("")))
		var sidecar dataplane.Embedded
		if err := json.Unmarshal([]byte(tc.metadata), s.Task); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.ConfigureEmbedded(t.Context(), &sidecar), s.writeDataplane(t.Context())); err != nil {
			t.Fatal(err)
		}
		if got := sidecar.Config.Envoy.Concurrency; got != tc.want {
			t.Errorf("%s: a sidecar's Envoy has %d workers, want %d", tc.metadata, got, tc.want)
		}

		fromFile := dataplane.Defaults()
		text, err := os.ReadFile(filepath.Join(w.Dir, taskenv.DataplaneFile))
		if err := errors.Join(err, json.Unmarshal(text, fromFile)); err != nil {
			t.Fatal(err)
		}
		if got := fromFile.Envoy.Concurrency; got != tc.want {
			t.Errorf("%s: a dataplane's Envoy has %d workers, want %d", tc.metadata, got, tc.want)
		}
	}
}

func TestMeshInit_TransparentProxy(t *testing.T) {
	const most = `{"consulDNS":{"enabled":true},"excludeInboundPorts":[9000],"excludeOutboundPorts":[443],` +
		`"excludeOutboundCIDRs":["10.1.2.3/8"," 10.0.0.0/8"],"excludeUIDs":["7"]}`
	least := iptables.Config{
		ProxyUserID: "5995", ProxyInboundPort: 20000, ProxyOutboundPort: 15002, ExcludeInboundPorts: []string{"9102"},
		ExcludeUIDs: []string{"5996"}, ExcludeOutboundCIDRs: linkLocal,
	}
	full := least
	full.ExcludeInboundPorts, full.ExcludeOutboundPorts = []string{"9000", "9102"}, []string{"443"}
	full.ExcludeOutboundCIDRs, full.ExcludeUIDs, full.ConsulDNSIP, full.ConsulDNSPort =
		append(slices.Clone(linkLocal), "10.0.0.0/8"), []string{"5996", "7"}, "127.0.0.1", 8600
	for _, tc := range []struct {
		said, dns string
		want      *iptables.Config
	}{
		{`{"enabled":false}`, "", nil},
		{`{}`, "", &least},
		{most, `"dnsServer":{"bindAddress":"127.0.0.1","bindPort":8600,"resolvConf":"/`, &full},
	} {
		w := tasktest.New(t)
		w.Answer = func(r *http.Request, _ string) (int, any) {
			if !r.URL.Query().Has("merge-central-config") {
				t.Errorf("asked %s", r.URL)
			}
			return 200, json.RawMessage(`{"Services":[{"Kind":"connect-proxy","Service":"p","Port":20000,"Proxy":{"DestinationServiceName":"s",
				"TransparentProxy":{"OutboundListenerPort":15002},"Config":{"envoy_prometheus_bind_addr":"0.0.0.0:9102"}}}]}`)
		}
		var got *iptables.Config
		resolver := filepath.Join(w.Dir, "resolv.conf")
		if err := os.WriteFile(resolver, []byte("nameserver 10.0.0.2\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		config := strings.Replace(w.DataplaneConfig(""), `{"enabled":false}`, tc.said, 1)
		m := newSetup(t, w.TaskEnv(config))
		m.host = host{apply: func(rules iptables.Config) error { got = &rules; return nil }, resolver: resolver}
		err := errors.Join(m.PrepareFiles(), m.WriteFiles(t.Context()))
		if err == nil && m.rules != nil {
			err = m.redirect(m.rules) // as after a restart
		}
		if err != nil || !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: %v, redirected by %+v, want %+v", tc.said, err, got, tc.want)
		}
		if text, err := os.ReadFile(filepath.Join(w.Dir, taskenv.DataplaneFile)); err != nil ||
			!strings.Contains(string(text), tc.dns) || strings.Contains(string(text), "dnsServer") != (tc.dns != "") {
			t.Errorf("%s: the dataplane hears %s, %v", tc.said, text, err)
		}
		want := "nameserver 10.0.0.2\n"
		if tc.said == most {
			want = "nameserver 127.0.0.1\n" + want
		}
		if text, err := os.ReadFile(resolver); err != nil || string(text) != want {
			t.Errorf("%s: the resolver asks %q, %v", tc.said, text, err)
		}
		if mode := m.proxy.Service.Proxy.Mode; (mode == api.ProxyModeTransparent) != (tc.want != nil) {
			t.Errorf("%s: the proxy has the mode %q", tc.said, mode)
		}
	}
}

func TestMeshInit_TransparentProxyOnFargate(t *testing.T) {
	w := tasktest.New(t)
	off := w.DataplaneConfig("")
	on := strings.Replace(off, `"enabled":false`, ``, 1) // default of the published client
	gateway := strings.Replace(off, `,"transparentProxy":{"enabled":false}`, `,"gateway":{"kind":"api-gateway"}`, 1)
	for _, tc := range []struct {
		config, launch string
		refused        bool
	}{{off, "FARGATE", false}, {on, "FARGATE", true}, {on, "EC2", false}, {gateway, "FARGATE", false},
		{`{"bootstrapDir":"/consul"}`, "FARGATE", false}} {
		err := (&Setup{Env: &taskenv.Env{Config: w.Config(tc.config), Task: &taskmeta.Task{LaunchType: tc.launch}}}).canRedirect()
		if (err != nil) != tc.refused || tc.refused && !strings.Contains(err.Error(), "NET_ADMIN, which Fargate does not grant") {
			t.Errorf("%s on %s: %v", tc.config, tc.launch, err)
		}
	}
}
