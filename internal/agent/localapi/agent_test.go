package localapi_test

import (
	"errors"
	"maps"
	"testing"

	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/lib/logging"
)

// tokenFile has the last saved tokens, or fails.
type tokenFile struct {
	saved map[string]logging.Secret
	err   error
}

func (f *tokenFile) Save(tokens map[string]logging.Secret) error {
	if f.err != nil {
		return f.err
	}
	f.saved = maps.Clone(tokens)
	return nil
}

func TestAgentTokens_Set(t *testing.T) {
	const hint = ": the token type must be default, agent, agent_recovery, replication, config_file_service_registration or dns"
	for _, c := range []struct {
		name, kind, body string
		code             int
		text             string
		saved            string // kind with the saved token "new"
	}{
		{"the default token", "default", `{"Token":"new"}`, 200, "", localapi.TokenDefault},
		{"an old token name", "acl_token", `{"token":"new"}`, 200, "", localapi.TokenDefault},
		{"the old name of the recovery token", "agent_master", `{"Token":"new"}`, 200, "", localapi.TokenRecovery},
		{"the old name of the replication token", "acl_replication_token", `{"Token":"new"}`, 200, "", localapi.TokenReplication},
		{"an unknown kind", "bogus", `{"Token":"new"}`, 404, `Token "bogus" is unknown` + hint, ""},
		{"a token that cannot be set", "initial_management", `{"Token":"new"}`, 404, `Token "initial_management" is unknown` + hint, ""},
		{"an unknown field", "agent", `{"Nope":"new"}`, 400, `Request decode failed: json: unknown field "Nope"`, ""},
		{"no body", "agent", ``, 400, "Request decode failed: EOF: the request needs a body in JSON", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			var file tokenFile
			w := routestest.NewWorld(t, func(a *routestest.Served) { a.Node.Agent.Tokens = localapi.NewAgentTokens(nil, nil, &file) })
			rec := w.Call("PUT", "/v1/agent/token/"+c.kind, c.body, routestest.AsManagement)
			if rec.Code != c.code || rec.Body.String() != c.text {
				t.Fatalf("%d %s", rec.Code, rec.Body)
			}
			if c.code == 200 && rec.Header().Get("Content-Type") != "" {
				t.Fatalf("headers %v", rec.Header())
			}
			if file.saved[c.saved] != "new" && c.saved != "" || c.saved == "" && file.saved != nil {
				t.Fatalf("saved %d", len(file.saved))
			}
		})
	}
}

func TestAgentTokens_Persisted(t *testing.T) {
	var file tokenFile
	tokens := localapi.NewAgentTokens(map[string]logging.Secret{localapi.TokenAgent: "a", localapi.TokenDNS: "", localapi.TokenDefault: "d"}, map[string]logging.Secret{localapi.TokenReplication: "r", localapi.TokenAgent: "b"}, &file)
	routestest.Check(t, tokens.Set(localapi.TokenRecovery, "s"))
	if want := map[string]logging.Secret{localapi.TokenReplication: "r", localapi.TokenAgent: "b", localapi.TokenRecovery: "s"}; !maps.Equal(file.saved, want) {
		t.Errorf("%d saved: the configuration's are among them", len(file.saved))
	}
	routestest.Check(t, tokens.Set(localapi.TokenAgent, ""))
	if tokens.Get(localapi.TokenAgent) != "" || file.saved[localapi.TokenAgent] != "" {
		t.Error("an empty one does not clear it")
	}
	tokens.Configure(localapi.TokenDefault, "e")
	tokens.Configure(localapi.TokenReplication, "another")
	if tokens.Get(localapi.TokenDefault) != "e" || tokens.Get(localapi.TokenReplication) != "r" {
		t.Error("a changed configuration does not count, or counts above what was set")
	}
}

func TestAgentTokens_SaveFails(t *testing.T) {
	w := routestest.NewWorld(t, func(a *routestest.Served) {
		a.Node.Agent.Tokens = localapi.NewAgentTokens(map[string]logging.Secret{localapi.TokenAgent: "old"}, nil, &tokenFile{err: errors.New("disk full")})
	})
	if rec := w.Call("PUT", "/v1/agent/token/agent", `{"Token":"new"}`, routestest.AsManagement); rec.Code != 500 {
		t.Fatalf("%d %s", rec.Code, rec.Body)
	}
	if w.API.Node.Agent.Tokens.Get(localapi.TokenAgent) != "old" {
		t.Fatal("the token was set all the same")
	}
}

func TestReload_Error(t *testing.T) {
	w := routestest.NewWorld(t, func(a *routestest.Served) {
		a.Node.Agent.Reload = func() ([]string, error) { return nil, errors.New("a.hcl: invalid config key bogus") }
	})
	rec := w.Call("PUT", "/v1/agent/reload", "", routestest.AsManagement)
	if rec.Code != 500 || rec.Body.String() != "a.hcl: invalid config key bogus" {
		t.Fatalf("%d %s", rec.Code, rec.Body)
	}
}

func TestAgentRoutes_NodePermission(t *testing.T) {
	w := routestest.NewWorld(t)
	other := w.Token("other", `agent "n2" { policy = "write" }`)
	reader := w.Token("reader", `agent "n1" { policy = "read" }`)
	writer := w.Token("writer", `agent "n1" { policy = "write" }`)
	for _, c := range []struct {
		name, method, path, token string
		code                      int
	}{
		{"another node's token reads", "GET", "/v1/agent/self", other, 403},
		{"another node's token writes", "PUT", "/v1/agent/reload", other, 403},
		{"a reader reads", "GET", "/v1/agent/self", reader, 200},
		{"a reader writes", "PUT", "/v1/agent/leave", reader, 403},
		{"a writer writes", "PUT", "/v1/agent/leave", writer, 200},
	} {
		if rec := w.Call(c.method, c.path, "", "X-Consul-Token: "+c.token); rec.Code != c.code {
			t.Errorf("%s: %d %s", c.name, rec.Code, rec.Body)
		}
	}
}
