package ui_test

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/model/observed"
)

func TestInstance_ConsoleLinks(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	const node = "arn:aws:ecs:eu-west-1:1:cluster/old"
	for arn, want := range map[string]string{
		"arn:aws:ecs:eu-west-1:1:task/shop/ab":     "console.aws.amazon.com/ecs/v2/clusters/shop/tasks/ab/logs?region=eu-west-1",
		"arn:aws:ecs:eu-west-1:1:task/a-b":         "console.aws.amazon.com/ecs/v2/clusters/old/tasks/a-b/logs?region=eu-west-1",
		"arn:aws-cn:ecs:cn-north-1:1:task/shop/ab": "console.amazonaws.cn/ecs/v2/clusters/shop/tasks/ab/logs?region=cn-north-1",
		"arn:aws-iso:ecs:us-iso-east-1:1:task/a/b": "",
		"arn:aws:ecs:eu-west-1:1:task/../ab":       "",
		"":                                         "",
	} {
		s.Must("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":%q,"Address":"127.0.0.1",
			"Service":{"Service":"web","Meta":{"task-id":"ab","task-arn":%q}}}`, node, arn), nil)
		for _, address := range []string{"/ui/service?name=web", "/ui/instance?service=web&id=web&node=" + url.QueryEscape(node)} {
			page := s.get(address)
			if expectPage(t, page, 200, want); strings.Contains(page.Body.String(), ">Logs<") != (want != "") {
				t.Errorf("%s for %q: want the link %q", address, arn, want)
			}
		}
	}
}

func TestTokens_OfTasksApart(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"tasks","Type":"aws-iam","Config":{"Password":"x"}}`, nil)
	s.Must("PUT", "/v1/acl/binding-rule", `{"AuthMethod":"tasks","BindType":"service","BindName":"${entity_name}"}`, nil)
	s.Must("POST", "/v1/acl/login",
		`{"AuthMethod":"tasks","BearerToken":"web:x","Meta":{"consul.hashicorp.com/task-id":"`+taskID("web", 0)+`"}}`, nil)
	s.Must("PUT", "/v1/acl/token", `{"Description":"Ada"}`, nil)
	task := ">web · task " + taskID("web", 0)[:8] + "<"
	for query, want := range map[string][2]bool{"": {true, false}, "of=tasks": {false, true}, "find=" + taskID("web", 0): {false, true}} {
		page := s.get("/ui/tokens?" + query).Body.String()
		if got := [2]bool{strings.Contains(page, ">Ada<"), strings.Contains(page, task)}; got != want {
			t.Errorf("tokens?%s has the person and the task: %v, want %v", query, got, want)
		}
	}
}

func TestLists_Sorted(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	for _, name := range []string{"xe", "xB", "xa", "xD", "xc"} {
		s.Must("PUT", "/v1/acl/policy", `{"Name":"`+name+`"}`, nil)
		s.Must("PUT", "/v1/acl/role", `{"Name":"`+name+`"}`, nil)
		s.Must("PUT", "/v1/acl/token", `{"Description":"`+name+`"}`, nil)
	}
	for _, list := range []string{"policies", "roles", "tokens"} {
		got := regexp.MustCompile(`>x\w<`).FindAllString(s.get("/ui/"+list).Body.String(), -1)
		if strings.Join(got, "") != ">xa<>xB<>xc<>xD<>xe<" {
			t.Errorf("%s: %v, want them by name", list, got)
		}
	}
}

func TestIntentions_LastUse(t *testing.T) {
	s := newSite(t)
	s.registerService("api", "passing")
	s.logIn(routestest.Management)
	for _, pair := range []string{"web&destination=api", "*&destination=api", "job&destination=*", "web&destination=*"} {
		s.Must("PUT", "/v1/connect/intentions/exact?source="+pair, `{"Action":"allow"}`, nil)
	}
	s.observe("web", "api", observed.Allowed)
	s.observe("job", "db", observed.Allowed)
	s.now = s.API.Mesh.Intentions.Time()
	s.logIn(routestest.Management)
	expectText(t, s.get("/ui/intentions"),
		"web → api allow 9 hours ago", "* → api allow no call observed", "job → * allow 9 hours ago", "web → * allow no call observed")
	s.missing = func(path string) bool { return strings.HasSuffix(path, "/observed") }
	expectText(t, s.get("/ui/intentions"), "* → api allow unknown")
}

func TestMap_RemovedServices(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.addTask("api", 0, "1")
	s.Must("PUT", exactIntention, `{"Action":"allow"}`, nil)
	s.reportCalls("web", "api", 5, 0)
	const box = `data-name="web"`
	expectPage(t, s.get("/ui/map"), 200, box)
	s.now = s.now.Add(2 * time.Minute)
	page := s.get("/ui/map")
	if expectPage(t, page, 200, "Also show 1 service without instances"); strings.Contains(page.Body.String(), box) {
		t.Error("the map has a service without instances and calls")
	}
	expectPage(t, s.get("/ui/map?removed=yes"), 200, box)
	s.addTask("web", 0, "1")
	expectPage(t, s.get("/ui/map"), 200, `data-from="service:default/default/web"`)
}

func TestMap_NameOfPeople(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.addTask("api", 0, "1")
	s.Must("PUT", exactIntention, `{"Action":"allow"}`, nil)
	s.Must("PUT", "/v1/acl/role", `{"Name":"lictor-call-as_default_default_web"}`, nil)
	expectPage(t, s.get("/ui/map"), 200, `data-name="web" data-status="" data-health="people"`)
}

func TestChanges_RolloutIsOneLine(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.addTask("db", 0, "1")
	for n := range 3 {
		s.addTask("api", n, "1")
	}
	expectText(t, s.get("/ui/"), "api : 3 instances were registered", "Instance db-"+taskID("db", 0)[:8]+" was registered")
}

func TestDemo_BreakAndRepair(t *testing.T) {
	const page, key = "/ui/?partition=demo", "/v1/kv/lictor/dev/fault?partition=demo"
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/partition", `{"Name":"demo"}`, nil)
	expectPage(t, s.post(page, url.Values{"fault": {"hang"}}), 400, "Only the demo")
	s.Must("PUT", key, "none", nil)
	expectPage(t, s.post(page, url.Values{"fault": {"fire"}}), 400, "errors, hang, none")
	for _, step := range [][2]string{{"hang", "Repair api"}, {"deploy", "Watch the deployment"}, {"none", "Make api hang"}} {
		expectPage(t, s.post(page, url.Values{"fault": {step[0]}}), 303)
		expectPage(t, s.get(page), 200, step[1])
		if got := s.Call("GET", key+"&raw", "", routestest.AsManagement).Body.String(); got != step[0] {
			t.Errorf("the key is %q, want %q", got, step[0])
		}
	}
}
