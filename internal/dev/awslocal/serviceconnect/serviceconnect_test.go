package serviceconnect

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestCheck_Invalid(t *testing.T) {
	state := func(name, protocol, configuration string) awslocal.ConnectService {
		d, err := taskdef.Parse([]byte(definition(name, protocol)))
		if err != nil {
			t.Fatal(err)
		}
		service := awslocal.ConnectService{ARN: serviceARN(name), Definition: d, Revision: name}
		if err := json.Unmarshal([]byte(configuration), &service.Configuration); err != nil {
			t.Fatal(err)
		}
		return service
	}
	s := &ServiceConnect{
		options: Options{Envoy: "no-such-envoy"}, isolated: true, discovery: newDiscovery(),
		services: map[string]*service{}, revisions: map[string]*revision{},
	}
	s.Update(state("api", "", enabled(offer("api", ""))))
	s.Update(state("web", "http", enabled(offer("web", ""))))

	for want, configuration := range map[string]string{
		"namespace of Service Connect is missing": `{"enabled": true}`,
		"portName(other) does not refer":          enabled(`{"portName": "other"}`),
		"discoveryName(api) is already used":      enabled(offer("api", "")),
		"discoveryName(Api) must":                 enabled(offer("Api", "")),
		"api:80 is already used":                  enabled(`{"portName": "main", "clientAliases": [{"dnsName": "api", "port": 80}]}`),
		"main.shop needs a port":                  enabled(`{"portName": "main", "clientAliases": [{}]}`),
		"at most 1":                               enabled(`{"portName": "main", "clientAliases": [{"port": 1}, {"port": 2}]}`),
		"8080 is used by more than one":           enabled(offer("a", "") + "," + offer("b", "")),
		"ingressPortOverride(8080)":               enabled(offer("a", `, "ingressPortOverride": 8080`)),
		"perRequestTimeoutSeconds cannot":         enabled(offer("a", `, "timeout": {"perRequestTimeoutSeconds": 1}`)),
		`unknown field "tsl"`:                     enabled(offer("a", `, "tsl": {}`)),
		"web cannot be changed":                   enabled(offer("web", "")),
	} {
		if _, err := s.Check(state("web", "", configuration)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Check(%s) = %v, want %q", configuration, err, want)
		}
	}

	// What ECS accepts is no error, also if this machine cannot provide it.
	withTLS := state("secure", "", enabled(offer("secure", `, "tls": {}`)))
	if missing, err := s.Check(withTLS); err != nil || !strings.Contains(missing, "no-such-envoy") {
		t.Errorf("Check() without Envoy = %q, %v, want the missing program and no error", missing, err)
	}
	if r, err := newRevision(withTLS); err != nil || strings.Join(r.unsupported, ",") != "tls of main" {
		t.Errorf("newRevision() = %+v, %v, want tls as unsupported", r, err)
	}
}

func TestEnvoy_Paths(t *testing.T) {
	tier.In(t, "release:local-aws", "release:containers")
	a := newAccount(t)
	rpc := a.create("rpc", "grpc", 1, offer("rpc", `, "timeout": {"perRequestTimeoutSeconds": 3}`))[0]
	db := a.create("db", "", 1, offer("db", `, "ingressPortOverride": 9000`))[0]
	web := a.create("web", "", 1, "")[0]

	const names = "127.255.0.1 db\n2600:f0f0:0:0:0:0:0:1 db\n127.255.0.2 rpc\n2600:f0f0:0:0:0:0:0:2 rpc\n"
	testkit.Eventually(t, "the names in the container", func() bool { return strings.HasSuffix(web.Log("app"), names) })
	a.expect(web, "http://rpc", "200 "+rpc.IPv4+" HTTP/2.0 from 127.0.0.1")
	a.expect(web, "http://db", "200 "+db.IPv4+" HTTP/1.1 from 127.0.0.1")
	a.expect(web, "http://db:81", "failed")
	a.expect(web, "http://rpc/hang", "504")

	// The applications listen on 127.0.0.1, so only a proxy reaches them.
	a.expect(web, "http://"+rpc.IPv4+":8080", "from 127.0.0.1")
	a.expect(web, "http://"+db.IPv4+":9000", "from 127.0.0.1")
	a.expect(web, "http://"+db.IPv4+":8080", "connection refused")
	a.expect(rpc, "http://"+web.IPv4+":8080", "connection refused")
	a.expect(rpc, "http://"+rpc.IPv4+":8080", "connection refused")

	err := a.request("UpdateService", `{"service": "web", "serviceConnectConfiguration": %s}`, enabled(offer("db", "")))
	if err == nil || !strings.Contains(err.Error(), "InvalidParameterException") {
		t.Errorf("UpdateService with the name of another service = %v, want InvalidParameterException", err)
	}
}

func TestEnvoy_NamesOfDeployment(t *testing.T) {
	tier.In(t, "release:local-aws")
	a := newAccount(t)
	a.create("web", "", 0, "")
	a.create("api", "http", 1, offer("api", ""))
	a.expect(a.update("web", `"desiredCount": 1`)[0], "http://api", "unknown host")
	web := a.update("web", `"forceNewDeployment": true`)[0]
	a.expect(web, "http://api", "200")
	if containers := a.server.Containers(web.ID); len(containers) != 2 || !strings.HasPrefix(containers[1].Name, "ecs-service-connect-") {
		t.Errorf("web has the containers %+v, want the proxy among them", containers)
	}

	api := a.update("api", `"serviceConnectConfiguration": {"enabled": false}`)[0]
	a.expect(web, "http://api", "503 no healthy upstream")
	a.expect(web, "http://"+api.IPv4+":8080", "connection refused")
	a.expect(api, "http://api", "unknown host")
}

func TestEnvoy_FailingTask(t *testing.T) {
	tier.In(t, "release:local-aws")
	a := newAccount(t)
	api := a.create("api", "http", 2, offer("api", ""))
	web := a.create("web", "", 2, "")
	failures := 0
	for range 20 {
		a.expect(web[0], "http://api?"+api[0].IPv4+"=503", "200 "+api[1].IPv4)
		if strings.HasPrefix(get(web[1], "http://api?"+api[0].IPv4+"=500"), "500") {
			failures++
		}
	}
	if failures < 5 || failures == 10 { // another thread ejects the task, so that it can get some more calls
		t.Errorf("%d of 20 calls get the status 500 of one task, want its ejection after 5", failures)
	}

	a.server.SetCapacityAvailable(false)
	for _, task := range api {
		a.must(a.server.SetHealth(task.ID, "app", awslocal.Unhealthy))
	}
	testkit.Eventually(t, "the removal of unhealthy tasks", func() bool { return get(web[0], "http://api") == "503 no healthy upstream" })
}

func TestEnvoy_RollingDeployment(t *testing.T) {
	tier.In(t, "release:local-aws")
	for name, protocol := range map[string]string{"HTTP": "http", "TCP": ""} {
		t.Run(name, func(t *testing.T) {
			a := newAccount(t)
			a.create("api", protocol, 1, offer("api", ""))
			web := a.create("web", "", 1, "")[0]

			ctx, stop := context.WithCancel(t.Context())
			var caller sync.WaitGroup
			defer caller.Wait()
			defer stop()
			caller.Go(func() {
				for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
					a.expect(web, "http://api", "200 ")
				}
			})
			api := a.update("api", `"forceNewDeployment": true`)[0]
			a.expect(web, "http://api", "200 "+api.IPv4)
		})
	}
}

func TestEnvoy_Canary(t *testing.T) {
	tier.In(t, "release:local-aws")
	a := newAccount(t)
	old := a.create("api", "http", 1, offer("api", ""))[0]
	a.server.SetDeploymentBehavior("", ecsdeploy.Behavior{Minute: time.Millisecond})
	a.server.HoldDeployments(serviceARN("api"), ecsdeploy.ProductionShift)
	a.must(a.request("UpdateService", `{"service": "api", "forceNewDeployment": true,
		"deploymentConfiguration": {"strategy": "CANARY", "canaryConfiguration": {"canaryPercent": 10}}}`))
	testkit.Eventually(t, "the canary", func() bool { return a.server.ServiceState(serviceARN("api")).History.Last().Weight() == 10 })

	web := a.create("web", "", 1, "")[0]
	calls := 0
	for range 100 {
		if strings.HasPrefix(get(web, "http://api"), "200 "+old.IPv4+" ") {
			calls++
		}
	}
	if calls < 89 || calls > 91 {
		t.Errorf("the old revision gets %d of 100 calls, want 90", calls)
	}
}
