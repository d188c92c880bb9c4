package loginapi_test

import (
	"testing"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/internal/auth/oidc"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A server that becomes the leader while an issuer is unavailable accepts its tokens, even after a change of the auth
// method.
func TestLogin_IssuerUnavailableOnANewLeader(t *testing.T) {
	w, issuer := apitest.NewWorld(t), jwttest.New(t)
	w.Clock = time.Now()
	server := func() (*loginapi.AuthMethods, *loginapi.Logins) {
		verifiers := &loginapi.Verifiers{Types: []authmethod.Type{&oidc.JWT{Issuers: &jwt.Issuers{}}}}
		return &loginapi.AuthMethods{Backend: w.Backend, Verifiers: verifiers}, &loginapi.Logins{Backend: w.Backend, Verifiers: verifiers}
	}
	leader, _ := server()
	follower, next := server()
	_, restarted := server()
	method := authmethod.Method{Name: "m", Type: "jwt", Scope: w.In("team", "shop"), Config: map[string]any{
		"OIDCDiscoveryURL": issuer.URL, "OIDCDiscoveryCACert": issuer.CACert, "JWTSupportedAlgs": "ES256",
	}}
	apitest.Must(leader.Set(apitest.Ctx, w.Root, "", method, nil))(t)
	w.Rules.Verifiers = leader.Verifiers
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "web", Scope: method.Scope})
	if err := follower.RefreshKeys(apitest.Ctx, memdb.NewWatchSet()); err != nil {
		t.Fatal(err)
	}
	issuer.SetDown(true)
	login := func(e *loginapi.Logins) error {
		_, err := e.Login(apitest.Ctx, loginapi.LoginRequest{
			Scope: method.Scope, AuthMethod: "m", BearerToken: logging.Secret(issuer.Sign(t, map[string]any{"sub": "web", "iat": w.Clock.Unix()})),
		})
		return err
	}
	if err := login(next); err != nil {
		t.Error(err)
	}
	method.Config["BoundIssuer"] = issuer.URL
	apitest.Must(follower.Set(apitest.Ctx, w.Root, "", method, nil))(t)
	if err := login(next); err != nil {
		t.Errorf("after a change of the auth method: %v", err)
	}
	if err := login(restarted); errs.KindOf(err) != errs.Unavailable {
		t.Errorf("a server that never knew the keys: %v", err)
	}
	method.Scope, method.Config = tenancy.Default, map[string]any{"JWKSURL": issuer.URL + "/other", "JWKSCACert": issuer.CACert}
	if _, err := follower.Set(apitest.Ctx, w.Root, "", method, nil); errs.KindOf(err) != errs.Invalid {
		t.Errorf("an auth method whose issuer has never answered: %v", err)
	}
}
