package agent

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// TestReview_ThreeServers uses a token only at a follower, which then stops.
func TestReview_ThreeServers(t *testing.T) {
	t.Parallel()
	leader, followers := leaderOf(startChecked(t, 3, time.Hour))
	token := acl.Token{AccessorID: "old", SecretID: "secret", Scope: tenancy.Default, CreateTime: time.Now().AddDate(-1, 0, 0)}
	if _, err := leader.raft.Propose(t.Context(), fsm.TokenSet{Token: token, Create: true}); err != nil {
		t.Fatal(err)
	}
	want := func(id review.ID, status review.Status, findings int) {
		t.Helper()
		var report review.Report
		if err := json.Unmarshal([]byte(followers[1].await("GET", review.Path, "", "")), &report); err != nil {
			t.Fatal(err)
		}
		if got := report.Lines.Find(id); got.Status != status || len(got.Findings) != findings {
			t.Errorf("%s = %+v, want %s with %d findings", id, got, status, findings)
		}
	}
	want(review.AgentTLS, review.Met, 0)
	want(review.AuditLog, review.NotMet, 3)
	want(review.EmergencyToken, review.NotMet, 1)
	want(review.UnusedTokens, review.NotChecked, 1)
	followers[0].await("GET", "/v1/agent/services?token=secret", "", "")
	want(review.UnusedTokens, review.Met, 0)
	followers[0].stop()
	testkit.Eventually(t, "the use in the state of the other follower", func() bool {
		used, _ := followers[1].store.Read().LastUse(token.AccessorID)
		return !used.IsZero()
	})
	want(review.UnusedTokens, review.Met, 0)
	want(review.AgentTLS, review.NotChecked, 1)
}

func TestReview_ConfiguredSettings(t *testing.T) {
	sink := func(more string) string {
		return `audit { enabled = true, sink "a" { type = "file", format = "json", path = "/dev/stdout", ` +
			`delivery_guarantee = "best-effort", ` + more + ` } }`
	}
	insecure := func(change string) (names []string) {
		cfg, _, err := config.Load(config.Sources{Dev: true, Fragments: []string{`acl { enabled = true, default_policy = "deny" }`, change}})
		if err != nil {
			t.Fatal(err)
		}
		settings := reflect.ValueOf(configuredSettings(&cfg))
		for _, f := range reflect.VisibleFields(settings.Type()) {
			if settings.FieldByIndex(f.Index).IsZero() {
				names = append(names, f.Name)
			}
		}
		return names
	}
	for _, c := range []struct{ field, secure, change string }{
		{"ACLs", "", `acl { enabled = false }`},
		{"DefaultDeny", "", `acl { default_policy = "allow" }`},
		{"DownPolicyDenies", "", `acl { down_policy = "allow" }`},
		{"NoPlainHTTP", `client_addr = "0.0.0.0", addresses { http = "::1 unix:///run/a" }`, `client_addr = "0.0.0.0"`},
		{"NoPlainGRPC", `client_addr = "0.0.0.0", ports { grpc = -1 }`, `addresses { grpc = "127.0.0.1 192.0.2.1" }`},
		{"GossipVerified", "", `encrypt_verify_incoming = false`},
		{"GossipVerified", "", `encrypt_verify_outgoing = false`},
		{"AuditsWrites", sink(`exclude = ["GET"]`), sink(`exclude = ["acl.*"]`)},
		{"AuditsWrites", sink(`exclude = ["GET", "accepted-reports"]`), sink(`exclude = ["GET", "proxy.report"]`)},
		{"AuditsWrites", sink(`include = ["*"]`), sink(`include = ["PUT"]`)},
	} {
		if slices.Contains(insecure(c.secure), c.field) || !slices.Contains(insecure(c.change), c.field) {
			t.Errorf("want %s to be true with %q, and false with %q", c.field, c.secure, c.change)
		}
	}
}
