package routes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestCheckAndSet_EveryKind(t *testing.T) {
	const exact = "/v1/connect/intentions/exact?source=a&destination=b&"
	for _, c := range []struct {
		create, object, body string // object has %s for a generated ID
		replaced             bool   // by a second creation without cas
	}{
		{"/v1/acl/token?", "/v1/acl/token/%s?", `{}`, false},
		{"/v1/acl/policy?", "/v1/acl/policy/%s?", `{"Name":"x"}`, false},
		{"/v1/acl/role?", "/v1/acl/role/%s?", `{"Name":"x"}`, false},
		{"/v1/acl/binding-rule?", "/v1/acl/binding-rule/%s?", `{"AuthMethod":"m","BindType":"service","BindName":"x"}`, false},
		{"/v1/acl/auth-method?", "/v1/acl/auth-method/x?", `{"Name":"x","Type":"aws-iam"}`, true},
		{"/v1/namespace?", "/v1/namespace/x?", `{"Name":"x"}`, true},
		{"/v1/partition?", "/v1/partition/x?", `{"Name":"x"}`, true},
		{exact, exact, `{"Action":"allow"}`, true},
		{"/v1/connect/silences/x?", "/v1/connect/silences/x?", `{"Reason":"x","Duration":"1h"}`, true},
	} {
		t.Run(c.create, func(t *testing.T) {
			w := routestest.NewWorld(t)
			w.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam"}`, nil)
			expect := func(method, target, body string, want int) {
				t.Helper()
				if got := w.Call(method, target, body, routestest.AsManagement); got.Code != want {
					t.Errorf("%s %s: %d %s, want %d", method, target, got.Code, got.Body, want)
				}
			}
			var made struct {
				ID, AccessorID string
				ModifyIndex    uint64
			}
			if c.create == exact {
				w.Must("PUT", c.create+"cas=0", c.body, nil)
				w.Must("GET", c.object, "", &made)
			} else {
				w.Must("PUT", c.create+"cas=0", c.body, &made)
			}
			object := strings.Replace(c.object, "%s", made.ID+made.AccessorID, 1)
			if c.replaced {
				expect("PUT", c.create+"cas=0", c.body, 409)
			}
			for _, stale := range []uint64{0, made.ModifyIndex - 1} {
				expect("PUT", fmt.Sprint(object, "cas=", stale), c.body, 409)
				expect("DELETE", fmt.Sprint(object, "cas=", stale), "", 409)
			}
			expect("DELETE", object+"cas=x", "", 400)
			expect("DELETE", fmt.Sprint(object, "cas=", made.ModifyIndex), "", 200)
			if c.replaced && !strings.Contains("/v1/namespace?/v1/partition?", c.create) { // those remain until they are empty
				expect("PUT", c.create+"cas=0", c.body, 200)
				expect("PUT", c.create, c.body, 200)
			}
		})
	}
}
