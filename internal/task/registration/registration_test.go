package registration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

const fullConfig = `{"bootstrapDir":"/consul","service":{"name":"shop","port":9090,"tags":["a"],"meta":{"team":"x","source":"mine"},
"enableTagOverride":true,"weights":{"passing":3,"warning":2},"namespace":"ns1","partition":"p1",
"checks":[{"checkId":"c1","name":"alive","http":"http://localhost:9090/","header":{"A":["b"]},"method":"GET","interval":"5s",
"timeout":"1s","udp":"127.0.0.1:1","successBeforePassing":2}]},
"proxy":{"publicListenerPort":21000,"config":{"protocol":"http"},"localServiceAddress":"127.0.0.2","meshGateway":{"mode":"local"},
"expose":{"checks":true,"paths":[{"listenerPort":1,"path":"/m","localPathPort":2,"protocol":"http2"}]},
"upstreams":[{"destinationName":"stock","localBindPort":1234,"destinationType":"service","destinationNamespace":"n",
"destinationPartition":"p","datacenter":"dc2","localBindAddress":"127.0.0.3","config":{"connect_timeout_ms":1},
"meshGateway":{"mode":"remote"}}]}}`

func TestRegistrations(t *testing.T) {
	tests := []struct{ name, config string }{
		{"least", `{"bootstrapDir":"/consul"}`},
		{"health_sync", `{"bootstrapDir":"/consul","service":{"port":80},"healthSyncContainers":["app","web"]}`},
		{"full", fullConfig},
		{"gateway", `{"bootstrapDir":"/consul","gateway":{"kind":"mesh-gateway"}}`},
		{"gateway_addresses", `{"bootstrapDir":"/consul","gateway":{"kind":"mesh-gateway","name":"gw",` +
			`"lanAddress":{"address":"10.1.1.1","port":1},"wanAddress":{"address":"1.2.3.4"},"meta":{"a":"b"},"tags":["t"],` +
			`"proxy":{"config":{"x":1}}}}`},
	}
	task := &taskmeta.Task{Cluster: "prod", TaskARN: tasktest.TaskARN, Family: "Shop", Containers: []taskmeta.Container{
		{Name: "app", Networks: []taskmeta.Network{{IPv4Addresses: []string{"10.0.3.17"}}}},
	}}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			r, err := newRegistration(w.Config(tc.config), task)
			if err != nil {
				t.Fatal(err)
			}
			got, err := json.MarshalIndent(map[string]any{"service": r.service, "proxy": r.proxy}, "", "  ")
			if err != nil {
				t.Fatal(err)
			}
			tasktest.Golden(t, "registration_"+tc.name+".json", goldenText(got))
		})
	}
}

func TestMeshInit_ProxyAddress(t *testing.T) {
	w := tasktest.New(t)
	for _, tc := range []struct {
		name, config string
		network      taskmeta.Network
		want         any
	}{
		{"IPv4", `{}`, taskmeta.Network{IPv4Addresses: []string{"10.0.3.17"}}, nil},
		{"both", `{}`, taskmeta.Network{IPv4Addresses: []string{"10.0.3.17"}, IPv6Addresses: []string{"2001:db8::17"}}, "::"},
		{"IPv6 alone", `{}`, taskmeta.Network{IPv6Addresses: []string{"2001:db8::17"}}, "::"},
		{"IPv6 only, with a configured address", `{"bind_address":"2001:db8::17"}`,
			taskmeta.Network{IPv6Addresses: []string{"2001:db8::17"}}, "2001:db8::17"},
	} {
		task := &taskmeta.Task{TaskARN: tasktest.TaskARN, Family: "shop",
			Containers: []taskmeta.Container{{Networks: []taskmeta.Network{tc.network}}}}
		r, err := newRegistration(w.Config(`{"bootstrapDir":"/c","proxy":{"config":`+tc.config+`}}`), task)
		if err != nil || r.proxy.Proxy.Config["bind_address"] != tc.want {
			t.Errorf("%s: %v, %v", tc.name, r.proxy.Proxy.Config, err)
		}
	}
}

func TestMeshInit_InvalidCheckDuration(t *testing.T) {
	w := tasktest.New(t)
	c := w.Config(`{"bootstrapDir":"/c","service":{"port":1,"checks":[{"ttl":"soon"}]}}`)
	_, err := newRegistration(c, &taskmeta.Task{TaskARN: tasktest.TaskARN})
	if err == nil || !strings.Contains(err.Error(), "invalid config: service.checks: ttl: ") {
		t.Errorf("got %v", err)
	}
}

func TestRegistration_Locality(t *testing.T) {
	w := tasktest.New(t)
	for _, test := range []struct {
		env, arn string
		want     *api.Locality
	}{
		{"eu-west-1", tasktest.TaskARN, &api.Locality{Region: "eu-west-1", Zone: "eu-west-1a"}},
		{"", tasktest.TaskARN, &api.Locality{Region: "us-west-2", Zone: "eu-west-1a"}},
		{"", "task", nil},
	} {
		in := &taskenv.Env{Config: w.Config(`{"bootstrapDir":"/c","service":{"port":80}}`),
			Getenv: func(name string) string { return map[string]string{"AWS_REGION": test.env}[name] },
			Task:   &taskmeta.Task{TaskARN: test.arn, Family: "shop", AvailabilityZone: "eu-west-1a"}}
		r, err := forTask(in)
		if err != nil || !reflect.DeepEqual(r.service.Locality, test.want) || !reflect.DeepEqual(r.proxy.Locality, test.want) {
			t.Errorf("%+v: %v, %v, %v", test, r.service.Locality, r.proxy.Locality, err)
		}
	}
}

func TestRegistration_ClosedBesideServiceConnect(t *testing.T) {
	const closed = `{"bootstrapDir":"/c","consulServers":{"hosts":"127.0.0.1"},"service":{"port":80},"transparentProxy":{"enabled":false},
		"application":{"listen":"loopback","outside":"closed"}}`
	for _, test := range []struct {
		name, container, hosts string
		wantClosed             bool
	}{
		{name: "without it", container: "app", hosts: "127.77.0.2 api\n# 127.255.0.1 api\n", wantClosed: true},
		{name: "its container", container: "ecs-service-connect-oRK9o"},
		{name: "its names", container: "app", hosts: "127.0.0.1 localhost\n127.255.0.1\tapi\n"},
	} {
		hosts := filepath.Join(t.TempDir(), "hosts")
		if err := os.WriteFile(hosts, []byte(test.hosts), 0o600); err != nil {
			t.Fatal(err)
		}
		var log strings.Builder
		catalog, err := NewCatalog(&taskenv.Env{
			Config: tasktest.New(t).Config(closed), Log: slog.New(slog.NewTextHandler(&log, nil)),
			Getenv: func(name string) string { return map[string]string{ecsconfig.HostsVariable: hosts}[name] },
			Task:   &taskmeta.Task{TaskARN: tasktest.TaskARN, Cluster: "prod", Containers: []taskmeta.Container{{Name: test.container}}},
		}, nil, SidecarTexts{})
		if err != nil {
			t.Fatal(err)
		}

		catalog.warnOfServiceConnect()
		outside := catalog.Proxy().Service.Proxy.Config["outside"]
		if (outside == "closed") != test.wantClosed || (log.Len() == 0) != test.wantClosed {
			t.Errorf("%s: registered outside = %q and logged %q, want closed and silent = %t", test.name, outside, &log, test.wantClosed)
		}
	}
}

func TestMeta_FamilyRevisionAndZone(t *testing.T) {
	task := &taskmeta.Task{TaskARN: tasktest.TaskARN, Family: "Shop", Revision: "7", AvailabilityZoneID: "usw2-az3"}
	if m := meta(task, nil); m["task-family"] != "Shop" || m["task-revision"] != "7" || m["availability-zone-id"] != "usw2-az3" {
		t.Errorf("meta() = %v, want the family, the revision and the zone's ID", m)
	}
	own := map[string]string{"task-revision": "mine"}
	for i := len(own); i < 61; i++ { // the most that a task can have
		own[fmt.Sprint("key", i)] = "v"
	}
	if m := meta(task, own); len(m) != 64 || m["task-revision"] != "mine" {
		t.Errorf("meta() has %d pairs and the revision %q, want 64 and that of the configuration", len(m), m["task-revision"])
	}
}

func TestMeshInit_RegistrationWithoutAgent(t *testing.T) {
	const servers = `"bootstrapDir":"/consul","consulServers":{"hosts":"s"},"transparentProxy":{"enabled":false}`
	full := `{"consulServers":{"hosts":"s"},"transparentProxy":{"enabled":false},` + strings.TrimPrefix(fullConfig, "{")
	full = full[:strings.Index(full, `"checks":[{"checkId"`)] + `"tags":["b"]},` + full[strings.Index(full, `"proxy":{"publicListenerPort"`):]
	full = strings.Replace(full, `"tags":["a"],`, "", 1)
	task := &taskmeta.Task{Cluster: "prod", TaskARN: tasktest.TaskARN, Family: "Shop", AvailabilityZone: "us-west-2a",
		Containers: []taskmeta.Container{
			{Name: "app", Networks: []taskmeta.Network{{IPv4Addresses: []string{"10.0.3.17"}}}},
		}}
	for _, tc := range []struct{ name, config, region string }{
		{"least", `{` + servers + `}`, ""},
		{"full", full, "us-west-2"},
		{"health_sync", `{` + servers + `,"service":{"port":80},"healthSyncContainers":["app","web"]}`, ""},
		{"gateway", `{` + servers + `,"healthSyncContainers":[],"gateway":{"kind":"api-gateway","lanAddress":{"address":"",` +
			`"port":8443},"partition":"p","namespace":"default"}}`, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := &taskenv.Env{Config: tasktest.New(t).Config(tc.config), Task: task, Getenv: func(string) string { return tc.region }}
			entries, err := (&Catalog{texts: HealthSyncTexts{}, Env: in}).catalogEntries()
			if err != nil {
				t.Fatal(err)
			}
			got, err := json.MarshalIndent(entries, "", "  ")
			if err != nil {
				t.Fatal(err)
			}
			tasktest.Golden(t, "catalog_"+tc.name+".json", goldenText(got))
		})
	}
}

func TestMeshInit_PortCheck(t *testing.T) {
	for more, owner := range map[string]int{`,"healthSyncContainers":["app"]`: 0, ``: 1} { // the service, or else the proxy
		w := tasktest.New(t)
		env := w.TaskEnv(`{"bootstrapDir":"/c","service":{"port":8080}` + more + `}`)
		token := &tasktoken.IAM{Owner: tasktoken.Static("")}
		if err := NewAgent(env, token, token).Register(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, request := range w.RequestList() {
			if got := strings.Contains(request, `"TCP":"127.0.0.1:8080"`); got != (i == owner) {
				t.Errorf("%s: the port is checked in %s: %v", more, request, got)
			}
		}
	}
}

// goldenText returns registrations in a form that does not change with each release.
func goldenText(registrations []byte) []byte {
	return append(bytes.ReplaceAll(registrations, []byte(`"`+version.Lictor+`"`), []byte(`"VERSION"`)), '\n')
}
