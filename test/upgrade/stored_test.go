//go:build ci || release

package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// Responses that differ where the client agent and the peer do not run, and also in a restored cluster.
var (
	differsAlone    = regexp.MustCompile(`^/operator/keyring|^/peerings.*/State:|^/health/\S*peer=.*/Status:`)
	differsRestored = regexp.MustCompile(differsAlone.String() + `|/(Modify|Create)Index:`)
)

// controllerRoute accepts the reports about the ECS cluster in the archives.
const controllerRoute = "controller/deployments/arn:aws:ecs:eu-central-1:123456789012:cluster/prod"

func archivePath(release string) string { return "testdata/data-" + release + ".tar.gz" }

func TestStoredData(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	reserve(t, archiveNetwork+"254")
	for _, release := range releases {
		t.Run(release, func(t *testing.T) { testArchive(t, archiveNetwork, archivePath(release)) })
	}
}

// testArchive opens the data of an archive in three ways.
func testArchive(t *testing.T, network, archive string) {
	t.Run("data directories", func(t *testing.T) { testDataDirectories(t, newSite(t, currentBinary(), network, archive)) })
	t.Run("log alone", func(t *testing.T) { // the last snapshot covers the whole log: without it every command is applied
		s := newSite(t, currentBinary(), network, archive)
		must(t, os.RemoveAll(s.path("server/raft/snapshots")))
		server := s.start("server")
		s.awaitRecorded(server, "expected.json", differsAlone)
		testDeployments(t, s, server)
		testStoppingTasks(t, s, server)
		testDigests(t, s, server)
		if s.has("authors.json") {
			testAuthors(t, s, server)
		}
		testOpenVerdicts(t, server)
		testSilencesEnd(t, server)
		testSetupRecord(t, s, server)
	})
	t.Run("snapshot restore", func(t *testing.T) {
		s := newSite(t, currentBinary(), network, archive)
		server := s.start("restored")
		s.run(s.command(server, "snapshot", "restore", s.path("all.snap")))
		server.awaitWritable(t)
		s.awaitRecorded(server, "expected.json", differsRestored)
		testDeployments(t, s, server)
		testStoppingTasks(t, s, server)
		testDigests(t, s, server)
		if s.has(serverRows) {
			testDecodedRows(t, s, "all.snap", serverRows)
		}
		testOpenVerdicts(t, server)
		testSilencesEnd(t, server)
		testSetupRecord(t, s, server)
	})
}

func testDataDirectories(t *testing.T, s *site) {
	if s.activeRoot("expected.json").expired() {
		t.Log("the root of the mesh CA has expired, so neither the client agent nor the peer can connect")
		server := s.start("server")
		s.awaitRecorded(server, "expected.json", differsAlone)
		testTokens(t, s, server)
		testLockHeld(t, server)
		testVirtualAddress(t, server)
		return
	}
	s.renewChecks()
	var peer agent
	if s.has("peer") {
		peer = s.start("peer")
	}
	server, clientAgent := s.start("server"), s.start("client")
	s.awaitSync(clientAgent, server)
	s.awaitRecorded(server, "expected.json", nil)
	s.stop(server)
	server = s.start("server")
	s.awaitRecorded(server, "expected.json", nil)

	testDeployments(t, s, server)
	testStoppingTasks(t, s, server)
	testDigests(t, s, server)
	testOpenVerdicts(t, server)
	testSilencesEnd(t, server)
	testTokens(t, s, server)
	testLockHeld(t, server)
	must(t, server.get("agent/connect/ca/leaf/web", new(any)))
	testClientAgent(t, s, clientAgent)
	if peer.Process != nil {
		testPeering(t, s, server, peer)
	}
	testVirtualAddress(t, server)
	testSetupRecord(t, s, server)
}

func testTokens(t *testing.T, s *site, server agent) {
	const secret = "aaaaaaaa-0000-0000-0000-00000000000"
	for i, token := range []string{secret + "1", secret + "2", secret + "3", strings.TrimSpace(string(s.read("login-token")))} {
		if err := (client{server.addr, token}).get("acl/token/self", new(any)); err != nil {
			t.Errorf("SAFETY: stored token %d is denied: %v", i+1, err)
		}
	}
}

// testDeployments tests that the deployments of an archive are kept, and that a controller still has to roll back the withdrawn one.
func testDeployments(t *testing.T, s *site, server agent) {
	if !s.has(serverRows) {
		return // releases before c313940 store no deployments
	}
	testKeptRows(t, s, server, serverRows)

	var response struct {
		Open []struct {
			ECSService string
			Stop       bool
		}
	}
	must(t, server.call(http.MethodPut, controllerRoute, "{}", &response))
	var stopped []string
	for _, deployment := range response.Open {
		if deployment.Stop {
			stopped = append(stopped, deployment.ECSService)
		}
	}
	if want := []string{"failing"}; !slices.Equal(stopped, want) {
		t.Errorf("SAFETY: the controller has to roll back %q, want %q", stopped, want)
	}
}

// testStoppingTasks tests the stored stopping tasks, and the task that the login of an instance has proved. No route shows the latter,
// so it reports two more tasks as stopping: the one that an instance only claims has to be ignored.
func testStoppingTasks(t *testing.T, s *site, server agent) {
	if !s.has(serverRows) || s.recorded(serverRows)["stopping-instances"] == nil {
		return // Releases before d40a413 store neither.
	}
	const (
		proved  = "b0000000000000000000000000000abc"
		claimed = "c0000000000000000000000000000abc"
	)
	for _, step := range []struct {
		status string
		want   []string
	}{
		{status: "Stopping", want: []string{proved, "draining1", "draining4"}},
		{status: "Running", want: []string{"draining1", "draining4"}},
	} {
		report := fmt.Sprintf(`{%q: [%q, %q]}`, step.status, proved, claimed)
		var response struct{ Stopping []string }
		must(t, server.call(http.MethodPut, controllerRoute, report, &response))
		if !slices.Equal(response.Stopping, step.want) {
			t.Errorf("SAFETY: after the report %s the tasks %q are stopping, want %q", report, response.Stopping, step.want)
		}
	}
}

// testDigests tests that the values of -accept that a pipeline has stored still match the findings of the security review.
func testDigests(t *testing.T, s *site, server agent) {
	if !s.has("digests.json") {
		return // Releases before d40a413 have no such digests.
	}
	var review struct {
		Lines []struct {
			ID       string
			Findings []struct{ Subject, Digest string }
		}
	}
	must(t, server.get("operator/security", &review))

	values := jsonObject{}
	for _, line := range review.Lines {
		for _, finding := range line.Findings {
			values[line.ID+":"+finding.Subject+"@"+finding.Digest] = true
		}
	}
	if lost := missing(s.recorded("digests.json"), values, ""); len(lost) > 0 {
		t.Errorf("the review has the values %q for -accept, but:\n%s", slices.Sorted(maps.Keys(values)), strings.Join(lost, "\n"))
	}
}

// testSilencesEnd tests that no silence is listed that has expired or was ended. The comparisons with the archive ignore those.
func testSilencesEnd(t *testing.T, server agent) {
	now := time.Now()
	for _, partition := range []string{"default", "part1"} {
		silences, _ := server.mustGet(t, "connect/silences?ns=*&partition="+partition).([]any)
		for _, silence := range silences {
			if isExpired(silence, now) {
				t.Errorf("SAFETY: the silence %v has outlasted its end", silence)
			}
		}
	}
}

// testAuthors tests the authors of the changes of the service "second". They are in the log, and in no snapshot.
func testAuthors(t *testing.T, s *site, server agent) {
	var want any
	must(t, json.Unmarshal(s.read("authors.json"), &want))
	if lost := missing(want, withAuthors(server.mustGet(t, "catalog/changes/second")), "/authors"); len(lost) > 0 {
		t.Errorf("SAFETY: authors of changes are lost:\n%s", strings.Join(lost, "\n"))
	}
}

// withAuthors returns the objects in a JSON value that have the field Authors, at any depth.
func withAuthors(value any) (objects []any) {
	children, _ := value.([]any)
	if object, ok := value.(map[string]any); ok {
		if object["Authors"] != nil {
			objects = append(objects, object)
		}
		for _, key := range slices.Sorted(maps.Keys(object)) {
			children = append(children, object[key])
		}
	}
	for _, child := range children {
		objects = append(objects, withAuthors(child)...)
	}
	return objects
}

func testLockHeld(t *testing.T, server agent) {
	var session struct{ ID string }
	must(t, server.call(http.MethodPut, "session/create", `{"NodeChecks": []}`, &session))
	var acquired bool
	must(t, server.call(http.MethodPut, "kv/lock?acquire="+session.ID, "other", &acquired))
	if acquired {
		t.Error("SAFETY: a second session has acquired the stored lock")
	}
}

func testClientAgent(t *testing.T, s *site, a agent) {
	for path, file := range map[string]string{"agent/services": "agent-services.json", "agent/checks": "agent-checks.json"} {
		var want any
		must(t, json.Unmarshal(s.read(file), &want))
		await(t, "SAFETY: the client agent has lost data", func() error { // the output of a check may need its first run
			if lost := missing(want, a.mustGet(t, path), "/"+path); len(lost) > 0 {
				return errors.New(strings.Join(lost, "\n"))
			}
			return nil
		})
	}
	await(t, "write with the stored default token", func() error { return client{addr: a.addr}.put("kv/app/by-default-token", "x") })
}

// registerFresh registers a mesh service that no archive has.
func registerFresh(a agent) error {
	return a.put("catalog/register",
		`{"Node": "new", "Address": "127.0.0.7", "Service": {"Service": "fresh", "Port": 1, "Connect": {"Native": true}}}`)
}

// testPeering tests that the stored peering connects again, and that a peering token of the release is valid.
func testPeering(t *testing.T, s *site, server, peer agent) {
	s.awaitRecorded(peer, "expected-peer.json", nil)
	if s.has(peerRows) {
		testKeptRows(t, s, peer, peerRows)
	}
	must(t, registerFresh(peer))
	await(t, "import from the stored peering", func() error { return server.count("health/service/fresh?peer=east", 1) })

	request := fmt.Sprintf(`{"PeerName": "far", "PeeringToken": %q}`, strings.TrimSpace(string(s.read("peering-token"))))
	must(t, server.call(http.MethodPost, "peering/establish?partition=part1", request, new(any)))
	await(t, "peer with the stored token", func() error {
		var peering struct{ State string }
		if err := peer.get("peering/unused", &peering); err != nil || peering.State == "ACTIVE" {
			return err
		}
		return errors.New("state is " + peering.State)
	})
}

// testVirtualAddress tests that a new service gets the address that is derived from its name. The leader turns that on some
// time after an upgrade from 1353c8e or older.
func testVirtualAddress(t *testing.T, server agent) {
	await(t, "virtual address of a new service", func() error {
		var instances []struct {
			ServiceTaggedAddresses map[string]struct{ Address string }
		}
		err := errors.Join(
			server.put("catalog/deregister", `{"Node": "new"}`), registerFresh(server), server.get("catalog/service/fresh", &instances))
		if err != nil {
			return err
		}
		if want := "240.239.150.151"; len(instances) != 1 || instances[0].ServiceTaggedAddresses["consul-virtual"].Address != want {
			return fmt.Errorf("got %v, want %s", instances, want)
		}
		return nil
	})
}
