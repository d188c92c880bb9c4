package consul

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestWriteCommands_Unsaved(t *testing.T) {
	entry := clitest.File(t, "web.hcl", "Kind = \"service-defaults\"\nName = \"web\"\nProtocol = \"http\"\n")
	w := routestest.NewWorld(t)
	for _, tc := range []struct {
		command, out string
		writes       int
	}{
		{command: "kv put a 1", out: "Success! Data written to: a", writes: 1},
		{command: "kv delete a", out: "Success! Deleted key: a", writes: 1},
		{command: "acl token create -service-identity web", out: "SecretID:", writes: 1},
		{command: "acl policy create -name p", out: "Name:", writes: 1},
		{command: "acl policy delete -name p", out: "deleted successfully", writes: 1},
		{command: "config write ENTRY", out: "Config entry written: service-defaults/web", writes: 1},
		{command: "config delete -kind service-defaults -name web", out: "Config entry deleted", writes: 1},
		{command: "intention create -deny web db", out: "Created: web => db (deny)", writes: 1},
		{command: "intention delete web db", out: "Intention deleted", writes: 1},
		{command: "namespace create -name team", out: "team", writes: 1},
	} {
		t.Run(tc.command, func(t *testing.T) {
			bucket := &clitest.FailingBucket{API: w.Handler}
			got := bucket.Serve(t, routestest.Management).Run(t, clitest.Split(tc.command, "ENTRY", entry)...)

			clitest.Contains(t, "stdout", got.Out, tc.out)
			clitest.Contains(t, "stderr", got.Err, "Do not write it again")
			if got.Code != 1 || strings.Count(got.Err, clitest.UnsavedText) != 1 || len(bucket.Writes()) != tc.writes {
				t.Errorf("got %+v after %q, want exit code 1 and the servers' error once, after %d writes", got, bucket.Writes(), tc.writes)
			}
		})
	}
}

func TestWriteCommands_UnsavedWithoutResult(t *testing.T) {
	bucket := &clitest.FailingBucket{API: routestest.NewWorld(t).Handler, DropHeader: true}
	got := bucket.Serve(t, routestest.Management).Run(t, "acl", "token", "create", "-service-identity", "web")

	clitest.Contains(t, "stderr", got.Err, clitest.UnsavedText)
	clitest.Contains(t, "stderr", got.Err, "Do not write it again")
	if got.Code != 1 || got.Out != "" || len(bucket.Writes()) != 1 {
		t.Errorf("got %+v after %q, want exit code 1 and no output, after one write", got, bucket.Writes())
	}
}

func TestLock_Unsaved(t *testing.T) {
	has := func(r *http.Request, parameter string) bool { return r.URL.Query().Has(parameter) }
	for _, tc := range []struct {
		name, flags string
		saved       func(*http.Request) bool
		wantRun     bool
	}{
		{name: "the session"},
		{name: "the slot of a semaphore", flags: "-n 2", saved: func(r *http.Request) bool { return !has(r, "cas") }},
		{name: "the release", saved: func(r *http.Request) bool { return !has(r, "release") && !has(r, "cas") }, wantRun: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := routestest.NewWorld(t)
			w.Must("PUT", "/v1/catalog/register",
				`{"Node":"n1","Address":"127.0.0.1","Check":{"CheckID":"serfHealth","Name":"serf","Status":"passing"}}`, nil)
			bucket := &clitest.FailingBucket{API: w.Handler, Saved: tc.saved}
			got := bucket.Serve(t, routestest.Management).Run(t, strings.Fields("lock "+tc.flags+" job echo running")...)

			if ran := strings.Contains(got.Out, "running"); ran != tc.wantRun {
				t.Errorf("SAFETY: the command ran: %t, want %t: %+v", ran, tc.wantRun, got)
			}
			if got.Code != 1 || !strings.Contains(got.Err, clitest.UnsavedText) || strings.Contains(got.Err, "was not run") == tc.wantRun {
				t.Errorf("got %+v, want exit code 1, the servers' error, and whether the command was run", got)
			}
			if tc.wantRun && !slices.Contains(bucket.Writes(), "DELETE /v1/kv/job/.lock") {
				t.Errorf("the writes are %q, want the deletion of the key after the release", bucket.Writes())
			}
		})
	}
}

func TestKVPut_UnsavedLock(t *testing.T) {
	api := new(clitest.API).Handler(clitest.Answers{"PUT /v1/kv/a?acquire=s": "true"})
	got := (&clitest.FailingBucket{API: api}).Serve(t, "").Run(t, "kv", "put", "-acquire", "-session", "s", "a", "1")
	if got.Code != 1 || got.Out != "" || !strings.Contains(got.Err, clitest.UnsavedText) {
		t.Errorf("SAFETY: got %+v, want only the servers' error", got)
	}
}
