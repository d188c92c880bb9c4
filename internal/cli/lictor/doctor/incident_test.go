package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// printedProblems returns the first error as it is printed, and the rest of the output.
func printedProblems(t *testing.T) (first, others string) {
	t.Helper()
	first, others, _ = strings.Cut(clitest.Environment{Root: Command()}.Run(t).Out, "         see docs/")
	return first, others
}

// fakeServers returns the URL of a server with responses by path. Other requests fail.
func fakeServers(t *testing.T, responses map[string]any) string {
	t.Helper()
	fake := &testTask{answers: responses}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == nil {
			http.Error(w, "No cluster leader", http.StatusInternalServerError)
			return
		}
		fake.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestDoctor_OutageHasNoOtherCause(t *testing.T) {
	free, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	closed := "https://127.0.0.1:" + strconv.Itoa(free[0])
	s := newSite(t, localserver.Start(t), &misconfiguration{
		absent: "consul-ecs-controller", define: []string{"-server-addr", closed}, args: []string{},
		account: func(f *awslocal.Fixture) { // as if they were listed
			for i := range f.Accounts[0].Roles {
				f.Accounts[0].Roles[i].Tags = nil
			}
		},
	})
	var lost attentionapi.Quorum
	lost.Quorum, lost.Problem = clusterdiag.Quorum([]clusterdiag.ServerState{{Name: "s1", Address: "10.0.0.1:29509", Voter: true}})
	if remedy := lost.Problem.Remedy; strings.Contains(remedy, "8300") || !strings.Contains(remedy, "runbooks.md#") {
		t.Errorf("the remedy without a quorum is %q, want no default port, and a section of runbooks.md", remedy)
	}

	for name, address := range map[string]string{
		"all servers are down": closed,
		"no quorum":            fakeServers(t, map[string]any{"/v1/operator/quorum": lost}),
		"no leader":            fakeServers(t, map[string]any{"/v1/status/leader": ""}),
	} {
		t.Setenv("CONSUL_HTTP_ADDR", address)
		list, _ := s.runDoctor()
		if got := withSeverity(list, finding.Error); len(got) != 1 || got[0].Check != "servers" {
			t.Errorf("%s: the errors are %v, want only one of the check servers", name, got)
		}
		for _, check := range []string{"ECS", "role", "settings"} {
			if !slices.Contains(incomplete(list), check) {
				t.Errorf("%s: the incomplete checks are %v, want %s among them", name, incomplete(list), check)
			}
		}
	}
}

func TestDoctor_EmptyServers(t *testing.T) {
	server := localserver.Start(t)
	for _, define := range [][]string{nil, {"-partition", "shop"}} {
		newSite(t, server, &misconfiguration{absent: "consul-ecs-controller", define: define})
		first, others := printedProblems(t)
		restore := strings.Index(first, "restore a snapshot")
		if !strings.Contains(first, "may have lost their data") || restore < 0 || strings.Index(first, "lictor setup") < restore {
			t.Errorf("with %v the first error is\n%s\nwant the advice to restore, before lictor setup", define, first)
		}
		if strings.Contains(others, "error  ") {
			t.Errorf("with %v these errors are not shown as consequences:\n%s", define, others)
		}
	}

	s := newSite(t, server, &misconfiguration{absent: "consul-ecs-controller"})
	s.aws.StopTask(s.tasks["web"].ID)
	gaveUp := awslocal.Container{Name: facts.ReadyContainer, Desired: awslocal.Stopped, Known: awslocal.Stopped, ExitCode: 1}
	if err := s.aws.SetContainer(s.tasks["api"].ID, gaveUp); err != nil {
		t.Fatal(err)
	}
	if _, printed := s.runDoctor(); strings.Contains(printed, "restore") {
		t.Errorf("without a task that has joined the mesh the doctor prints %s, want no advice to restore", printed)
	}
}

func TestDoctor_ConsequencesAreRelated(t *testing.T) {
	tier.In(t, "ci:long")
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{age: time.Hour})
	api := s.tasks["api"]
	s.write("/v1/catalog/register", fmt.Sprintf(`{"Node":%q,"SkipNodeUpdate":true,`+
		`"Check":{"CheckID":"api","Name":"app","ServiceID":"api-%s","Status":"critical","Output":"timeout"}}`,
		strings.Split(api.ARN, ":task/")[0]+":cluster/"+ecsCluster, api.ID))
	s.stop("web", "EssentialContainerExited", "Essential container in task exited", "web", "")

	first, others := printedProblems(t)
	if !strings.Contains(first, "of api is critical") || !strings.Contains(first, "→ fix what the check reports") {
		t.Errorf("the first error is\n%s\nwant the check of api, with a remedy", first)
	}
	if !strings.Contains(first, "effects: An instance of api is unhealthy") || !strings.Contains(others, "no task of web runs") {
		t.Errorf("the first error is\n%s\nand the others\n%s\nwant the servers' finding about api as an effect, and then web",
			first, others)
	}
	if strings.Contains(others, "instance of api") || !strings.Contains(others, "\n2 errors, ") {
		t.Errorf("after the first error comes\n%s\nwant only web as another one", others)
	}
}

func TestDoctor_RevokedTask(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{})
	s.aws.StopTask(s.tasks["web"].ID)
	task := s.startWeb(40 * time.Minute)
	s.age.Store(0)
	s.write("/v1/connect/revocations/task/"+task.ID, `{"Force":true}`)
	list, _ := s.runDoctor()
	got := problems(list)[0]
	if want := "aws ecs stop-task --cluster prod --task " + task.ID; got.Code != "task-revoked" || !strings.HasSuffix(got.Remedy, want) {
		t.Errorf("the first problem is %v → %s, want task-revoked → %s", got, got.Remedy, want)
	}

	// An attempt after the stop is not the task's own.
	s.aws.StopTask(task.ID)
	for after, want := range map[time.Duration]bool{-time.Minute: false, time.Hour: true} {
		denied := deniedLogin("assumed-role/web/"+task.ID, time.Now().Add(after))
		s.args = []string{}
		t.Setenv("CONSUL_HTTP_ADDR", fakeServers(t, map[string]any{
			"/v1/status/leader":       "10.0.0.1:8300",
			"/v1/acl/login/1":         map[string]any{"Identity": map[string]any{"Values": map[string]string{"session_name": task.ID}}},
			"/v1/connect/revocations": map[string]any{"Records": []any{map[string]any{"Task": task.ID, "Time": time.Now()}}},
			"/v1/operator/attention":  []attentionapi.Concern{{Kind: attentionapi.Logins, Count: 1, Items: []finding.Finding{denied}}},
		}))
		if list, printed := s.runDoctor(); reports(list, "attention", finding.Error, "was refused") != want {
			t.Errorf("with a login %v after the stop the doctor prints %s, want an error: %t", after, printed, want)
		}
	}
}

func deniedLogin(principal string, last time.Time) finding.Finding {
	subject := finding.Subject{About: finding.AboutLogin, Name: "1"}
	v := finding.Values{"identity": "web", "principal": principal, "method": "ecs", "reason": "no rule"}
	f := finding.New(finding.LoginDenied, subject, v)
	f.Last = last
	return f
}

func TestDoctor_UnmeasuredCalls(t *testing.T) {
	c := newTestTask(t, "api")
	now := time.Now()
	c.now = func() time.Time { return now }
	var calls []any
	call := func(to, protocol, health string, connections int, last time.Time) {
		service := func(name string) any {
			return map[string]string{"Name": name, "Partition": "default", "Namespace": "default"}
		}
		calls = append(calls, map[string]any{
			"Source": service("api"), "Destination": service(to), "Allowed": 1, "Last": last, "Health": health,
			"Traffic": map[string]any{"Seconds": 60, "Connections": connections},
		})
		c.answers["/v1/discovery-chain/"+to] = map[string]any{"Chain": map[string]any{"Protocol": protocol}}
	}
	call("billing", "tcp", "not measured", 30, now)
	call("pooled", "tcp", "not measured", 0, now)
	call("idle", "http", "not measured", 0, now)
	call("unused", "tcp", "not measured", 0, now.Add(-10*time.Minute))
	call("recognized", "tcp", "healthy", 0, now)
	c.answers["/v1/connect/map"] = map[string]any{"Calls": calls}

	const want = "only connections to billing, pooled, so"
	if list, printed, err := c.runDoctor(); err != nil || !reports(list, "calls", finding.Skipped, want) {
		t.Errorf("the doctor returns %v and prints %s, want no error, and %q as skipped", err, printed, want)
	}
	text := clitest.Environment{Root: Command()}.Run(t).Out
	if !strings.Contains(text, want) || !strings.Contains(text, `set the protocol "http" in services.yaml`) {
		t.Errorf("without -all the doctor prints %s, want %q and the protocol to set", text, want)
	}
}

func TestDoctor_UnmeasuredCallsFromReports(t *testing.T) {
	server := localserver.Start(t)
	setUpACLs(t, server)
	s := newSite(t, server, &misconfiguration{})
	const scope = `"Partition":"default","Namespace":"default"`
	s.write("/v1/agent/connect/calls", fmt.Sprintf(`{"Service":"web","Calls":[{"Source":{"Name":"web",%[1]s},`+
		`"Destination":{"Name":"api",%[1]s},"Made":9,"Last":%[2]q,"Traffic":{"Seconds":5,"Connections":9}}]}`,
		scope, time.Now().Format(time.RFC3339)))
	if list, printed := s.runDoctor(); !reports(list, "calls", finding.Skipped, "only connections to api,") {
		t.Errorf("after a report of connections the doctor prints %s, want api as not measured", printed)
	}
}
