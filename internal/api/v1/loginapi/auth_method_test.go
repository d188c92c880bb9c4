package loginapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestAuthMethodSet(t *testing.T) {
	w := apitest.NewWorld(t)
	old := apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{
		Name: "M1", Type: "aws-iam", MaxTokenTTL: time.Hour, Config: map[string]any{"Trusted": []any{"x"}}, Scope: tenancy.Default,
	}, nil))(t)
	const badName = "Invalid Auth Method: invalid Name. Only alphanumeric characters, '-' and '_' are allowed"
	for _, c := range []struct {
		name, url string
		m         authmethod.Method
		want      string
	}{
		{"no name", "", authmethod.Method{Type: "aws-iam"}, "Invalid Auth Method: no Name is set"},
		{"a bad name", "", authmethod.Method{Name: "a b", Type: "aws-iam"}, badName},
		{"a name that is too long", "", authmethod.Method{Name: strings.Repeat("a", 129), Type: "aws-iam"}, badName},
		{"no type", "", authmethod.Method{Name: "a"}, "Invalid Auth Method: Type should be one of: [aws-iam]"},
		{"a bad locality", "", authmethod.Method{Name: "a", Type: "aws-iam", TokenLocality: "x"},
			"Invalid Auth Method: TokenLocality should be one of 'local' or 'global'"},
		{"a life that is too short", "", authmethod.Method{Name: "a", Type: "aws-iam", MaxTokenTTL: 30 * time.Second},
			"MaxTokenTTL 30s cannot be less than 1m0s"},
		{"another type", "", authmethod.Method{Name: "m1", Type: "jwt"}, "the Type field of an Auth Method is immutable"},
		{"another name in the URL", "a", authmethod.Method{Name: "b", Type: "aws-iam"}, "AuthMethod Name in URL and payload do not match"},
		{"an unknown key in Config", "", authmethod.Method{Name: "a", Type: "aws-iam", Config: map[string]any{"Bogus": 1}},
			"Invalid Auth Method: error decoding config: decoding failed due to the following error(s):\n\n'Config' has invalid keys: Bogus"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.m.Scope = tenancy.Default
			_, err := w.Methods.Set(apitest.Ctx, w.Root, c.url, c.m, nil)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	got := apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "m1", authmethod.Method{Description: "d", Scope: tenancy.Default}, nil))(t)
	if got.Name != "m1" || got.Type != "aws-iam" || got.Description != "d" || got.MaxTokenTTL != 0 || got.CreateIndex != old.CreateIndex {
		t.Errorf("after the replacement: %+v", got)
	}
}

func TestAuthMethod_ReadListDelete(t *testing.T) {
	w := apitest.NewWorld(t)
	login := w.Login(t)
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "a", Type: "aws-iam", Scope: tenancy.Default}, nil))(t)
	read := func(name string) (*authmethod.Method, error) {
		got, _, err := w.Methods.Read(apitest.Ctx, w.Root, loginapi.AuthMethodRead{Scope: tenancy.Default, Name: name})
		return got, err
	}
	if apitest.Must(read("M"))(t).Name != "m" {
		t.Error("another auth method was read")
	}
	_, err := read("x")
	apitest.WantError(t, err, errs.NotFound, "Requested auth method does not exist: ACL not found")
	list, _, err := w.Methods.List(apitest.Ctx, w.Root, loginapi.AuthMethodList{Scope: tenancy.Default})
	if err != nil || len(list) != 2 || list[0].Name != "a" || list[1].MaxTokenTTL != "1h0m0s" {
		t.Fatalf("list %+v, %v", list, err)
	}
	if text := apitest.AsJSON(t, list); strings.Contains(text, "Config") {
		t.Errorf("list shows Config: %s", text)
	}
	apitest.WantError(t, w.Methods.Delete(apitest.Ctx, w.Root, tenancy.Default, "x", nil), errs.NotFound, "Cannot find auth method to delete")
	apitest.WantError(t, w.Methods.Delete(apitest.Ctx, w.Root, tenancy.Default, "M", nil), errs.Internal, "")
	_, err = w.Resolver.Resolve(apitest.Ctx, login.SecretID)
	apitest.WantError(t, err, errs.Denied, "ACL not found")
	rules, _, err := w.Rules.List(apitest.Ctx, w.Root, loginapi.BindingRuleList{Scope: tenancy.Default})
	if err != nil || len(rules) != 0 {
		t.Errorf("rules of a deleted method: %+v, %v", rules, err)
	}
}

func TestVerifiers_ChangedMethod(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Login(t)
	opened := w.Kind.Opened
	for range 3 {
		apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web"}))(t)
	}
	if w.Kind.Opened != opened {
		t.Errorf("opened %d times more", w.Kind.Opened-opened)
	}
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, nil))(t)
	opened = w.Kind.Opened
	apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web"}))(t)
	if w.Kind.Opened != opened+1 {
		t.Error("a changed method was not opened anew")
	}
	v := w.Logins.Verifiers
	for i := range 2 * loginapi.CachedVerifiers {
		m := &authmethod.Method{Name: string(rune('a'+i%26)) + uuid.New(), Type: "aws-iam", ModifyIndex: 1, Scope: tenancy.Default}
		apitest.Must(v.Of(m))(t)
	}
	if v.Opened() > loginapi.CachedVerifiers {
		t.Errorf("%d verifiers open", v.Opened())
	}
}

// If two auth methods with the same name are created concurrently with index 0, only the first is stored.
func TestAuthMethod_CreatedTwiceWithCheckAndSet(t *testing.T) {
	w := apitest.NewWorld(t)
	create := func() error {
		_, err := w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, new(uint64))
		return err
	}
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		if err := create(); err != nil {
			t.Error(err)
		}
	}
	if err := create(); errs.KindOf(err) != errs.Conflict {
		t.Errorf("the later write: %v, want a conflict", err)
	}
}
