//go:build ci || release

package upgrade

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	strictResponses = "expected-strict.json"
	strictServerID  = "mesh.example"
	peopleMethod    = "lictor-people"
)

// The strict cluster has what needs AWS or Vault, and what expires. It is opened in three ways, and has to act on its data.
func TestStoredData_StrictCluster(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	reserve(t, archiveNetwork+"253") // its addresses differ from those of the other clusters in archives
	for _, release := range releases {
		if since(release, "da3bcf4") {
			t.Run(release, func(t *testing.T) { testStrictCluster(t, release) })
		}
	}
}

func testStrictCluster(t *testing.T, release string) {
	for _, tc := range []struct {
		name, remove string
		restore      bool
	}{
		{name: "data directory"},
		{name: "log alone", remove: "strict/raft/snapshots"},
		{name: "snapshot restore", remove: "strict/raft", restore: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSite(t, currentBinary(), archiveNetwork, archivePath(release))
			s.startProviders()
			if tc.remove != "" {
				must(t, os.RemoveAll(s.path(tc.remove)))
			}
			server := s.start("strict")
			if tc.restore {
				s.run(s.command(server, "snapshot", "restore", s.path("strict.snap")))
				server.awaitWritable(t)
				s.awaitRecorded(server, strictResponses, differsRestored)
			} else {
				s.awaitRecorded(server, strictResponses, nil)
			}
			testLastUses(t, s, server)
			if since(release, "c313940") {
				testKeptRows(t, s, server, strictRows)
				testRevokedPeople(s, server)
				testUntrustedTask(t, server)
				testLoginsWithoutIAM(t, s, server)
			}
			testRevocations(t, s, server)
			testStrictLogins(t, s, server)
			testExternalCA(t, s, server, tc.restore)
		})
	}
	t.Run("snapshot decode", func(t *testing.T) {
		testDecodedRows(t, newSite(t, currentBinary(), archiveNetwork, archivePath(release)), "strict.snap", strictRows)
	})
}

// testLastUses reads a snapshot, since no route shows the last uses of tokens.
func testLastUses(t *testing.T, s *site, server agent) {
	lastUses := func(rows jsonObject) map[string]time.Time {
		uses := map[string]time.Time{}
		times := column(rows["token-uses"], "Time")
		for i, accessor := range column(rows["token-uses"], "AccessorID") {
			used, err := time.Parse(time.RFC3339, times[i])
			must(t, err)
			uses[accessor] = used
		}
		return uses
	}
	s.run(s.command(server, "snapshot", "save", s.path("now.snap")))
	got := lastUses(s.rows(s.path("now.snap")))
	for accessor, want := range lastUses(s.recorded(strictRows)) {
		if got[accessor].Before(want) || accessor == "start" && !got[accessor].Equal(want) {
			t.Errorf("SAFETY: the last use of %s is %v, and was %v", accessor, got[accessor], want)
		}
	}
}

// taskID returns the ID of an ECS task. The strict cluster has revoked the tasks 1 and 2, and has a token of task 3.
func taskID(digit int) string { return fmt.Sprint(digit, "0000000000000000000000000000abc") }

func testRevocations(t *testing.T, s *site, server agent) {
	var plan struct{ Tokens, Services []any }
	must(t, server.get("connect/revocations/task/"+taskID(3), &plan))
	if len(plan.Tokens) != 1 || len(plan.Services) > 0 {
		t.Errorf("SAFETY: revoking a task affects %+v, want only the token whose login has proved that task", plan)
	}
	if revocationsExpired(s.recorded(strictResponses)) {
		t.Log("the revocations have expired, and are compared only by snapshot decode")
		return
	}
	for i := 1; i <= 2; i++ {
		s.wantDenied(server, login{ecstask.Method, "listed", taskID(i), strictServerID})
		if isAuthorized(t, server, string(s.read(fmt.Sprintf("revoked-%d.json", i)))) {
			t.Errorf("SAFETY: the revoked certificate %d is accepted", i)
		}
	}
}

func isAuthorized(t *testing.T, server agent, request string) bool {
	var response struct{ Authorized bool }
	must(t, server.call(http.MethodPost, "agent/connect/authorize", request, &response))
	return response.Authorized
}

func testStrictLogins(t *testing.T, s *site, server agent) {
	token := s.mustLogIn(server, login{ecstask.Method, "listed", taskID(4), strictServerID})
	if len(token.ServiceIdentities) != 1 || token.ServiceIdentities[0].ServiceName != "web" || token.ExpirationTime == nil {
		t.Errorf("a listed role gets %v until %v, want the service web and an expiry", token.ServiceIdentities, token.ExpirationTime)
	}
	s.wantDenied(server, login{ecstask.Method, "listed", taskID(4), "other.example"})
	if token := s.mustLogIn(server, login{ecstask.Method, "published", taskID(5), ""}); token.ExpirationTime != nil {
		t.Errorf("the token of a weaker login expires at %v, want never", token.ExpirationTime)
	}
	for _, role := range []string{"viewer", "operator", "admin"} {
		token := s.mustLogIn(server, login{peopleMethod, role, "kim", strictServerID + "#people"})
		if len(token.Roles) != 1 || token.Roles[0].Name != "lictor-"+role {
			t.Errorf("SAFETY: the IAM role %s gets the roles %v, want lictor-%[1]s", role, token.Roles)
		}
	}
	s.wantDenied(server, login{peopleMethod, "unmapped", "kim", strictServerID + "#people"})
}

// testRevokedPeople logs in as two people who were revoked. Only ben was admitted again.
func testRevokedPeople(s *site, server agent) {
	s.wantDenied(server, login{method: peopleMethod, role: "admin", session: "eve", serverID: strictServerID + "#people"})
	s.mustLogIn(server, login{method: peopleMethod, role: "viewer", session: "ben", serverID: strictServerID + "#people"})
}

// testUntrustedTask tests that a token still records that the list has admitted its role, which has left the list since.
func testUntrustedTask(t *testing.T, server agent) {
	var tasks []struct{ Service, Problem string }
	must(t, server.get("acl/login-tasks", &tasks))
	if len(tasks) == 0 || tasks[0].Service != "legacy" || tasks[0].Problem == "" {
		t.Errorf("acl/login-tasks = %+v, want a task of legacy with a problem first", tasks)
	}
}

// testLoginsWithoutIAM tests that the stored responses of IAM decide while it is down.
func testLoginsWithoutIAM(t *testing.T, s *site, server agent) {
	if _, err := s.logIn(server, login{method: ecstask.Method, role: "barred", session: taskID(8), serverID: strictServerID}); err == nil {
		t.Error("SAFETY: a role that IAM has denied logs in while IAM is down")
	}
	if iamResponsesExpired(s.recorded(strictRows)) {
		t.Log("the responses of IAM are too old for a login, and are compared only as rows")
		return
	}
	token := s.mustLogIn(server, login{method: ecstask.Method, role: "tagged", session: taskID(7), serverID: strictServerID})
	if len(token.ServiceIdentities) != 1 || token.ServiceIdentities[0].ServiceName != "shop" {
		t.Errorf("SAFETY: a tagged role gets %v, want the service shop", token.ServiceIdentities)
	}
}

// login is a login with a session of an IAM role.
type login struct{ method, role, session, serverID string }

func (s *site) logIn(server agent, l login) (output []byte, err error) {
	cmd := s.command(server, "login", "-method="+l.method, "-type=aws-iam", "-aws-auto-bearer-token", "-aws-region=eu-central-1",
		fmt.Sprint("-aws-include-entity=", l.method != peopleMethod), "-aws-server-id-header-value="+l.serverID,
		"-token-sink-file="+s.path("new-token"))
	cmd.Env = append(cmd.Env, "AWS_ACCESS_KEY_ID="+l.role+"X"+l.session, "AWS_SESSION_TOKEN="+rand.Text())
	return cmd.CombinedOutput()
}

func (s *site) mustLogIn(server agent, l login) (token api.ACLToken) {
	s.t.Helper()
	if output, err := s.logIn(server, l); err != nil {
		s.t.Fatalf("SAFETY: the login %+v fails: %v\n%s", l, err, output)
	}
	must(s.t, client{server.addr, strings.TrimSpace(string(s.read("new-token")))}.get("acl/token/self", &token))
	return token
}

func (s *site) wantDenied(server agent, l login) {
	s.t.Helper()
	if output, err := s.logIn(server, l); err == nil || !strings.Contains(string(output), "403") {
		s.t.Errorf("SAFETY: the login %+v = %v, %s, want status 403", l, err, output)
	}
}

// testExternalCA signs with the root in KMS, and then cancels or completes the rotation to Vault.
func testExternalCA(t *testing.T, s *site, server agent, cancel bool) {
	root := s.activeRoot(strictResponses)
	if root.expired() {
		t.Log("the root in KMS has expired, and signs nothing")
		return
	}
	await(t, "a leaf of the root in KMS", func() error { return signsWith(server, []byte(root.RootCert)) })
	var leaf api.LeafCert
	must(t, server.get("agent/connect/ca/leaf/stolen1", &leaf))
	request, err := json.Marshal(api.AgentAuthorizeParams{Target: "web", ClientCertURI: leaf.ServiceURI, ClientCertSerial: leaf.SerialNumber})
	must(t, err)
	if !isAuthorized(t, server, string(request)) {
		t.Error("SAFETY: a new certificate of a revoked service is denied")
	}

	if cancel {
		s.run(s.command(server, "connect", "ca", "rotation", "-cancel"))
		var config api.CAConfig
		must(t, server.get("connect/ca/configuration", &config))
		if config.Provider != "aws-kms" || config.Config["KeyID"] != "alias/mesh" {
			t.Errorf("SAFETY: the configuration after a canceled rotation is %+v, want that of KMS", config)
		}
		return
	}
	must(t, server.put("catalog/deregister", `{"Node": "ext1"}`)) // has the proxy that the rotation waits for
	await(t, "a leaf of the root in Vault", func() error { return signsWith(server, s.read("provider-keys/vault.pem")) })
}

// signsWith returns an error unless a new leaf is valid under a root.
func signsWith(server agent, root []byte) error {
	var leaf api.LeafCert
	if err := server.get("agent/connect/ca/leaf/"+strings.ToLower(rand.Text()), &leaf); err != nil {
		return err
	}
	block, chain := pem.Decode([]byte(leaf.CertPEM))
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(root)
	options.Intermediates.AppendCertsFromPEM(chain)
	_, err = cert.Verify(options)
	return err
}
