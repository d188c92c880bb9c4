package doctor

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/localserver"
)

// reports returns whether a check has a finding of a severity whose text contains what.
func reports(list []result, check string, severity finding.Severity, what string) bool {
	return slices.ContainsFunc(list, func(r result) bool {
		return r.Check == check && r.Severity == severity && strings.Contains(r.What, what)
	})
}

func (s *testSite) write(path, body string) (created struct{ SecretID string }) {
	s.t.Helper()
	var response json.RawMessage
	if _, err := s.server.Client(s.t).Raw().Write(path, json.RawMessage(body), &response, nil); err != nil {
		s.t.Fatal(err)
	}
	_ = json.Unmarshal(response, &created) // some routes return true
	return created
}

// startWeb starts another task of the ECS service web, which is not in the catalog.
func (s *testSite) startWeb(ago time.Duration) awslocal.Task {
	s.t.Helper()
	s.age.Store(int64(ago))
	task, err := s.aws.StartTask(awslocal.TaskSpec{
		Role: "outsider", Cluster: ecsCluster, Family: "web", Group: "service:web", Region: ecsRegion, Tags: meshTags,
		Containers: []string{"web", "consul-dataplane"},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return task
}

func TestDoctor_EntriesInAllNamespaces(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{})
	if list, printed := s.runDoctor(); !reports(list, "config entries", finding.OK, "") {
		t.Errorf("without a mistake the doctor prints %s, want ok for config entries", printed)
	}
	s.write("/v1/namespace", `{"Name":"shop"}`)
	for _, entry := range []string{
		`"Kind":"service-defaults","Name":"api","Protocol":"http","Expose":{"Checks":true}`,
		`"Kind":"service-intentions","Name":"api",` +
			`"Sources":[{"Name":"web","Permissions":[{"Action":"deny","HTTP":{"PathPrefix":"/admin/*"}}]}]`,
		`"Kind":"service-resolver","Name":"far","Redirect":{"Service":"far","Peer":"east"}`,
		`"Kind":"service-intentions","Name":"db","Mode":"audit"`,
	} {
		s.write("/v1/config", `{"Namespace":"shop",`+entry+"}")
	}
	list, printed := s.runDoctor()
	for _, want := range []string{"service-defaults/api: Expose.Checks has no effect", "/admin/*", "no peering east", "is in audit mode"} {
		if !reports(list, "config entries", finding.Warning, want) || reports(list, "config entries", finding.OK, "") {
			t.Errorf("the doctor prints %s, want a warning with %q, and no ok for config entries", printed, want)
		}
	}
}

// replaceResponses puts a proxy before the server that responds to some paths itself.
func (s *testSite) replaceResponses(byPath map[string]any) {
	target, err := url.Parse(s.server.URL())
	if err != nil {
		s.t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	if proxy.Transport, err = trusting(s.server.Files.CA); err != nil {
		s.t.Fatal(err)
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if response, found := byPath[r.URL.Path]; found {
			_ = json.NewEncoder(w).Encode(response)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	s.t.Cleanup(front.Close)
	s.t.Setenv("CONSUL_HTTP_ADDR", front.URL)
}

func trusting(caFile string) (http.RoundTripper, error) {
	config, err := api.SetupTLSConfig(&api.TLSConfig{CAFile: caFile})
	return &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, err
}

func TestDoctor_HiddenPartIsNotOK(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{args: []string{}})
	s.write("/v1/config", `{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"web","Port":80,"Service":"web"}]}`)
	s.write("/v1/config", `{"Kind":"service-intentions","Name":"web","Sources":[{"Name":"api","Action":"allow"}]}`)
	rules := `acl = "read" operator = "read" peering = "read" node_prefix "" { policy = "read" } service "web" { policy = "read" }`
	s.write("/v1/acl/policy", fmt.Sprintf(`{"Name":"only-web","Rules":%q}`, rules))
	limited := s.write("/v1/acl/token", `{"Policies":[{"Name":"only-web"}]}`).SecretID
	for _, c := range []struct {
		variable, value string
		checks          []string
	}{
		{"CONSUL_HTTP_TOKEN", limited, []string{"config entries", "attention", "tokens"}},
		{"CONSUL_HTTP_TOKEN", "", []string{"config entries", "attention", "tokens", "names", "issuers", "autopilot"}},
		{"AWS_ACCESS_KEY_ID", "", []string{"ECS", "services", "secrets", "network", "settings"}},
	} {
		s.setOperator()
		t.Setenv(c.variable, c.value)
		list, printed := s.runDoctor()
		text := clitest.Environment{Root: Command()}.Run(t).Out
		_, summary, _ := strings.Cut(text, "Incomplete checks")
		for _, check := range c.checks {
			if reports(list, check, finding.OK, "") || !reports(list, check, finding.Skipped, "") {
				t.Errorf("with another %s the doctor prints %s, want %s only as skipped", c.variable, printed, check)
			}
			if !strings.Contains(summary, check) {
				t.Errorf("with another %s the doctor prints %s, want %s among the incomplete checks", c.variable, text, check)
			}
		}
	}
}

func TestDoctor_TasksFailAfterLongRuns(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	for _, c := range []struct{ code, reason, why, want string }{
		{"EssentialContainerExited", "Essential container in task exited", "OutOfMemoryError: Container killed due to memory usage",
			"memory"},
		{"EssentialContainerExited", "Essential container in task exited", "", "6 tasks of web:1 failed"},
		{"ServiceSchedulerInitiated", "Task failed container health checks", "", "unhealthy"},
	} {
		list, printed := newSite(t, server, &misconfiguration{then: func(s *testSite) {
			for ago := 55 * time.Minute; ago > 0; ago -= 10 * time.Minute {
				s.tasks["web"] = s.startWeb(ago + 20*time.Minute)
				s.age.Store(int64(ago))
				s.stop("web", c.code, c.reason, "web", c.why)
			}
		}}).runDoctor()
		if !reports(list, "ECS", finding.Error, c.want) || reports(list, "ECS", finding.OK, "web:1") {
			t.Errorf("after %q and %q the doctor prints %s, want an error with %q, and no ok for web:1", c.reason, c.why, printed, c.want)
		}
	}
}

func TestDoctor_SlowStart(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	for _, c := range []struct {
		age   time.Duration
		alone bool
		want  finding.Severity
	}{
		{30 * time.Second, false, finding.Skipped},
		{170 * time.Second, false, finding.Warning},
		{170 * time.Second, true, finding.Error},
		{40 * time.Minute, false, finding.Error},
	} {
		s := newSite(t, server, &misconfiguration{})
		former := s.tasks["web"]
		s.aws.StopTask(former.ID)
		s.startWeb(c.age)
		s.age.Store(0)
		if c.alone {
			node := strings.Split(former.ARN, ":task/")[0] + ":cluster/" + ecsCluster
			s.write("/v1/catalog/deregister", fmt.Sprintf(`{"Node":%q,"ServiceID":"web-%s"}`, node, former.ID))
		}
		list, printed := s.runDoctor()
		if !reports(list, "services", c.want, "of web") || c.want != finding.Error && problems(list)[0].Severity == finding.Error {
			t.Errorf("for %+v the doctor prints %s", c, printed)
		}
	}
}

func TestDoctor_GoodNeedsSuccessfulCalls(t *testing.T) {
	for name, tc := range map[string]struct {
		calls []facts.Call
		want  finding.Severity
	}{
		"no call":              {nil, finding.Skipped},
		"calls between others": {[]facts.Call{measuredCall("web", "store", 9, 0)}, finding.Skipped},
		"only failed calls":    {[]facts.Call{measuredCall("web", "api", 2, 2)}, finding.Skipped},
		"calls that it makes":  {[]facts.Call{measuredCall("api", "store", 9, 0)}, finding.OK},
	} {
		c := newTestTask(t, "api")
		c.answers["/v1/connect/map"] = map[string]any{"Calls": tc.calls}
		list, printed, err := c.runDoctor()
		if err != nil || !reports(list, "calls", tc.want, "from or to api") {
			t.Errorf("%s: the doctor returns %v and prints %s, want no error, and the calls as %s", name, err, printed, tc.want)
		}
		if text := c.printText(); strings.Contains(text, "Not measured: no successful call") != (tc.want == finding.Skipped) {
			t.Errorf("%s: the doctor prints %s", name, text)
		}
	}
}

// Behind a tunnel the tasks' address is not that of the servers, also while no task has reached them yet.
func TestDoctor_ThroughTunnel(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	other := httptest.NewUnstartedServer(nil)
	other.Config.ConnState = func(net.Conn, http.ConnState) { t.Error("the doctor has dialed the address of the tasks") }
	other.StartTLS()
	defer other.Close()
	for _, addr := range []string{"https://servers..internal", other.URL} { // the name is refused without a query
		s := newSite(t, server, &misconfiguration{define: []string{"-kind=sidecar", "-server-addr", addr}})
		t.Setenv(logins.ConnectedVariable, "own")
		list, printed := s.runDoctor()
		if len(withSeverity(list, finding.Error)) > 0 || !reports(list, "settings", finding.Skipped, "lictor connect") {
			t.Errorf("with %s the doctor prints %s, want no error, and the settings as skipped", addr, printed)
		}
	}
}

func TestDoctor_ReadsEachThingOnce(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{args: []string{}})
	s.write("/v1/config", `{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"web","Port":80,"Service":"web"}]}`)
	var seen sync.Map
	count := func(request string) string {
		if _, repeated := seen.LoadOrStore(request, true); repeated {
			t.Errorf("the doctor repeats %s", request)
		}
		return ""
	}
	s.intercept(func(action, body string) string { return count(action + body) })

	target, err := url.Parse(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	if proxy.Transport, err = trusting(server.Files.CA); err != nil {
		t.Fatal(err)
	}
	counting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			count(r.URL.String())
		}
		proxy.ServeHTTP(w, r)
	}))
	defer counting.Close()
	t.Setenv("CONSUL_HTTP_ADDR", counting.URL)
	if list, printed := s.runDoctor(); !reports(list, "services", finding.OK, "web may call api") {
		t.Errorf("the doctor prints %s, want it to have checked the tasks", printed)
	}
}

func TestDoctor_OneMistakeIsOneError(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{args: []string{}, account: func(f *awslocal.Fixture) {
		i := slices.IndexFunc(f.Accounts[0].Roles, func(r awslocal.Role) bool { return r.Name == "web" })
		f.Accounts[0].Roles[i].Tags = nil
	}})
	s.stop("web", "EssentialContainerExited", "Essential container in task exited", "consul-ecs-mesh-init", "")
	first, others := printedProblems(t)
	if !strings.HasPrefix(first, "error    role: role web has no tag") || !strings.Contains(first, "no task of web runs") {
		t.Errorf("the first error is\n%s\nwant the tag, with the stopped task as an effect", first)
	}
	if !strings.Contains(others, "\n1 error, ") {
		t.Errorf("after the first error comes\n%s\nwant no other one", others)
	}
}
