package consul

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/consul/acl"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

const (
	loginID = "aaaaaaaa-0000-4000-8000-000000000000"

	allowedSteps = `{"AuthMethod":"ecs","Type":"aws-iam","Namespace":"default","Partition":"ecs","Allowed":true,` +
		`"Identity":{"Principal":"arn:aws:iam::1:role/web","UniqueID":"AROA1","Account":"1","Values":{"entity_name":"web","entity_tags.ns":"team"},"ProofUsedBy":"138c06b4-05c8-a868-20a5-d6b9c3140c17"},` +
		`"NamespaceRules":[{"Selector":"account_id == \"2\"","BindNamespace":"x","Matches":false},{"Selector":"","BindNamespace":"${entity_tags.ns}","Matches":true,"Namespace":"team"}],` +
		`"BindingRules":[{"ID":"r1","Selector":"","BindType":"service","BindName":"${entity_name}","Matches":true,"Name":"web"},` +
		`{"ID":"r2","Selector":"entity_name == x","BindType":"role","BindName":"ops","Matches":false},` +
		`{"ID":"r3","Selector":"","BindType":"role","BindName":"ops","Matches":true,"Name":"ops","Missing":true},` +
		`{"ID":"r4","Selector":"","BindType":"templated-policy","BindName":"builtin/service","Matches":true,"Name":"builtin/service","Variable":"web"}],"Omitted":3,` +
		`"Gains":{"Namespace":"team","Partition":"ecs","ServiceIdentities":[{"ServiceName":"web"}],"TemplatedPolicies":[{"TemplateName":"builtin/service","TemplateVariables":{"name":"web"}}],"Local":true,"ExpirationTime":"2030-01-02T04:04:05Z"}}`

	refusedSteps = `{"ID":"` + loginID + `","Time":"2030-01-02T03:04:05Z","AuthMethod":"ecs","Type":"aws-iam","Namespace":"default","Partition":"default","Allowed":false,` +
		`"Reason":"invalid bind name: \"a.b\"","Change":"exclude this identity in the selector of binding rule r1, ` +
		`or give it a valid value for ${entity_name}",` +
		`"Identity":{"Values":{"entity_name":"a.b"}},"BindingRules":[{"ID":"r1","Selector":"","BindType":"service","BindName":"${entity_name}","Matches":true,"Error":"invalid bind name: \"a.b\""}]}`

	unknownSteps = `{"AuthMethod":"nosuch","Namespace":"default","Partition":"default","Allowed":false,"Reason":"ACL not found: ` +
		`auth method \"nosuch\" not found","Change":"check the name and the namespace of the auth method, or create it"}`
)

func TestAuthMethodExplain(t *testing.T) {
	const explain = "POST /v1/acl/login/explain"
	bearer := clitest.File(t, "bearer", " proof\n")
	for _, c := range []struct {
		name string
		args []string
		play clitest.Answers
		line string
		body string
	}{
		{"auth_method_explain", []string{"-name", "ecs", "-bearer-token-file", bearer, "-meta", "k=v"}, clitest.Answers{explain: allowedSteps}, explain,
			`{"AuthMethod":"ecs","BearerToken":"proof","Meta":{"k":"v"}}`},
		{"auth_method_explain_by_hand", []string{"-name", "nosuch", "-identity", "entity_name=web", "-identity", "entity_tags.a=b=c", "-partition", "ecs"}, clitest.Answers{explain + "?partition=ecs": unknownSteps}, explain + "?partition=ecs",
			`{"AuthMethod":"nosuch","Identity":{"entity_name":"web","entity_tags.a":"b=c"},"Meta":null,"BearerToken":null}`},
		{"auth_method_explain_refused", []string{"-login-id", loginID}, clitest.Answers{"GET /v1/acl/login/" + loginID: refusedSteps}, "", ""},
		{"auth_method_explain_json", []string{"-login-id", loginID, "-format", "json"}, clitest.Answers{"GET /v1/acl/login/" + loginID: refusedSteps}, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			api := clitest.NewAPI(t, c.play)
			got := api.Run(t, append([]string{"acl", "auth-method", "explain"}, c.args...)...)
			if got.Code != 0 {
				t.Fatal(got.Err)
			}
			clitest.Golden(t, c.name, got.Out)
			clitest.CheckOutput(t, c.play, append([]string{"acl", "auth-method", "explain"}, c.args...)...)
			if c.line != "" {
				api.Body(t, c.line, c.body)
			}
		})
	}
}

func TestAuthMethodExplain_AWS(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{"POST /v1/acl/login/explain": allowedSteps})
	w := api.At()
	w.Root = &command.Command{Name: "consul", Sub: acl.Commands(func(context.Context, awsiam.BearerInput, authmethod.RequiredAudience) (logging.Secret, string, error) {
		return "signed", "", nil
	})}
	if got := w.Run(t, "acl", "auth-method", "explain", "-name", "ecs", "-aws-auto-bearer-token"); got.Code != 0 {
		t.Fatal(got.Err)
	}
	api.Body(t, "POST /v1/acl/login/explain", `{"AuthMethod":"ecs","BearerToken":"signed"}`)
}

func TestTokenRenew_Errors(t *testing.T) {
	for _, c := range []struct {
		command string
		play    clitest.Answers
		err     string
	}{
		{"acl auth-method explain", nil, "Must specify either the -name parameter or -login-id\n"},
		{"acl auth-method explain -name a -login-id b", nil, "Must specify either the -name parameter or -login-id\n"},
		{"acl auth-method explain -name a", nil, "Missing required '-bearer-token-file' flag\n"},
		{"acl auth-method explain -name a -identity x", nil, "invalid value \"x\" for flag -identity: Missing \"=\" value in argument: x\n"},
		{"acl auth-method explain -name a -identity x=y -aws-auto-bearer-token", nil, "Cannot use '-identity' with a bearer token\n"},
		{"acl auth-method explain -name a -bearer-token-file nosuch", nil, "open nosuch: no such file or directory\n"},
		{"acl auth-method explain -login-id x -format y", nil, "Unknown format: y\nUse pretty or json.\n"},
		{"acl auth-method explain -login-id x",
			clitest.Answers{"GET /v1/acl/login/x": "404 no denied login with this ID was found: only recent ones are kept"},
			"Error explaining the login: Unexpected response code: 404 (no denied login with this ID was found: only recent ones are kept)\n"},
		{"acl token renew x", nil, "Should have no non-flag arguments.\n"},
		{"acl token renew", clitest.Answers{"POST /v1/acl/token/renew": "403 Permission denied: token wasn't created via login"},
			"Error renewing token: Unexpected response code: 403 (Permission denied: token wasn't created via login)\n"},
		{"acl token list -limit 5", clitest.Answers{"GET /v1/acl/tokens?limit=5": "403 no"}, "Failed to retrieve the token list: Unexpected response code: 403 (no)\n"},
	} {
		got := clitest.NewAPI(t, c.play).Run(t, strings.Fields(c.command)...)
		if got.Code != 1 || !strings.HasPrefix(got.Err, c.err) || got.Out != "" {
			t.Errorf("%s: %+v", c.command, got)
		}
	}
}

func TestTokenRenew(t *testing.T) {
	api := clitest.NewAPI(t, clitest.Answers{"POST /v1/acl/token/renew": tokenA})
	got := api.Run(t, "acl", "token", "renew", "-token-file", clitest.File(t, "token", "352fa8e0-262f-faa6-4a9b-8121f346438e\n"))
	if got.Code != 0 || !strings.Contains(got.Out, "Expiration Time:  2030-01-02 04:04:05.169809101 +0000 UTC\n") {
		t.Errorf("got %+v", got)
	}
	if sent := api.Last(t).Token; sent != "352fa8e0-262f-faa6-4a9b-8121f346438e" {
		t.Errorf("sent %q", sent)
	}
}

// answerWith returns a mock API with one response with an additional header.
func answerWith(t *testing.T, status int, body, name, value string) *clitest.API {
	f := &clitest.API{Server: httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(name, value)
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}))}
	t.Cleanup(f.Close)
	return f
}

func TestTokenList_Pagination(t *testing.T) {
	api := answerWith(t, 200, "["+tokenA+"]", "X-Lictor-Next-Page", "NEXT")
	got := api.Run(t, "acl", "token", "list", "-limit", "1")
	if got.Code != 0 || got.Err != "There are more tokens. For the next page, use -after NEXT\n" ||
		!strings.Contains(got.Out, "138c06b4-05c8-a868-20a5-d6b9c3140c17") {
		t.Errorf("got %+v", got)
	}
	last := clitest.NewAPI(t, clitest.Answers{"GET /v1/acl/tokens?after=NEXT&limit=1&ns=%2A": "[" + tokenB + "]"})
	if got := last.Run(t, "acl", "token", "list", "-limit", "1", "-after", "NEXT", "-namespace", "*"); got.Code != 0 || got.Err != "" {
		t.Errorf("got %+v", got)
	}
}

func TestLogin_ErrorNamesExplainCommand(t *testing.T) {
	api := answerWith(t, 403, "Permission denied", "X-Lictor-Login-Id", loginID)
	got := api.Run(t, "login", "-method", "m", "-bearer-token-file", clitest.File(t, "bearer", "x"), "-token-sink-file", filepath.Join(t.TempDir(), "token"))
	want := "Error logging in: Unexpected response code: 403 (Permission denied)\nTo see why: consul acl auth-method explain -login-id " + loginID + "\n"
	if got.Code != 1 || got.Err != want || got.Out != "" {
		t.Errorf("got %+v", got)
	}
}
