package mesh

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

const explainWebAPI = "GET /v1/connect/explain?destination=api&source=web"

const explainedRequest = `{"Source":"web","Destination":"api","Protocol":"http","Arrives":false,"Reason":"Matched L7 intention: default/web => default/spare (Precedence: 9, Action: ALLOW with a JWT), without a token",` +
	`"Change":"the request has to have a JSON web token of okta","Routes":[{"Route":0,"Matches":false,"Why":"the path \"/a\" is not \"/b\"","To":"api"},{"Route":1,"Matches":true,"To":"api subset v2"}],` +
	`"Ends":[{"Share":90,"Targets":[{"ID":"v2.api.default.default.dc1","Service":"api","Subset":"v2","Filter":"Service.Meta.version == v2","Instances":[{"Address":"10.0.0.2","Port":21000,"Weight":1,"Healthy":false}],"Serves":false,"Allowed":true,"Reason":"Default behavior configured by ACLs"},` +
	`{"ID":"spare.default.default.dc1","Service":"spare","Instances":[{"Address":"10.0.0.3","Port":21000,"Weight":1,"Healthy":true}],"Hidden":true,"Serves":true,"Allowed":false,"Reason":"Matched L7 intention","Change":"the request has to have a JSON web token of okta"}]}],` +
	`"Order":[{"Calls":"90 % of the calls from us-west-2a","From":[{"Region":"us-west-2","Zone":"us-west-2a"}],"Share":90,"Steps":[{"Service":"api","Subset":"v2","Why":"it is the destination","Instances":[],"Serves":false},` +
	`{"Service":"spare","Why":"failover, in the caller's zone","Instances":[{"Address":"10.0.0.3","Port":21000,"Weight":1,"Healthy":true},{"Address":"10.0.0.4","Port":21000,"Weight":1,"Healthy":false}],"Serves":true}]}]}`

func TestConnectExplain(t *testing.T) {
	const asked = "GET /v1/connect/explain?destination=api&header=x-team%3A+core&jwt=&method=PUT&path=%2Fa&query=b%3D1&source=web"
	for _, c := range []struct{ golden, format string }{{"connect_explain", "pretty"}, {"connect_explain_json", "json"}} {
		got := clitest.NewAPI(t, clitest.Answers{asked: explainedRequest}).Run(t,
			"connect", "explain", "-format", c.format, "-method", "PUT", "-header", "x-team: core", "-query", "b=1", "-jwt", "web", "api", "/a")
		if got.Code != 1 || got.Err != "" {
			t.Errorf("exit code %d: %s", got.Code, got.Err)
		}
		clitest.Golden(t, c.golden, got.Out)
	}
	clitest.CheckOutput(t, clitest.Answers{explainWebAPI: explainedRequest}, "connect", "explain", "web", "api")
	unregistered := strings.Replace(explainedRequest, `"Arrives":false`, `"Arrives":false,"Unregistered":["api"],"SameName":["team-1/api","demo/default/api"]`, 1)
	got := clitest.NewAPI(t, clitest.Answers{explainWebAPI: unregistered}).Run(t, "connect", "explain", "web", "api")
	clitest.Contains(t, "stdout", got.Out, "no service is registered as api; did you mean team-1/api or demo/default/api?\n")
	arrives := strings.Replace(explainedRequest, `"Arrives":false`, `"Arrives":true`, 1)
	for _, c := range []struct {
		command, answer, err string
		code                 int
	}{
		{"connect explain web api", arrives, "", 0},
		{"connect explain web api", strings.Replace(explainedRequest, `"Arrives":false`, `"Arrives":false,"Unknown":true`, 1), "", 2},
		{"connect explain web api", "403 Permission denied", "Error explaining the request: Unexpected response code: 403 (Permission denied)\n", 2},
		{"connect explain web", arrives, "Error: command requires two or three arguments: SRC DST [PATH]\n", 2},
		{"connect explain -format x web api", arrives, "Unknown format: x\nUse pretty or json.\n", 2},
	} {
		got := clitest.NewAPI(t, clitest.Answers{explainWebAPI: c.answer}).Run(t, strings.Fields(c.command)...)
		if got.Code != c.code || got.Err != c.err {
			t.Errorf("%s: exit code %d, %q", c.command, got.Code, got.Err)
		}
	}
}

func TestConnectExplain_ServicesFile(t *testing.T) {
	for owner, want := range map[string]bool{"shop": false, "shop+services.yaml": true} {
		table := `{"Meta":{"lictor-owner":"` + owner + `"}}`
		answers := clitest.Answers{explainWebAPI: explainedRequest, "GET /v1/config/proxy-defaults/global": table}
		got := clitest.NewAPI(t, answers).Run(t, "connect", "explain", "web", "api")
		if strings.Contains(got.Out, servicesFileHint) != want {
			t.Errorf("with the owner %s, explain prints\n%s\nwant the hint: %t", owner, got.Out, want)
		}
	}
}

func TestConnectExplain_Stages(t *testing.T) {
	const unconfirmed = `{"Source":"web","Destination":"api","Protocol":"http","Result":"unknown","Code":"proxies-not-started",` +
		`"Arrives":true,"Reason":"an intention allows it","Stages":[{"Name":"caller","Result":"good"},` +
		`{"Name":"intentions","Result":"good","Note":"allowed by a rule"},` +
		`{"Name":"observations","Result":"unknown","Finding":{"Code":"proxies-not-started","What":"No proxy of api is connected"}}]}`
	got := clitest.NewAPI(t, clitest.Answers{explainWebAPI: unconfirmed}).Run(t, "connect", "explain", "web", "api")
	const want = `Request:      web => api (http)
Answer:       allowed, but no running proxy confirms it
Reason:       an intention allows it
Code:         proxies-not-started, see docs/reference/findings.md#proxies-not-started
Stages (each as if the earlier ones were good):
   caller        good
   intentions    good     allowed by a rule
   observations  unknown  No proxy of api is connected [proxies-not-started]
`
	if got.Code != 0 || got.Out != want {
		t.Errorf("exit code %d and\n%s\nwant 0 and\n%s", got.Code, got.Out, want)
	}
	clitest.CheckOutput(t, clitest.Answers{explainWebAPI: unconfirmed}, "connect", "explain", "web", "api")
}

func TestConnectExplain_Deployment(t *testing.T) {
	const held = `{"Address":"10.0.0.3","Port":21000,"Healthy":true,"Standby":1}`
	const response = `{"Arrives":true,"Ends":[{"Share":100,"Targets":[{"Service":"api","Instances":[` + held + `]}]}],` +
		`"Order":[{"Calls":"Calls","Steps":[{"Service":"api","Serves":true,"Instances":[` +
		`{"Address":"10.0.0.1","Port":21000,"Healthy":true,"Part":"ecs-svc/1","Share":89.9992},` +
		`{"Address":"10.0.0.2","Port":21000,"Healthy":true,"Share":10.0008}]}]}]}`
	got := clitest.NewAPI(t, clitest.Answers{explainWebAPI: response}).Run(t, "connect", "explain", "web", "api")
	clitest.Contains(t, "stdout", got.Out,
		"10.0.0.3:21000 standby; those on standby are stopping, or wait for a deployment or a load balancer\n")
	clitest.Contains(t, "stdout", got.Out, "> api: 10.0.0.1:21000 healthy (90 %, revision ecs-svc/1), 10.0.0.2:21000 healthy (10 %)\n")
}

func TestConnectExplain_Answers(t *testing.T) {
	const good = `"Result":"good","Arrives":true,"Stages":[{"Name":"observations","Result":"good"}]`
	for _, c := range []struct {
		fields, want string
		code         int
	}{
		{fields: good, want: "Answer:       arrives\n"}, // from servers that report no calls
		{fields: good + `,"Measured":{"Succeeded":1,"Requests":1}`, want: "Answer:       arrives\n"},
		{fields: good + `,"Measured":{}`, want: "Answer:       allowed, but no successful call confirms it\n"},
		{fields: good + `,"Measured":{}`, want: "observations  not measured\n"},
		{fields: good + `,"Measured":{"Connections":3}`, want: "Answer:       allowed, but only connections are measured\n"},
		{fields: `"Bypass":{}`, want: "does not arrive through the mesh; web has no sidecar, and may bypass the mesh\n", code: 1},
		{fields: `"Bypass":{"Runs":true}`, want: "does not arrive through the mesh; web bypasses the mesh\n", code: 1},
		{fields: `"Code":"explain-no-address"`, want: "does not arrive through the mesh; web may bypass the mesh\n", code: 1},
		{fields: `"Code":"explain-name-port-missing"`, want: "does not arrive through the mesh; web may bypass the mesh\n", code: 1},
		{fields: `"Code":"explain-name-port-collision"`, want: "does not arrive through the mesh; web may bypass the mesh\n", code: 1},
	} {
		got := clitest.NewAPI(t, clitest.Answers{explainWebAPI: `{"Source":"web",` + c.fields + `}`}).Run(t, "connect", "explain", "web", "api")
		if got.Code != c.code || !strings.Contains(got.Out, c.want) {
			t.Errorf("with %s: exit code %d and\n%s\nwant %d and %q", c.fields, got.Code, got.Out, c.code, c.want)
		}
	}
}

func TestConnectExplain_AnswersOnce(t *testing.T) {
	const cause = `{"Code":"app-errors","Severity":"error","What":"api fails"}`
	const response = `{"Source":"web","Destination":"api","Protocol":"http","Result":"bad","Code":"app-errors","Reason":"api fails",` +
		`"Change":"read its log","Measured":{"Requests":9,"What":"0 of 9 requests succeeded"},"Problems":[` + cause + `],` +
		`"Changes":[{"Time":"2026-01-02T09:41:10Z","Service":{"Name":"api","Namespace":"default","Partition":"default"},` +
		`"Kind":"tasks","What":"4 tasks became 1"}],"Stages":[{"Name":"observations","Result":"bad","Finding":` + cause + `}]}`
	got := clitest.NewAPI(t, clitest.Answers{explainWebAPI: response}).Run(t, "connect", "explain", "web", "api")
	const want = `Request:      web => api (http)
Answer:       does not arrive
Reason:       api fails
Changed:      09:41:10 UTC api: 4 tasks became 1
To change it: read its log
Code:         app-errors, see docs/reference/findings.md#app-errors
Measured:     0 of 9 requests succeeded
Stages (each as if the earlier ones were good):
   observations  bad      see Reason [app-errors]
`
	if got.Out != want {
		t.Errorf("got\n%s\nwant\n%s", got.Out, want)
	}
}

func TestConnectExplain_Statuses(t *testing.T) {
	const response = `{"Source":"web","Destination":"api","Arrives":true,"StatusesNotes":["A note."],` +
		`"Statuses":[{"Name":"from web","Requests":9,"Counts":[{"Status":"401","Count":9}]}]}`
	got := clitest.NewAPI(t, clitest.Answers{explainWebAPI: response}).Run(t, "connect", "explain", "web", "api")
	clitest.Contains(t, "stdout", got.Out, "   from web  9         401: 9\n   A note.\n")
	clitest.CheckOutput(t, clitest.Answers{explainWebAPI: response}, "connect", "explain", "web", "api")
}
