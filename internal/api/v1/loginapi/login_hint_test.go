package loginapi_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Each denied login has the command to permit the login.
func TestDeniedLogin_Command(t *testing.T) {
	for _, c := range []struct {
		name, bearer, rule string
		command            string
	}{
		{"a principal that is not trusted", "refused", "", `consul acl auth-method update -name m -config '{"Trusted":["it'\''s few","role/untrusted"]}' -namespace team`},
		{"no binding rule", "entity_name=web", "",
			`consul acl binding-rule create -method m -selector 'account_id == "" and entity_name == "web" and entity_tags.ns == "" and entity_tags.service == ""' -bind-type service -bind-name web -namespace team`},
		{"a missing tag", "entity_name=web", "${entity_tags.service}", "aws iam tag-role --role-name web --tags Key=service,Value=web"},
		{"no binding rule for a role of CloudFormation", "entity_name=App-WebRole-1X", "",
			`consul acl binding-rule create -method m -selector 'account_id == "" and entity_name == "App-WebRole-1X" and entity_tags.ns == "" and entity_tags.service == ""' -bind-type service -bind-name app-webrole-1x -namespace team`},
		{"no binding rule, and no name of a service", "entity_name=web.task", "", ""},
		{"the second tag is missing", "entity_name=web entity_tags.ns=a", "${entity_tags.ns}-${entity_tags.service}", "aws iam tag-role --role-name web --tags Key=service,Value=web"},
		{"an invalid name", "entity_name=web entity_tags.service=a.b", "${entity_tags.service}", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			team := w.In("default", "team")
			apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Config: map[string]any{"Trusted": []any{"it's few"}}, Scope: team}, nil))(t)
			if c.rule != "" {
				w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: c.rule, Selector: `entity_tags.service != ""`, Scope: team})
			}
			_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: team, AuthMethod: "m", BearerToken: logging.Secret(c.bearer)})
			var denied *loginapi.DeniedError
			if !errors.As(err, &denied) {
				t.Fatal(err)
			}
			got := apitest.Must(w.Logins.DeniedLogin(apitest.Ctx, w.Root, team, denied.ID))(t)
			if got.Command != c.command {
				t.Errorf("got command %s\nwant %s", got.Command, c.command)
			}
			if c.bearer == "refused" && (got.Principal != "role/untrusted" || strings.Join(got.Trusted, " ") != "role/web") {
				t.Errorf("got %+v", got.LoginSteps)
			}
		})
	}
}

// When the auth method trusts a denied principal, the denial is no longer reported as a problem.
func TestDeniedLogins_TrustedLater(t *testing.T) {
	w := apitest.NewWorld(t)
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, nil))(t)
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "web"})
	login := func(bearer string) {
		_, _ = w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: logging.Secret(bearer)})
	}
	for _, principal := range []string{"role/untrusted", "role/consul-ecs/untrusted"} { // with entity details it has its path
		login("refused")
		if got := len(w.Logins.DeniedLogins(w.Root, tenancy.Default)); got != 1 {
			t.Fatalf("%d denied logins", got)
		}
		login("entity_name=" + principal)
		if got := len(w.Logins.DeniedLogins(w.Root, tenancy.Default)); got != 0 {
			t.Errorf("%d denied logins after a successful one of %s", got, principal)
		}
	}
}

// A command replaces the whole configuration of an auth method. It must neither trust again what was removed since the
// login, nor revert the command for another login.
func TestDeniedLogins_ChangedAuthMethod(t *testing.T) {
	w := apitest.NewWorld(t)
	trust := func(names ...string) {
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "m", authmethod.Method{Name: "m", Type: "aws-iam", Config: map[string]any{"Trusted": names}, Scope: tenancy.Default}, nil))(t)
	}
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Config: map[string]any{"Trusted": []string{"role/old"}}, Scope: tenancy.Default}, nil))(t)
	ids := map[string]string{}
	for _, bearer := range []string{"refused-1", "refused-2"} {
		_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: logging.Secret(bearer)})
		var denied *loginapi.DeniedError
		if !errors.As(err, &denied) {
			t.Fatal(err)
		}
		ids[bearer] = denied.ID
	}
	trust("role/new")
	const want = `consul acl auth-method update -name m -config '{"Trusted":["role/new","role/untrusted-2"]}'`
	if got := apitest.Must(w.Logins.DeniedLogin(apitest.Ctx, w.Root, tenancy.Default, ids["refused-2"]))(t); got.Command != want {
		t.Errorf("got command %s\nwant %s", got.Command, want)
	}
	list := w.Logins.DeniedLogins(w.Root, tenancy.Default)
	if len(list) != 2 || list[0].Command != want || list[1].Command != "" {
		t.Errorf("got %d logins with the commands %q and %q", len(list), list[0].Command, list[1].Command)
	}
}
