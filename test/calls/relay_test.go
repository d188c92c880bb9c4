//go:build linux && (ci || release)

package calls

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

const connectCommand = "lictor connect -cluster " + controlplane.Cluster

// relayStory is a system with one server, whose connection attempts it counts.
type relayStory struct {
	*relaySystem
	server   *taskrun.Task
	attempts func(*testing.T) int
}

// A developer calls closed services from a laptop, and nobody else gets a connection out of the server. The shop has the long story.
func TestRelay_Laptop(t *testing.T) {
	tier.In(t, "ci:calls")
	harness.Need(t, "curl")
	t.Parallel()
	system := newRelaySystem(t, 1, harness.ServiceSpec{Name: "api", Port: 8080, Flags: []string{"-proxy=envoy"}})
	s := relayStory{relaySystem: system, server: system.Plane.Tasks()[0]}
	s.attempts = s.countAttempts(t, s.server)

	t.Run("call", s.call)
	t.Run("without the name", s.withoutName)
	t.Run("without an intention", s.withoutIntention)
	t.Run("false registrations", s.falseRegistrations)
	t.Run("revoked person", s.revokedPerson)
	t.Run("removed from call_as", s.removedPerson)
	t.Run("deleted intention", s.deletedIntention)
	t.Run("killed commands", s.killedCommands)
}

// curlCommand returns the manual's command, which calls api under a name.
func curlCommand(name string) string {
	return connectCommand + " lictor run -service " + name + " -upstream api:8080 " +
		"curl --silent --show-error --write-out '%{http_code}' http://127.0.0.1:8080/health"
}

func (s relayStory) call(t *testing.T) {
	if result := s.Laptop("developer").RunLocal(curlCommand(personName)); result.Exit != 0 || result.Stdout != "200" {
		t.Fatalf("SAFETY: %s: %v\nwant 200", curlCommand(personName), result)
	}
	s.awaitAudit(t, "developer@example.com", http.StatusOK)

	harness.Await(t, "the call is observed, although Envoy reports no callers", func() error {
		var list observed.List
		_, err := s.API.Raw().Query("/v1/connect/intentions/observed", &list, &api.QueryOptions{Token: s.managementToken(t)})
		isCall := func(c observed.Call) bool {
			return c.Source.Name == personName && c.Destination.Name == "api" && c.Count > 0
		}
		if err == nil && !slices.ContainsFunc(list.Calls, isCall) {
			return fmt.Errorf("the observed calls are %+v", list.Calls)
		}
		return err
	})
}

// checkAllowed also shows that the count of attempts has the relay's.
func (s relayStory) checkAllowed(t *testing.T, r relayRequest) {
	t.Helper()
	before := s.attempts(t)
	status, text := s.send(t, s.server, r)
	if attempts := s.attempts(t) - before; status != http.StatusOK || attempts == 0 {
		t.Errorf("SAFETY: CONNECT as %s to %s = %d %q after %d connection attempts, want 200 after one", r.name, r.id, status, text, attempts)
	}
}

func (s relayStory) checkDenied(t *testing.T, what string, r relayRequest, cause string) {
	t.Helper()
	before := s.attempts(t)
	status, text := s.send(t, s.server, r)
	t.Logf("%s: %d %s", what, status, text)
	if status != http.StatusForbidden || !strings.Contains(text, cause) {
		t.Errorf("SAFETY: %s: CONNECT = %d %q, want 403 with %q", what, status, text, cause)
	}
	if attempts := s.attempts(t) - before; attempts > 0 {
		t.Errorf("SAFETY: %s: the server has tried to open %d connections, want none", what, attempts)
	}
}

// checkCommandFails runs curlCommand, which has to end without a wait, a connection or its program.
func (s relayStory) checkCommandFails(t *testing.T, role, name, cause string) {
	t.Helper()
	before := s.attempts(t)
	result := s.Laptop(role).RunLocal(curlCommand(name))
	t.Logf("the %s as %s: %v", role, name, result)
	if result.Exit != 1 || result.Stdout != "" || !strings.Contains(result.Stderr, cause) || strings.Contains(result.Stderr, "waiting") {
		t.Errorf("SAFETY: the %s as %s: %v\nwant exit code 1 at once, with %q", role, name, result, cause)
	}
	if attempts := s.attempts(t) - before; attempts > 0 {
		t.Errorf("SAFETY: the %s as %s: the server has tried to open %d connections, want none", role, name, attempts)
	}
}

func (s relayStory) managementToken(t *testing.T) string {
	token, err := s.VPC.Secret(s.Plane.Config.Secrets.ManagementToken)
	harness.Must(t, err)
	return token
}

// taskToken returns the token with which the task of relayedName has logged in.
func (s relayStory) taskToken(t *testing.T) string {
	tokens, _, err := s.API.ACL().TokenList(&api.QueryOptions{Token: s.managementToken(t)})
	harness.Must(t, err)
	i := slices.IndexFunc(tokens, func(token *api.ACLTokenListEntry) bool { return strings.Contains(token.Description, s.task.ID) })
	if i < 0 {
		t.Fatalf("%s has no token", s.task)
	}
	return tokens[i].SecretID
}

// An intention allows each name here, so only the token decides.
func (s relayStory) withoutName(t *testing.T) {
	s.setIntentions(t, "api", "enforce", personName, relayedName)
	developer := s.logIn(t, "developer", "dana")
	s.checkAllowed(t, s.requestFor(t, developer, "api"))

	for _, c := range []struct{ what, token, name string }{
		{what: "no token", name: personName},
		{what: "a viewer", token: s.logIn(t, "viewer", "victor"), name: personName},
		{what: "an admin", token: s.logIn(t, "admin", "ada"), name: personName},
		{what: "the management token", token: s.managementToken(t), name: personName},
		{what: "a task as the people", token: s.taskToken(t), name: personName},
		{what: "a task as itself", token: s.taskToken(t), name: relayedName},
		{what: "a developer as a service", token: developer, name: relayedName},
	} {
		r := s.requestFor(t, c.token, "api")
		r.name = c.name
		s.checkDenied(t, c.what, r, "Permission denied")
	}
	s.awaitAudit(t, "victor", http.StatusForbidden)

	s.checkCommandFails(t, "viewer", personName, "call_as")
	s.checkCommandFails(t, "admin", personName, "call_as")
	s.checkCommandFails(t, "developer", relayedName, "call_as")
}

func (s relayStory) withoutIntention(t *testing.T) {
	defer s.setIntentions(t, "api", "enforce", personName)
	const cause = "no intention allows " + personName + " to call api"
	r := s.requestFor(t, s.logIn(t, "developer", "dana"), "api")
	for _, mode := range []string{"enforce", "audit"} {
		s.setIntentions(t, "api", mode, relayedName)
		s.checkDenied(t, "the mode "+mode, r, cause)
		s.checkCommandFails(t, "developer", personName, cause)
	}
}

// Each instance is a copy of a real sidecar, with one change. Something listens at each address.
func (s relayStory) falseRegistrations(t *testing.T) {
	original, other := s.sidecarOf(t, relayedName), s.sidecarOf(t, "api").Service
	mock := s.NewStranger(t)
	for _, inNetwork := range []func(func() error) error{mock.InNetwork, s.server.InNetwork} {
		harness.Must(t, inNetwork(func() error {
			l, err := harness.ListenTCP(t.Context(), ":20000")
			if err == nil {
				t.Cleanup(func() { harness.Must(t, l.Close()) })
			}
			return err
		}))
	}
	changes := map[string]func(*api.AgentService){
		"a server's address":      func(i *api.AgentService) { i.Address = s.server.IPv4 },
		"a server's raft port":    func(i *api.AgentService) { i.Address, i.Port = s.server.IPv4, 8300 },
		"a server's loopback":     func(i *api.AgentService) { i.Address = "127.0.0.1" },
		"another task's address":  func(i *api.AgentService) { i.Address = other.Address },
		"another task and its ID": func(i *api.AgentService) { i.Address, i.Meta = other.Address, other.Meta },
		"the application's port":  func(i *api.AgentService) { i.Port = relayedPort },
		"a mock":                  func(i *api.AgentService) { i.Address = mock.Addr() },
	}

	r := relayRequest{token: s.logIn(t, "developer", "dana"), name: personName, node: original.Node.Node, id: "copy"}
	register := func(token string, change func(*api.AgentService)) {
		instance := *original.Service
		instance.ID = r.id
		change(&instance)
		registration := &api.CatalogRegistration{Node: r.node, SkipNodeUpdate: true, Service: &instance}
		_, err := s.API.Catalog().Register(registration, &api.WriteOptions{Token: token})
		harness.Must(t, err)
	}
	defer func() {
		_, err := s.API.Catalog().Deregister(&api.CatalogDeregistration{Node: r.node, ServiceID: r.id}, nil)
		harness.Must(t, err)
	}()

	const cause = "the servers do not relay calls"
	tokens := map[string]string{"the task's token": s.taskToken(t), "the management token": s.managementToken(t)}
	register(tokens["the task's token"], func(*api.AgentService) {})
	s.checkAllowed(t, r)
	register(tokens["the management token"], func(*api.AgentService) {})
	s.checkDenied(t, "the true address, with the management token", r, cause)

	for _, author := range slices.Sorted(maps.Keys(tokens)) {
		for _, what := range slices.Sorted(maps.Keys(changes)) {
			register(tokens[author], changes[what])
			s.checkDenied(t, what+", with "+author, r, cause)
		}
	}
}

// checkRemoval checks that open connections end and new ones are denied once remove has run. lictor run is paused, since it would
// end them itself, and a thief's program would not.
func (s relayStory) checkRemoval(t *testing.T, token, cause string, remove func()) {
	t.Helper()
	run := s.startRun(t, s.server, token)
	conns := run.open(t, 2)
	harness.Must(t, run.process.Signal(syscall.SIGSTOP))
	harness.Must(t, fillBuffers(conns[1].app, stallTime))

	remove()
	checkEnds(t, "an idle connection", conns[0].app)
	checkEnds(t, "a connection whose reader has stopped", conns[1].app)
	s.checkDenied(t, "a new connection", s.requestFor(t, token, relayedName), cause)
}

func (s relayStory) revokedPerson(t *testing.T) {
	colleague := s.startRun(t, s.server, s.logIn(t, "developer", "dana")).open(t, 1)[0]
	s.checkRemoval(t, s.logIn(t, "developer", "rita@example.com"), "ACL not found", func() {
		if result := s.Laptop("admin").Run("lictor revoke -yes -person rita@example.com"); result.Exit != 0 {
			t.Fatalf("lictor revoke: %v", result)
		}
	})
	colleague.checkWorks(t)
}

// checkWorks sends a byte from the application to the client.
func (c relayedConn) checkWorks(t *testing.T) {
	t.Helper()
	_, err := c.app.Write([]byte{1})
	if err == nil {
		_, err = c.client.Read(make([]byte, 1))
	}
	if err != nil {
		t.Fatalf("SAFETY: an allowed connection has ended: %v", err)
	}
}

// The list is one of lictor setup, since a change of the module's would replace the server. The person stays an operator.
func (s relayStory) removedPerson(t *testing.T) {
	apply := func(callAs map[string][]string) {
		changes, err := aclsetup.People{Owner: "team", CallAs: callAs}.Plan(t.Context(), s.API)
		harness.Must(t, err)
		harness.Must(t, aclsetup.Apply(t.Context(), changes, func(aclsetup.Change) {}))
	}
	apply(map[string][]string{harness.RoleARN("operator"): {personName}})
	s.checkRemoval(t, s.logIn(t, "operator", "olga"), "ACL not found", func() { apply(nil) })
	s.checkDenied(t, "a new login", s.requestFor(t, s.logIn(t, "operator", "olga"), relayedName), "Permission denied")
}

// In audit mode the called sidecar keeps the connections.
func (s relayStory) deletedIntention(t *testing.T) {
	defer s.setIntentions(t, relayedName, "enforce", personName)
	token := s.logIn(t, "developer", "dana")
	for _, mode := range []string{"enforce", "audit"} {
		s.setIntentions(t, relayedName, mode, personName, "api")
		s.checkRemoval(t, token, "no intention allows", func() {
			_, err := s.API.Connect().IntentionDeleteExact(personName, relayedName, nil)
			harness.Must(t, err)
		})
	}
}

// holdScript runs inside lictor connect. The program of lictor run opens two connections, and never reads them.
const holdScript = `lictor run -service %s -upstream %s:9000 bash -ec '
	echo $PPID >$CASE-run.pid
	exec 3<>/dev/tcp/127.0.0.1/9000 4<>/dev/tcp/127.0.0.1/9000
	echo $CASE-idle >&3
	echo $CASE-stalled >&4
	sleep infinity' || sleep infinity`

// The tunnel and the token outlast lictor run, and lictor run outlasts lictor connect.
func (s relayStory) killedCommands(t *testing.T) {
	laptop := s.Laptop("developer")
	harness.Must(t, os.WriteFile(filepath.Join(laptop.Dir, "hold.sh"), fmt.Appendf(nil, holdScript, personName, relayedName), 0o600))

	commands := []string{"run", "connect"}
	outputs := map[string]string{}
	for _, command := range commands {
		outputs[command] = laptop.Start(t, "CASE="+command+" "+connectCommand+" bash hold.sh & echo $! >"+command+"-connect.pid; sleep infinity")
	}
	together(t, commands, func(command string) string { return command }, func(t *testing.T, command string) {
		idle := s.awaitAccepted(t, command+"-idle", outputs[command])
		stalled := s.awaitAccepted(t, command+"-stalled", outputs[command])
		harness.Must(t, fillBuffers(stalled, stallTime))

		pid, err := strconv.Atoi(strings.TrimSpace(readText(t, filepath.Join(laptop.Dir, command+"-"+command+".pid"))))
		harness.Must(t, err)
		harness.Must(t, syscall.Kill(pid, syscall.SIGKILL))
		checkEnds(t, "an idle connection", idle)
		checkEnds(t, "a connection whose reader has stopped", stalled)
	})
}
