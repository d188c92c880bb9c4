package acl_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestAppendToken(t *testing.T) {
	end := time.Date(2030, 1, 2, 3, 4, 5, 600, time.FixedZone("", 3600))
	all := fullToken()
	all.ExpirationTime, all.AuthMethod, all.AuthMethodNamespace, all.Local = &end, "ecs", "team", true
	all.Roles = []acl.Link{{ID: "r", Name: "role"}}
	all.NodeIdentities = []acl.NodeIdentity{{NodeName: "n", Datacenter: "dc1"}}
	all.TemplatedPolicies = []acl.TemplatedPolicy{{TemplateID: "i", TemplateName: "builtin/service", TemplateVariables: &acl.TemplateVariables{Name: "x"}, Datacenters: []string{"dc1"}}}
	for name, token := range map[string]*acl.Token{"empty": {}, "usual": fullToken(), "all fields": all} {
		want, err := json.Marshal(token)
		if err != nil {
			t.Fatal(err)
		}
		if got := acl.AppendToken(nil, token); string(got) != string(want) {
			t.Errorf("%s: %s\nwant %s", name, got, want)
		}
	}
}

func fullToken() *acl.Token {
	return &acl.Token{
		AccessorID: "3f2b8a9c-1111-4222-8333-444455556666", SecretID: "7d1c0e5a-1111-4222-8333-444455556666", Description: "a \"token\" for <web> & ü",
		Policies:          []acl.Link{{ID: "p", Name: "reader"}, {ID: "q", Name: "writer"}},
		ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}, {ServiceName: "api", Datacenters: []string{"dc1", "dc2"}}},
		CreateTime:        time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Hash: []byte{1, 2, 3},
		Scope: tenancy.Default, CreateIndex: 12, ModifyIndex: 13,
	}
}

func BenchmarkAppendToken(b *testing.B) {
	token, buffer := fullToken(), make([]byte, 0, 2048)
	b.Run("append", func(b *testing.B) {
		for b.Loop() {
			acl.AppendToken(buffer, token)
		}
	})
	b.Run("encoding/json", func(b *testing.B) {
		for b.Loop() {
			if _, err := json.Marshal(token); err != nil {
				b.Fatal(err)
			}
		}
	})
}
