package loginapi_test

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// proofUsedError returns the error text for a reused bearer token.
func usedBefore(method string) string {
	return `Permission denied: bearer token was used before, and auth method "` + method + `" has SingleUseTokens: ` +
		`create a new bearer token for each login`
}

func TestLease_SameAccessor(t *testing.T) {
	w := apitest.NewWorld(t)
	lease := map[string]any{"LeaseMetaKey": apitest.TaskKey}
	w.AddLeaseMethod("m", time.Hour, lease)
	w.AddLeaseMethod("other", time.Hour, lease)
	w.AddLeaseMethod("plain", time.Hour, nil)
	first := apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web id=u1", IdempotencyKey: "t1"}))(t)
	for _, c := range []struct {
		name string
		req  loginapi.LoginRequest
		same bool
	}{
		{"the same key", loginapi.LoginRequest{AuthMethod: "M", BearerToken: "entity_name=web id=u1", IdempotencyKey: "t1"}, true},
		{"another process of the same task", loginapi.LoginRequest{AuthMethod: "m", BearerToken: "entity_name=web id=u1", Meta: map[string]string{apitest.TaskKey: "t1", "more": "x"}}, false},
		{"the field overrides the meta", loginapi.LoginRequest{AuthMethod: "m", BearerToken: "entity_name=web id=u1", IdempotencyKey: "t1", Meta: map[string]string{apitest.TaskKey: "t2"}}, true},
		{"another task", loginapi.LoginRequest{AuthMethod: "m", BearerToken: "entity_name=web id=u1", Meta: map[string]string{apitest.TaskKey: "t2"}}, false},
		{"no task", loginapi.LoginRequest{AuthMethod: "m", BearerToken: "entity_name=web id=u1"}, false},
		{"another identity of the same name", loginapi.LoginRequest{AuthMethod: "m", BearerToken: "entity_name=web id=u2", Meta: map[string]string{apitest.TaskKey: "t1"}}, false},
		{"another account", loginapi.LoginRequest{AuthMethod: "m", BearerToken: "entity_name=web id=u1 account_id=2", Meta: map[string]string{apitest.TaskKey: "t1"}}, false},
		{"another method", loginapi.LoginRequest{AuthMethod: "other", BearerToken: "entity_name=web id=u1", Meta: map[string]string{apitest.TaskKey: "t1"}}, false},
		{"a method that does not ask for it", loginapi.LoginRequest{AuthMethod: "plain", BearerToken: "entity_name=web id=u1", Meta: map[string]string{apitest.TaskKey: "t1"}}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := w.CountTokens()
			c.req.Scope = tenancy.Default
			token := apitest.Must(w.Logins.Login(apitest.Ctx, c.req))(t)
			if (token.AccessorID == first.AccessorID) != c.same || (w.CountTokens() == before) != c.same {
				t.Errorf("accessor %s, first %s, %d tokens more", token.AccessorID, first.AccessorID, w.CountTokens()-before)
			}
			if token.SecretID == first.SecretID || !w.Resolve(token.SecretID).Allowed(tenancy.Default, acl.ServiceWrite, "web") {
				t.Error("the secret is not a new one that works")
			}
			if _, err := w.Resolver.Resolve(apitest.Ctx, first.SecretID); (err != nil) != c.same {
				t.Errorf("the first secret: %v", err)
			}
			if c.same {
				first = token
			}
		})
	}
	_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web", IdempotencyKey: "t1"})
	apitest.WantError(t, err, errs.Invalid,
		`auth method "m" reports no unique ID for the caller, so the login cannot use IdempotencyKey or LeaseMetaKey`)

	if err := w.Methods.Delete(apitest.Ctx, w.Root, tenancy.Default, "m", nil); err != nil {
		t.Fatal(err)
	}
	w.AddLeaseMethod("m", time.Hour, lease)
	token := apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web id=u1", IdempotencyKey: "t1"}))(t)
	if token.AccessorID == first.AccessorID {
		t.Error("a method that was made anew has the old one's accessors")
	}
}

// On ECS each process of a task logs in separately, two of them with the same bearer token.
func TestLease_ProcessesOfATask(t *testing.T) {
	w := apitest.NewWorld(t)
	w.AddLeaseMethod("m", time.Hour, map[string]any{"LeaseMetaKey": apitest.TaskKey})
	login := func(bearer logging.Secret) *acl.Token {
		t.Helper()
		w.Clock = w.Clock.Add(time.Second)
		return apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{
			Scope: tenancy.Default, AuthMethod: "m", BearerToken: bearer, Meta: map[string]string{apitest.TaskKey: "t1"},
		}))(t)
	}
	living := func(all []*acl.Token) (n int) {
		for _, token := range all {
			if _, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID); err == nil {
				n++
			}
		}
		return n
	}
	all := []*acl.Token{login("entity_name=web id=u1 proof=1"), login("entity_name=web id=u1 proof=1"), login("entity_name=web id=u1 proof=2")}
	if n := living(all); n != 3 {
		t.Fatalf("%d of 3 tokens live", n)
	}
	if err := w.Logins.Logout(apitest.Ctx, w.Resolve(all[0].SecretID), all[0].SecretID); err != nil {
		t.Fatal(err)
	}
	if n := living(all); n != 2 {
		t.Errorf("%d tokens live after one logout", n)
	}
	before := w.CountTokens()
	for range 20 { // repeated logins with lost responses
		all = append(all, login("entity_name=web id=u1 proof=3"))
	}
	if n := living(all); n != 8 || w.CountTokens()-before != 6 || living(all[len(all)-8:]) != 8 {
		t.Errorf("%d tokens live, %d more than before", n, w.CountTokens()-before)
	}
	w.Clock = w.Clock.Add(2 * time.Hour)
	if n := living(all); n != 0 {
		t.Errorf("%d tokens outlive their time", n)
	}
}

// Two concurrent logins of a task with the maximum number of tokens replace different ones.
func TestLease_ConcurrentLoginsAboveTheMaximum(t *testing.T) {
	w := apitest.NewWorld(t)
	w.AddLeaseMethod("m", time.Hour, map[string]any{"LeaseMetaKey": apitest.TaskKey})
	login := func() *acl.Token {
		t.Helper()
		w.Clock = w.Clock.Add(time.Second)
		return apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{
			Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web id=u1", Meta: map[string]string{apitest.TaskKey: "t1"},
		}))(t)
	}
	for range 8 {
		login()
	}
	var both [2]*acl.Token
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		both[1] = login()
	}
	both[0] = login()
	for i, token := range both {
		if _, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID); err != nil {
			t.Errorf("login %d: %v", i, err)
		}
	}
}

// A failing login does not affect the existing token of the task.
func TestAttack_FailingLoginWithALease(t *testing.T) {
	w := apitest.NewWorld(t)
	w.AddLeaseMethod("m", time.Hour, map[string]any{"LeaseMetaKey": apitest.TaskKey, "SingleUseTokens": true})
	login := func(ctx context.Context, bearer logging.Secret) (*acl.Token, error) {
		return w.Logins.Login(ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: bearer, IdempotencyKey: "t1"})
	}
	token := apitest.Must(login(apitest.Ctx, "entity_name=web id=u1 proof=1"))(t)
	works := func(after string) {
		t.Helper()
		if _, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID); err != nil {
			t.Fatalf("after %s: %v", after, err)
		}
	}
	_, err := login(apitest.Ctx, "entity_name=web id=u1 proof=1")
	apitest.WantError(t, err, errs.Denied, usedBefore("m")+"; "+taskrole.WeakerAdvice)
	works("a replay")
	_, err = login(apitest.Ctx, "refused")
	apitest.WantError(t, err, errs.Denied, "IAM principal is not trusted")
	works("a refusal")
	canceled, cancel := context.WithCancel(apitest.Ctx)
	w.Raft.Before = func(cmd fsm.Command) {
		if _, ok := cmd.(fsm.Login); ok {
			cancel()
		}
	}
	before := w.CountTokens()
	if _, err = login(canceled, "entity_name=web id=u1 proof=2"); err == nil {
		t.Fatal("a login without a caller succeeds")
	}
	w.Raft.Before = nil
	if n := w.CountTokens(); n > before {
		t.Errorf("%d tokens, %d before", n, before)
	}
	again := apitest.Must(login(apitest.Ctx, "entity_name=web id=u1 proof=3"))(t)
	if again.AccessorID != token.AccessorID {
		t.Error("another accessor")
	}
}

func TestLease_ConcurrentLoginsWithOneKey(t *testing.T) {
	w := apitest.NewWorld(t)
	w.AddLeaseMethod("m", time.Hour, map[string]any{"LeaseMetaKey": apitest.TaskKey})
	before := w.CountTokens()
	secrets := make([]logging.Secret, 16)
	var all sync.WaitGroup
	for i := range secrets {
		all.Go(func() {
			token, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web id=u1", IdempotencyKey: "t1"})
			if err != nil {
				t.Error(err)
				return
			}
			secrets[i] = token.SecretID
		})
	}
	all.Wait()
	working := 0
	for _, secret := range secrets {
		if _, err := w.Resolver.Resolve(apitest.Ctx, secret); err == nil {
			working++
		}
	}
	if n := w.CountTokens() - before; n != 1 || working != 1 {
		t.Errorf("%d tokens, %d secrets work", n, working)
	}
}

func TestLease_ConcurrentLoginsOfATask(t *testing.T) {
	w := apitest.NewWorld(t)
	w.AddLeaseMethod("m", time.Hour, map[string]any{"LeaseMetaKey": apitest.TaskKey})
	secrets := make([]logging.Secret, 8)
	var all sync.WaitGroup
	for i := range secrets {
		all.Go(func() {
			token, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{
				Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web id=u1", Meta: map[string]string{apitest.TaskKey: "t1"},
			})
			if err != nil {
				t.Error(err)
				return
			}
			secrets[i] = token.SecretID
		})
	}
	all.Wait()
	for i, secret := range secrets {
		if _, err := w.Resolver.Resolve(apitest.Ctx, secret); err != nil {
			t.Errorf("login %d: %v", i, err)
		}
	}
}

// A reused bearer token is denied by every method with single use: on this server, after a restore from its snapshot,
// and after use with another method.
func TestAttack_ReplayedBearerTokens(t *testing.T) {
	w := apitest.NewWorld(t)
	once := map[string]any{"SingleUseTokens": true}
	w.AddLeaseMethod("stock", time.Hour, nil)
	w.AddLeaseMethod("once", time.Hour, once)
	w.AddLeaseMethod("once-too", time.Hour, once)
	login := func(w *apitest.World, method string, bearer logging.Secret) error {
		_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: method, BearerToken: bearer})
		return err
	}
	used := usedBefore("once")
	for _, c := range []struct {
		name, method string
		bearer       logging.Secret
		want         string
	}{
		{"first at a stock method", "stock", "entity_name=a proof=1", ""},
		{"accepted again by the first method", "stock", "entity_name=a proof=1", ""},
		{"first use with a method for single use", "once", "entity_name=a proof=1", used},
		{"another proof", "once", "entity_name=a proof=2", ""},
		{"again", "once", "entity_name=a proof=2", used},
		{"wrapped in another way", "once", "proof=2  entity_name=a", used},
		{"at a second method", "once-too", "entity_name=a proof=2", usedBefore("once-too")},
		{"at a stock method", "stock", "entity_name=a proof=2", "Permission denied: bearer token was used before"},
		{"a token without proof", "once", "entity_name=a",
			`Permission denied: auth method "once" cannot detect the reuse of this bearer token: disable SingleUseTokens on it`},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := w.CountTokens()
			apitest.WantError(t, login(w, c.method, c.bearer), errs.Denied, c.want)
			if made := w.CountTokens() - before; made != 0 && c.want != "" {
				t.Error("a refused login makes a token")
			}
		})
	}
	w.Clock = apitest.ProofEnds.Add(-time.Second)
	apitest.WantError(t, login(w, "once", "entity_name=a proof=2"), errs.Denied, used)

	restarted := apitest.Restart(t, w)
	apitest.WantError(t, login(restarted, "once", "entity_name=a proof=2"), errs.Denied, used)
	apitest.WantError(t, login(restarted, "once-too", "entity_name=a proof=1"), errs.Denied, usedBefore("once-too"))
	apitest.WantError(t, login(restarted, "once", "entity_name=a proof=3"), 0, "")

	got := apitest.Must(w.Logins.Explain(apitest.Ctx, w.Root, loginapi.LoginExplain{LoginRequest: loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "once", BearerToken: "entity_name=a proof=2"}}))(t)
	if got.Reason != used || got.Identity.ProofUsedBy == "" {
		t.Errorf("explained as %s", apitest.AsJSON(t, got))
	}
	for range 2 { // a dry run does not mark the token as used
		got = apitest.Must(w.Logins.Explain(apitest.Ctx, w.Root, loginapi.LoginExplain{LoginRequest: loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "once", BearerToken: "entity_name=a proof=9"}}))(t)
		if !got.Allowed || got.Identity.ProofUsedBy != "" {
			t.Errorf("explained as %s", apitest.AsJSON(t, got))
		}
	}
	apitest.WantError(t, login(w, "once", "entity_name=a proof=9"), 0, "")
}

func TestRenew(t *testing.T) {
	w := apitest.NewWorld(t)
	w.AddLeaseMethod("m", time.Hour, map[string]any{"MaxTokenLifetime": "150m"})
	began := w.Clock
	token := apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web id=u1"}))(t)
	for _, c := range []struct {
		name  string
		after time.Duration // since the login
		end   time.Duration // of the token's life, since the login
		write bool
		text  string
	}{
		{"at once", 0, time.Hour, false, ""},
		{"when little would be won", 5 * time.Minute, time.Hour, false, ""},
		{"renewal extends the expiration", 6 * time.Minute, 66 * time.Minute, true, ""},
		{"shortly before the end", 65 * time.Minute, 125 * time.Minute, true, ""},
		{"up to the lifetime", 100 * time.Minute, 150 * time.Minute, true, ""},
		{"beyond it", 101 * time.Minute, 150 * time.Minute, false,
			"Permission denied: the token cannot be renewed beyond 2h30m0s after the login (MaxTokenLifetime): log in again"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w.Clock = began.Add(c.after)
			index := w.Raft.Index
			got, err := w.Tokens.Renew(apitest.Ctx, w.Resolve(token.SecretID))
			apitest.WantError(t, err, errs.Denied, c.text)
			stored := w.Resolve(token.SecretID).Token
			if !stored.ExpirationTime.Equal(began.Add(c.end)) || (w.Raft.Index > index) != c.write {
				t.Errorf("the life ends at %s, %d writes", stored.ExpirationTime, w.Raft.Index-index)
			}
			if err == nil && (got.AccessorID != token.AccessorID || got.SecretID != token.SecretID || !got.ExpirationTime.Equal(*stored.ExpirationTime) ||
				!bytes.Equal(got.Hash, token.Hash) || got.CreateTime != token.CreateTime) {
				t.Errorf("got %s", apitest.AsJSON(t, got))
			}
		})
	}
	w.Clock = began.Add(150 * time.Minute)
	_, err := w.Tokens.Renew(apitest.Ctx, acl.Caller{Token: token, Authorizer: acl.DenyAll()})
	apitest.WantError(t, err, errs.Denied, "ACL not found")
}

func TestRenew_Invalid(t *testing.T) {
	w := apitest.NewWorld(t)
	w.AddLeaseMethod("m", time.Hour, nil)
	w.AddLeaseMethod("endless", 0, nil)
	login := func(method string) *acl.Token {
		return apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: method, BearerToken: "entity_name=web id=u1", IdempotencyKey: "t"}))(t)
	}
	end := w.Clock.Add(time.Hour)
	for _, c := range []struct {
		name string
		who  acl.Caller
		kind errs.Kind
		text string
	}{
		{"nobody", w.Resolve(""), errs.Denied, "Permission denied: token wasn't created via login"},
		{"a token that an operator made", w.Resolve(w.Token(tenancy.Default, acl.Token{ExpirationTime: &end}).SecretID), errs.Denied, "Permission denied: token wasn't created via login"},
		{"a token without an end", w.Resolve(login("endless").SecretID), errs.Invalid,
			`there is nothing to renew: tokens of auth method "endless" do not expire`},
	} {
		_, err := w.Tokens.Renew(apitest.Ctx, c.who)
		t.Run(c.name, func(t *testing.T) { apitest.WantError(t, err, c.kind, c.text) })
	}
	old := w.Resolve(login("m").SecretID)
	login("m") // takes its place
	w.Clock = w.Clock.Add(30 * time.Minute)
	_, err := w.Tokens.Renew(apitest.Ctx, old)
	apitest.WantError(t, err, errs.Denied, "ACL not found")

	live := w.Resolve(login("m").SecretID)
	changed := 0
	w.Clock = w.Clock.Add(30 * time.Minute)
	w.Raft.Before = func(cmd fsm.Command) {
		if _, ok := cmd.(fsm.TokenRenew); ok && changed == 0 {
			changed++
			w.Raft.Before = nil
			apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, live.AccessorID, aclapi.TokenWrite{Token: acl.Token{Description: "new", Local: true, Scope: tenancy.Default}}, nil))(t)
		}
	}
	got := apitest.Must(w.Tokens.Renew(apitest.Ctx, live))(t)
	if changed != 1 || got.Description != "new" {
		t.Errorf("a renewal beside an update: %s", apitest.AsJSON(t, got))
	}
	if err := w.Methods.Delete(apitest.Ctx, w.Root, tenancy.Default, "m", nil); err != nil {
		t.Fatal(err)
	}
	_, err = w.Tokens.Renew(apitest.Ctx, live)
	apitest.WantError(t, err, errs.Denied, "ACL not found")
	if rows := apitest.Must(w.State.Read().TokensExpiring(w.Clock.Add(24*time.Hour), 10))(t); len(rows) != 1 {
		t.Errorf("%d tokens are to be reaped, want the operator's", len(rows))
	}
}
