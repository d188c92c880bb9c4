package aclapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// decodeToken reads the body of a token write.
func decodeToken(t *testing.T, body string) aclapi.TokenWrite {
	t.Helper()
	var req aclapi.TokenWrite
	if err := json.Unmarshal([]byte(body), &req); err != nil {
		t.Fatal(err)
	}
	req.Scope = tenancy.Default
	return req
}

func TestToken_CreateInvalid(t *testing.T) {
	w := apitest.NewWorld(t)
	used := w.Token(tenancy.Default, acl.Token{AccessorID: apitest.SomeID, SecretID: "22222222-2222-3333-4444-555555555555"})
	before := w.CountTokens()
	for _, c := range []struct{ name, body, want string }{
		{"an accessor that is no UUID", `{"AccessorID":"x"}`, "Invalid Token: AccessorID - not a valid UUID"},
		{"a secret that is no UUID", `{"SecretID":"<hidden>"}`, "Invalid Token: SecretID - not a valid UUID"},
		{"a reserved accessor", `{"AccessorID":"00000000-0000-0000-0000-0000000000aa"}`,
			`Invalid Token: AccessorID - UUIDs with the prefix "00000000-0000-0000-0000-0000000000" are reserved`},
		{"an accessor in use", `{"AccessorID":"` + apitest.SomeID + `"}`, "Invalid Token: AccessorID is already in use"},
		{"an accessor in use in capitals", `{"AccessorID":"` + strings.ToUpper(apitest.SomeID) + `"}`, "Invalid Token: AccessorID is already in use"},
		{"an accessor that is a secret", `{"AccessorID":"` + used.SecretID.Reveal() + `"}`, "Invalid Token: AccessorID is already in use"},
		{"a secret in use", `{"SecretID":"` + used.SecretID.Reveal() + `"}`, "Invalid Token: SecretID is already in use"},
		{"a secret that is an accessor", `{"SecretID":"` + apitest.SomeID + `"}`, "Invalid Token: SecretID is already in use"},
		{"a policy name that does not exist", `{"Policies":[{"Name":"x"}]}`, `No such ACL policy with name "x"`},
		{"a policy ID that does not exist", `{"Policies":[{"ID":"y"}]}`, `No such ACL policy with ID "y"`},
		{"an empty policy link", `{"Policies":[{}]}`, `No such ACL policy with name ""`},
		{"a role name that does not exist", `{"Roles":[{"Name":"x"}]}`, `No such ACL role with name "x"`},
		{"a role ID that does not exist", `{"Roles":[{"ID":"y"}]}`, `No such ACL role with ID "y"`},
		{"a service identity without a name", `{"ServiceIdentities":[{}]}`, "Service identity is missing the service name field on this token"},
		{"a service identity with a bad name", `{"ServiceIdentities":[{"ServiceName":"Bad"}]}`,
			`Service identity "Bad" has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed`},
		{"datacenters on a local token", `{"Local":true,"ServiceIdentities":[{"ServiceName":"a","Datacenters":["dc1"]}]}`,
			`Service identity "a" cannot specify a list of datacenters on a local token`},
		{"a node identity without a datacenter", `{"NodeIdentities":[{"NodeName":"a"}]}`, "Node identity is missing the datacenter field on this token"},
		{"a node identity without a name", `{"NodeIdentities":[{"Datacenter":"dc1"}]}`, "Node identity is missing the node name field on this token"},
		{"a node identity with a bad name", `{"NodeIdentities":[{"NodeName":"A","Datacenter":"dc1"}]}`,
			"Node identity has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed"},
		{"an unknown template", `{"TemplatedPolicies":[{"TemplateName":"x"}]}`, `no such ACL templated policy with Name "x"`},
		{"a template without a name", `{"TemplatedPolicies":[{}]}`, "templated policy is missing the template name field on this token"},
		{"a template without its variable", `{"TemplatedPolicies":[{"TemplateName":"builtin/service"}]}`,
			`validation error for templated policy "builtin/service": service identity "" has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed`},
		{"a life that is too short", `{"ExpirationTTL":"30s"}`, "ExpirationTime cannot be less than 1m0s in the future (was 30s)"},
		{"a life in nanoseconds that is too short", `{"ExpirationTTL":1000000000}`, "ExpirationTime cannot be less than 1m0s in the future (was 1s)"},
		{"a negative life", `{"ExpirationTTL":"-1h"}`, "Token Expiration TTL '-1h0m0s' should be > 0"},
		{"an end in the past", `{"ExpirationTime":"2001-01-01T00:00:00Z"}`, "ExpirationTime cannot be before CreateTime"},
		{"both a life and an end", `{"ExpirationTTL":"1h","ExpirationTime":"2031-01-01T00:00:00Z"}`,
			"Token Expiration TTL and Expiration Time cannot both be set"},
		{"an auth method", `{"AuthMethod":"m"}`, "AuthMethod field is disallowed outside of login: omit AuthMethod and AuthMethodNamespace"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := w.Tokens.Create(apitest.Ctx, w.Root, decodeToken(t, c.body))
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	if n := w.CountTokens(); n != before {
		t.Errorf("%d tokens, before %d", n, before)
	}
}

func TestToken_Create(t *testing.T) {
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p1", "")
	r := w.Role(tenancy.Default, acl.Role{Name: "r1"})
	token := apitest.Must(w.Tokens.Create(apitest.Ctx, w.Root, decodeToken(t, `{
		"AccessorID": "AAAAAAAA-2222-3333-4444-555555555555", "SecretID": "bbbbbbbb-2222-3333-4444-555555555555",
		"Description": "d", "Policies": [{"Name": "P1"}, {"ID": "`+p.ID+`"}], "Roles": [{"Name": "r1"}],
		"ServiceIdentities": [{"ServiceName": "web"}, {"ServiceName": "web", "Datacenters": ["dc1"]}],
		"TemplatedPolicies": [{"TemplateName": "builtin/dns"}],
		"ExpirationTTL": "25h", "CreateIndex": 7, "Hash": "AA==", "CreateTime": "2001-01-01T00:00:00Z"}`)))(t)
	end := w.Clock.Add(25 * time.Hour)
	want := acl.Token{
		AccessorID: "aaaaaaaa-2222-3333-4444-555555555555", SecretID: "bbbbbbbb-2222-3333-4444-555555555555", Description: "d",
		Policies: []acl.Link{{ID: p.ID, Name: "p1"}}, Roles: []acl.Link{{ID: r.ID, Name: "r1"}},
		ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}, // everywhere includes dc1
		TemplatedPolicies: []acl.TemplatedPolicy{{TemplateID: acl.ReservedUUIDPrefix + "05", TemplateName: "builtin/dns"}},
		ExpirationTime:    &end, CreateTime: w.Clock, Scope: tenancy.Default,
		CreateIndex: token.CreateIndex, ModifyIndex: token.CreateIndex,
	}
	want.SetHash()
	if got, want := apitest.AsJSON(t, token), apitest.AsJSON(t, want); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if token.CreateIndex < 10 {
		t.Errorf("index %d", token.CreateIndex)
	}
	plain := apitest.Must(w.Tokens.Create(apitest.Ctx, w.Root, decodeToken(t, `{}`)))(t)
	if !uuid.Valid(plain.AccessorID) || !uuid.Valid(plain.SecretID.Reveal()) || plain.AccessorID == plain.SecretID.Reveal() {
		t.Errorf("ids %s and %s", plain.AccessorID, plain.SecretID.Reveal())
	}
}

func TestToken_LinksAfterRename(t *testing.T) {
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "old", "")
	r := w.Role(tenancy.Default, acl.Role{Name: "old", Policies: []acl.Link{{ID: p.ID}}})
	token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}, Roles: []acl.Link{{ID: r.ID}}})
	renamed := *p
	renamed.Name = "new"
	apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, p.ID, renamed, nil))(t)
	self := func() *acl.Token {
		t.Helper()
		got, _, err := w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{})
		return apitest.Must(got, err)(t)
	}
	if got := self().Policies; len(got) != 1 || got[0].Name != "new" {
		t.Errorf("policies after the rename: %v", got)
	}
	for _, err := range []error{
		w.Policies.Delete(apitest.Ctx, w.Root, tenancy.Default, p.ID, nil), w.Roles.Delete(apitest.Ctx, w.Root, tenancy.Default, r.ID, nil),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := self(); len(got.Policies)+len(got.Roles) != 0 {
		t.Errorf("links after the deletion: %v %v", got.Policies, got.Roles)
	}
}

func TestToken_Read(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Token(tenancy.Default, acl.Token{})
	reader := w.Caller(tenancy.Default, `acl = "read"`)
	read := func(caller acl.Caller, id string) (*aclapi.TokenReadResult, error) {
		got, _, err := w.Tokens.Read(apitest.Ctx, caller, aclapi.TokenRead{Scope: tenancy.Default, AccessorID: id})
		return got, err
	}
	if got := apitest.Must(read(w.Root, strings.ToUpper(token.AccessorID)))(t); got.SecretID != token.SecretID {
		t.Error("acl:write does not show the secret")
	}
	if got := apitest.Must(read(reader, token.AccessorID))(t); got.SecretID != logging.Hidden {
		t.Error("acl:read shows the secret")
	}
	if got := apitest.Must(read(reader, reader.AccessorID))(t); got.SecretID != logging.Hidden {
		t.Error("acl:read shows the caller's own secret")
	}
	_, err := read(w.Root, apitest.SomeID)
	apitest.WantError(t, err, errs.Denied, "token does not exist: ACL not found")
	_, err = read(w.Root, "x")
	apitest.WantError(t, err, errs.Invalid,
		"failed acl token lookup: index error: UUID must be 36 characters (the given ID is not a valid UUID)")
	got, meta, err := w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{})
	if apitest.Must(got, err)(t).SecretID != token.SecretID || meta.Index < token.ModifyIndex || !meta.KnownLeader {
		t.Errorf("self %v, %+v", got.AccessorID, meta)
	}
	for _, secret := range []logging.Secret{"", "x", logging.Secret(token.AccessorID)} {
		_, _, err = w.Tokens.Self(apitest.Ctx, secret, operation.Read{})
		apitest.WantError(t, err, errs.Denied, "token does not exist: ACL not found")
	}
	self, _, err := w.Tokens.Self(apitest.Ctx, acl.AnonymousSecret, operation.Read{})
	if apitest.Must(self, err)(t).AccessorID != acl.AnonymousAccessor {
		t.Error("the anonymous secret is not the anonymous token's")
	}
}

func TestToken_ReadExpanded(t *testing.T) {
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p", `key "a" { policy = "read" }`)
	r := w.Role(tenancy.Default, acl.Role{Name: "r", Policies: []acl.Link{{ID: p.ID}}, ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "api"}}})
	token := w.Token(tenancy.Default, acl.Token{
		Policies: []acl.Link{{ID: p.ID}}, Roles: []acl.Link{{ID: r.ID}}, ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}},
	})
	got, _, err := w.Tokens.Read(apitest.Ctx, w.Root, aclapi.TokenRead{Scope: tenancy.Default, AccessorID: token.AccessorID, Expanded: true})
	if err != nil {
		t.Fatal(err)
	}
	var about []string
	for _, p := range got.ExpandedPolicies {
		about = append(about, p.Name+p.Description)
	}
	if len(about) != 3 || about[0] != "p" || !strings.Contains(about[1], `"web"`) || !strings.Contains(about[2], `"api"`) {
		t.Errorf("policies %q", about)
	}
	if len(got.ExpandedRoles) != 1 || got.ExpandedRoles[0].Policies[0].Name != "p" {
		t.Errorf("roles %+v", got.ExpandedRoles)
	}
	text := apitest.AsJSON(t, got)
	for _, want := range []string{
		`"NamespaceDefaultPolicyIDs":null,"NamespaceDefaultRoleIDs":null,"AgentACLDefaultPolicy":"deny","AgentACLDownPolicy":"extend-cache","ResolvedByAgent":"n1"}`,
		`"ModifyIndex":`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%s\nlacks %s", text, want)
		}
	}
	plain, _, err := w.Tokens.Read(apitest.Ctx, w.Root, aclapi.TokenRead{Scope: tenancy.Default, AccessorID: token.AccessorID})
	if text := apitest.AsJSON(t, apitest.Must(plain, err)(t)); strings.Contains(text, "Expanded") {
		t.Errorf("not asked for: %s", text)
	}
}

func TestToken_Update(t *testing.T) {
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p", "")
	token := apitest.Must(w.Tokens.Create(apitest.Ctx, w.Root, decodeToken(t, `{"Local":true,"ExpirationTTL":"1h","Policies":[{"Name":"p"}]}`)))(t)
	for _, c := range []struct{ name, accessor, body, want string }{
		{"another accessor in the body", token.AccessorID, `{"AccessorID":"` + apitest.SomeID + `"}`, "Token Accessor ID in URL and payload do not match"},
		{"another secret", token.AccessorID, `{"Local":true,"SecretID":"` + apitest.SomeID + `"}`, "Changing a token's SecretID is not permitted"},
		{"no locality for a local token", token.AccessorID, `{}`,
			"Cannot toggle local mode of " + token.AccessorID + ": set Local to true, as in the existing token"},
		{"an auth method", token.AccessorID, `{"Local":true,"AuthMethod":"m"}`, "Cannot change AuthMethod of " + token.AccessorID},
		{"a life", token.AccessorID, `{"Local":true,"ExpirationTTL":"1h"}`, "Cannot change expiration time of " + token.AccessorID},
		{"another end", token.AccessorID, `{"Local":true,"ExpirationTime":"2031-01-01T00:00:00Z"}`, "Cannot change expiration time of " + token.AccessorID},
		{"an unknown accessor", apitest.SomeID, `{}`, `Cannot find token "` + apitest.SomeID + `"`},
		{"an accessor that is no UUID", "x", `{}`, "AccessorID is not a valid UUID"},
		{"an unknown policy", token.AccessorID, `{"Local":true,"Policies":[{"Name":"x"}]}`, `No such ACL policy with name "x"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := w.Tokens.Update(apitest.Ctx, w.Root, c.accessor, decodeToken(t, c.body), nil)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	same := apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, aclapi.TokenWrite{Token: *token}, nil))(t)
	if same.ModifyIndex != token.ModifyIndex {
		t.Error("writing the same twice changes the index")
	}
	w.Clock = w.Clock.Add(time.Minute)
	got := apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, decodeToken(t, `{"Local":true,"Description":"d"}`), nil))(t)
	if got.Description != "d" || len(got.Policies) != 0 || !got.ExpirationTime.Equal(*token.ExpirationTime) ||
		!got.CreateTime.Equal(token.CreateTime) || got.SecretID != token.SecretID || got.CreateIndex != token.CreateIndex || got.ModifyIndex <= token.ModifyIndex {
		t.Errorf("after the update: %s", apitest.AsJSON(t, got))
	}
	anonymous := apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, acl.AnonymousAccessor, decodeToken(t, `{"Policies":[{"ID":"`+p.ID+`"}]}`), nil))(t)
	if len(anonymous.Policies) != 1 {
		t.Error("the anonymous token cannot be given a policy")
	}
}

// After a conflict with a concurrent write, a write is retried instead of reverting the concurrent write.
func TestToken_ConcurrentUpdate(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Token(tenancy.Default, acl.Token{})
	interfere := 50 // of writers that start together, one succeeds in each round
	w.Raft.Before = func(cmd fsm.Command) {
		if interfere--; interfere >= 0 {
			other := *token
			other.Description = strings.Repeat("x", interfere+1)
			w.Raft.Mu.Lock()
			defer w.Raft.Mu.Unlock()
			w.Raft.Index++
			w.State.Apply(state.Entry{Index: w.Raft.Index, Time: w.Clock, Steps: []func(*state.Tx) error{fsm.TokenSet{Token: other}.Apply}})
		}
	}
	got := apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, decodeToken(t, `{"Description":"mine"}`), nil))(t)
	if got.Description != "mine" {
		t.Errorf("description %q", got.Description)
	}
	gone := false
	w.Raft.Before = func(fsm.Command) {
		if !gone {
			gone = true
			w.Raft.Mu.Lock()
			defer w.Raft.Mu.Unlock()
			w.Raft.Index++
			w.State.Apply(state.Entry{Index: w.Raft.Index, Time: w.Clock, Steps: []func(*state.Tx) error{fsm.TokenDelete{Scope: tenancy.Default, AccessorID: token.AccessorID}.Apply}})
		}
	}
	_, err := w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, decodeToken(t, `{"Description":"again"}`), nil)
	apitest.WantError(t, err, errs.Invalid, `Cannot find token "`+token.AccessorID+`"`)
}

func TestToken_Clone(t *testing.T) {
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p", "")
	token := apitest.Must(w.Tokens.Create(apitest.Ctx, w.Root, decodeToken(t, `{"Local":true,"ExpirationTTL":"1h","Description":"d","Policies":[{"Name":"p"}],
		"TemplatedPolicies":[{"TemplateName":"builtin/dns"}]}`)))(t)
	w.Clock = w.Clock.Add(10 * time.Minute)
	got := apitest.Must(w.Tokens.Clone(apitest.Ctx, w.Root, token.AccessorID, decodeToken(t, `{}`)))(t)
	if got.AccessorID == token.AccessorID || got.SecretID == token.SecretID || got.Description != "d" || !got.Local ||
		!got.ExpirationTime.Equal(*token.ExpirationTime) || !got.CreateTime.Equal(w.Clock) || len(got.TemplatedPolicies) != 1 ||
		!slices.Equal(got.Policies, []acl.Link{{ID: p.ID, Name: "p"}}) {
		t.Errorf("clone %s", apitest.AsJSON(t, got))
	}
	got = apitest.Must(w.Tokens.Clone(apitest.Ctx, w.Root, acl.AnonymousAccessor, decodeToken(t, `{"Description":"e"}`)))(t)
	if got.Description != "e" || got.SecretID == acl.AnonymousSecret {
		t.Errorf("clone of the anonymous token %s", apitest.AsJSON(t, got))
	}
	_, err := w.Tokens.Clone(apitest.Ctx, w.Root, apitest.SomeID, decodeToken(t, `{}`))
	apitest.WantError(t, err, errs.Denied, "token does not exist: ACL not found")
	login := w.Login(t)
	_, err = w.Tokens.Clone(apitest.Ctx, w.Root, login.AccessorID, decodeToken(t, `{}`))
	apitest.WantError(t, err, errs.Invalid, "Cannot clone a token created from an auth method")
}

func TestToken_Delete(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Token(tenancy.Default, acl.Token{})
	for _, c := range []struct {
		name, accessor string
		kind           errs.Kind
		want           string
	}{
		{"an unknown one", apitest.SomeID, errs.NotFound, "Cannot find token to delete"},
		{"an invalid UUID", "x", errs.Invalid, "Accessor ID is missing or an invalid UUID"},
		{"the anonymous one", acl.AnonymousAccessor, errs.Invalid, "Delete operation not permitted on the anonymous token"},
		{"the caller's own", w.Root.AccessorID, errs.Invalid, "Deletion of the request's authorization token is not permitted"},
		{"an existing one", strings.ToUpper(token.AccessorID), errs.Internal, ""},
		{"the same again", token.AccessorID, errs.NotFound, "Cannot find token to delete"},
	} {
		t.Run(c.name, func(t *testing.T) {
			apitest.WantError(t, w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, c.accessor, nil), c.kind, c.want)
		})
	}
}

func TestToken_List(t *testing.T) {
	w := apitest.NewWorld(t)
	team := w.In("default", "team")
	p := w.Policy(tenancy.Default, "p", "")
	r := w.Role(tenancy.Default, acl.Role{Name: "r"})
	withPolicy := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}})
	withRole := w.Token(tenancy.Default, acl.Token{Roles: []acl.Link{{ID: r.ID}}})
	withService := w.Token(tenancy.Default, acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}})
	elsewhere := w.Token(team, acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}})
	login := w.Login(t)
	list := func(caller acl.Caller, req aclapi.TokenList) ([]acl.Token, operation.Meta, error) {
		if req.Namespace == "" {
			req.Scope = tenancy.Default
		}
		return w.Tokens.List(apitest.Ctx, caller, req)
	}
	all := tenancy.Scope{Partition: "default", Namespace: tenancy.Wildcard}
	for _, c := range []struct {
		name string
		req  aclapi.TokenList
		want []*acl.Token
	}{
		{"by policy", aclapi.TokenList{Policy: strings.ToUpper(p.ID)}, []*acl.Token{withPolicy}},
		{"by role", aclapi.TokenList{Role: r.ID}, []*acl.Token{withRole}},
		{"by service", aclapi.TokenList{ServiceName: "web"}, []*acl.Token{withService}},
		{"by service in all namespaces", aclapi.TokenList{ServiceName: "web", Scope: all}, []*acl.Token{withService, elsewhere}},
		{"by auth method", aclapi.TokenList{AuthMethod: "M"}, []*acl.Token{login}},
		{"by service in capitals", aclapi.TokenList{ServiceName: "WEB"}, []*acl.Token{withService}},
		{"by auth method of a namespace in capitals", aclapi.TokenList{AuthMethod: "m", AuthMethodNamespace: "DEFAULT"}, []*acl.Token{login}},
		{"by auth method of another namespace", aclapi.TokenList{AuthMethod: "m", AuthMethodNamespace: "team"}, nil},
		{"by a missing service", aclapi.TokenList{ServiceName: "x"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, _, err := list(w.Root, c.req)
			if err != nil || got == nil {
				t.Fatalf("%v, %v", got, err)
			}
			sorted := slices.IsSortedFunc(got, func(a, b acl.Token) int { return strings.Compare(a.SecretID.Reveal(), b.SecretID.Reveal()) })
			if len(got) != len(c.want) || !sorted {
				t.Fatalf("%d tokens, want %d; sorted by secret: %v", len(got), len(c.want), sorted)
			}
			for _, want := range c.want {
				if !slices.ContainsFunc(got, func(g acl.Token) bool { return g.AccessorID == want.AccessorID && g.Scope == want.Scope }) {
					t.Errorf("%s is missing", want.AccessorID)
				}
			}
		})
	}
	_, _, err := list(w.Root, aclapi.TokenList{Policy: p.ID, Role: r.ID})
	apitest.WantError(t, err, errs.Invalid, "can only filter by one of policy, role, serviceName, or methodName at a time")
	_, _, err = list(w.Root, aclapi.TokenList{Policy: "x"})
	apitest.WantError(t, err, errs.Invalid,
		"failed acl token lookup: index error: UUID must be 36 characters (the given ID is not a valid UUID)")

	reader := w.Caller(team, `acl = "read"`)
	got, meta, err := list(reader, aclapi.TokenList{Scope: all})
	if err != nil || len(got) != 2 || !meta.FilteredByACLs {
		t.Fatalf("the reader of one namespace sees %d tokens, filtered %v, %v", len(got), meta.FilteredByACLs, err)
	}
	for _, g := range got {
		if g.Namespace != "team" || g.SecretID != logging.Hidden {
			t.Errorf("the reader of one namespace sees %s in %s", g.SecretID.Reveal(), g.Namespace)
		}
	}
	w.Clock = w.Clock.Add(2 * time.Hour)
	if got, _, _ := list(w.Root, aclapi.TokenList{AuthMethod: "m"}); len(got) != 0 {
		t.Error("an expired token is listed")
	}
}

func TestToken_BlockingQuery(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Token(tenancy.Default, acl.Token{})
	_, meta, err := w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	seen := make(chan *acl.Token, 1)
	go func() {
		got, later, err := w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{MinIndex: meta.Index, MaxWait: time.Minute})
		if err != nil || later.Index <= meta.Index {
			t.Errorf("index %d after %d, %v", later.Index, meta.Index, err)
		}
		seen <- got
	}()
	apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, decodeToken(t, `{"Description":"d"}`), nil))(t)
	if got := <-seen; got.Description != "d" {
		t.Errorf("description %q", got.Description)
	}
	canceled, cancel := context.WithCancel(apitest.Ctx)
	cancel()
	_, _, err = w.Tokens.Self(canceled, token.SecretID, operation.Read{MinIndex: w.State.Read().LastIndex(state.TableTokens)})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: %v", err)
	}
}
