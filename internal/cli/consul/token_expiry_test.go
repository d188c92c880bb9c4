package consul

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/shellquote/shelltest"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/finding"
)

func TestTokenExpires_CommandCreatesSuccessor(t *testing.T) {
	const (
		in       = "?partition=pay&ns=team"
		lifetime = 30 * 24 * time.Hour
	)
	for name, c := range map[string]struct {
		token     string
		noCommand bool
	}{
		"links": {token: `{"Name":"ci","Description":"Ann's $(job)","Local":true,"Roles":[{"Name":"r"}],
			"Policies":[{"Name":"p"},{"Name":"deleted"},{"Name":"builtin/global-read-only"}]}`},
		"identities": {token: `{"ServiceIdentities":[{"ServiceName":"api","Datacenters":["dc1","dc2"]},{"ServiceName":"web"}]}`},
		"template":   {token: `{"TemplatedPolicies":[{"TemplateName":"builtin/service","TemplateVariables":{"name":"web"}}]}`},
		"template for one datacenter": {
			token:     `{"TemplatedPolicies":[{"TemplateName":"builtin/service","TemplateVariables":{"name":"web"},"Datacenters":["dc2"]}]}`,
			noCommand: true,
		},
		"no grants": {token: `{}`, noCommand: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := routestest.NewWorld(t)
			w.Must("PUT", "/v1/partition", `{"Name":"pay"}`, nil)
			w.Must("PUT", "/v1/namespace?partition=pay", `{"Name":"team"}`, nil)
			w.Must("PUT", "/v1/acl/role"+in, `{"Name":"r"}`, nil)
			w.Must("PUT", "/v1/acl/policy"+in, `{"Name":"p"}`, nil)
			var deleted acl.Link
			w.Must("PUT", "/v1/acl/policy"+in, `{"Name":"deleted"}`, &deleted)
			var old acl.Token
			w.Must("PUT", "/v1/acl/token"+in, c.token, &old)
			old.ExpirationTime = new(time.Now().Add(time.Hour))
			old.CreateTime = old.ExpirationTime.Add(-lifetime)
			w.Must("DELETE", "/v1/acl/token/"+old.AccessorID+in, "", nil)
			if _, err := w.Raft.Propose(t.Context(), fsm.TokenSet{Token: old, Create: true}); err != nil {
				t.Fatal(err)
			}
			w.Must("DELETE", "/v1/acl/policy/"+deleted.ID+in, "", nil)

			found := expiringTokens(w)
			if len(found) != 1 || (found[0].Command == "") != c.noCommand {
				t.Fatalf("findings = %#v, want one, without a command: %t", found, c.noCommand)
			}
			if c.noCommand {
				return
			}
			shell := clitest.Environment{Env: map[string]string{
				"CONSUL_HTTP_ADDR": w.Listen(httpserver.Limits{}), "CONSUL_HTTP_TOKEN": routestest.Management,
			}}
			result := shell.Run(t, append(shelltest.Arguments(t, found[0].Command), "-format=json")...)
			var successor acl.Token
			if err := json.Unmarshal([]byte(result.Out), &successor); err != nil {
				t.Fatalf("%s: %v: %s", found[0].Command, err, result.Err)
			}

			if got := successor.ExpirationTime.Sub(successor.CreateTime); got != lifetime {
				t.Errorf("lifetime = %v, want %v", got, lifetime)
			}
			if got, want := grantsOf(w, successor.AccessorID+in), grantsOf(w, old.AccessorID+in); !reflect.DeepEqual(got, want) {
				t.Errorf("%s creates %v, want %v", found[0].Command, got, want)
			}
			w.Must("DELETE", "/v1/acl/token/"+old.AccessorID+in, "", nil)
			if left := expiringTokens(w); len(left) > 0 {
				t.Errorf("findings after the replacement = %v, want none", left)
			}
		})
	}
}

func expiringTokens(w *routestest.World) (found []finding.Finding) {
	var concerns []attentionapi.Concern
	w.Must("GET", "/v1/operator/attention?partition=pay", "", &concerns)
	for _, c := range concerns {
		for _, f := range c.Items {
			if f.Code == finding.TokenExpires {
				found = append(found, f)
			}
		}
	}
	return found
}

// grantsOf returns a token without the fields in which any two differ.
func grantsOf(w *routestest.World, accessor string) (token map[string]any) {
	w.Must("GET", "/v1/acl/token/"+accessor, "", &token)
	for _, field := range []string{"AccessorID", "SecretID", "CreateTime", "ExpirationTime", "CreateIndex", "ModifyIndex", "Hash"} {
		delete(token, field)
	}
	return token
}
