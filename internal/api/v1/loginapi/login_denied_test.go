package loginapi_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// TestDeniedLogins_ManyOfOneSource denies more logins of a single identity, source or auth method than the list can hold.
func TestDeniedLogins_ManyOfOneSource(t *testing.T) {
	type login struct{ source, method, bearer string }
	quiet := login{"10.0.0.1", "m", "entity_name=quiet"}
	unproven := login{"10.0.0.1", "m", "refused"}
	for _, c := range []struct {
		name  string
		quiet login
		noisy func(i int) login
		shown int // maximum position of the entry with few denied logins
	}{
		{"an identity from the same source", quiet, func(int) login { return login{"10.0.0.1", "m", "entity_name=noisy"} }, 1},
		{"many identities from another source", quiet, func(i int) login { return login{"10.0.0.2", "m", fmt.Sprint("entity_name=n", i)} }, 1},
		{"another auth method", quiet, func(i int) login { return login{fmt.Sprint("10.0.1.", i), "other", fmt.Sprint("entity_name=n", i)} }, 3 * loginapi.MaxDenied},
		{"logins without an identity", quiet, func(int) login { return unproven }, 0},
		{"made-up auth methods", unproven, func(i int) login { return login{"10.0.0.2", fmt.Sprint("x", i), "refused"} }, 1},
		{"another source without an identity", unproven, func(int) login { return login{"10.0.0.2", "m", "refused"} }, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			for _, name := range []string{"m", "other"} {
				apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: name, Type: "aws-iam", Scope: tenancy.Default}, nil))(t)
			}
			refuse := func(l login) string {
				_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: l.method, BearerToken: logging.Secret(l.bearer), Source: l.source})
				var refused *loginapi.DeniedError
				if !errors.As(err, &refused) {
					t.Fatal(err)
				}
				return refused.ID
			}
			id := refuse(c.quiet)
			for i := range 2 * loginapi.MaxDenied {
				refuse(c.noisy(i))
			}
			if _, err := w.Logins.DeniedLogin(apitest.Ctx, w.Root, tenancy.Default, id); err != nil {
				t.Error(err)
			}
			for i, r := range w.Logins.DeniedLogins(w.Root, tenancy.Default) {
				if r.ID == id {
					if i > c.shown {
						t.Errorf("%d others are listed before it", i)
					}
					return
				}
			}
			t.Error("it is not in the list")
		})
	}
}

func TestAudience_RateLimit(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Login(t)
	w.Logins.SourceRate = &limit.Rate{PerSecond: 0.001}
	ask := func(source string) error {
		_, err := w.Logins.Audience(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", Source: source})
		return err
	}
	if err := ask("a"); err != nil {
		t.Error(err)
	}
	if err := ask("a"); errs.KindOf(err) != errs.Throttled {
		t.Errorf("above the rate: %v", err)
	}
	if err := ask("b"); err != nil {
		t.Errorf("another source: %v", err)
	}
	if _, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web", Source: "a"}); err != nil {
		t.Errorf("the login that follows: %v", err)
	}
}

// TestDeniedLogins_Resolved fixes the cause of a denied login: by a rule, or in the identity.
func TestDeniedLogins_Resolved(t *testing.T) {
	w := apitest.NewWorld(t)
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, nil))(t)
	login := func(bearer string) error {
		_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: logging.Secret(bearer), Source: "10.0.0.1"})
		return err
	}
	left := func(what string, refusals, accepted int) {
		t.Helper()
		all := w.Logins.DeniedLogins(w.Root, tenancy.Default)
		n := 0
		for _, r := range all {
			if w.Logins.Accepts(apitest.Ctx, r) {
				n++
			}
		}
		if len(all) != refusals || n != accepted {
			t.Errorf("%s: %d refused logins, of which %d would succeed; want %d and %d", what, len(all), n, refusals, accepted)
		}
	}
	for _, bearer := range []string{"entity_name=web", "entity_name=other", "refused"} {
		if login(bearer) == nil {
			t.Fatalf("%s succeeds without a rule", bearer)
		}
	}
	left("without a rule", 3, 0)
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "web", Selector: `entity_name == "web"`})
	left("with a rule", 3, 1)
	if err := login("entity_name=web"); err != nil {
		t.Fatal(err)
	}
	left("after a login", 2, 0)
}
