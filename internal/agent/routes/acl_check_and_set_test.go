package routes_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// Of two concurrent updates of the same version of an object only one succeeds.
func TestUpdate_CheckAndSet(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, c := range []struct{ name, create, update, body string }{
		{"policy", "/v1/acl/policy", "/v1/acl/policy/<ID>", `{"Name":"p","Description":"x"}`},
		{"role", "/v1/acl/role", "/v1/acl/role/<ID>", `{"Name":"r","Description":"x"}`},
		{"token", "/v1/acl/token", "/v1/acl/token/<AccessorID>", `{"Description":"x"}`},
		{"auth method", "/v1/acl/auth-method", "/v1/acl/auth-method/ecs", `{"Name":"ecs","Type":"aws-iam","Config":{},"Description":"x"}`},
		{"binding rule", "/v1/acl/binding-rule", "/v1/acl/binding-rule/<ID>", `{"AuthMethod":"ecs","BindType":"service","BindName":"x","Description":"x"}`},
		{"namespace", "/v1/namespace", "/v1/namespace/team", `{"Name":"team","Description":"x"}`},
		{"partition", "/v1/partition", "/v1/partition/unit", `{"Name":"unit","Description":"x"}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			var made struct {
				ID, AccessorID string
				ModifyIndex    uint64
			}
			w.Must("PUT", c.create, c.body, &made)
			target := strings.NewReplacer("<ID>", made.ID, "<AccessorID>", made.AccessorID).Replace(c.update)
			seen := fmt.Sprintf("%s?cas=%d", target, made.ModifyIndex)
			for i, want := range []int{200, 409} {
				body := strings.Replace(c.body, `"Description":"x"`, fmt.Sprintf(`"Description":"change %d"`, i), 1)
				if got := w.Call("PUT", seen, body, routestest.AsManagement); got.Code != want {
					t.Errorf("change %d: %d %s, want %d", i, got.Code, got.Body, want)
				}
			}
			if got := w.Call("PUT", target+"?cas=x", c.body, routestest.AsManagement); got.Code != 400 {
				t.Errorf("a wrong index: %d %s", got.Code, got.Body)
			}
			if got := w.Call("GET", target, "", routestest.AsManagement).Body.String(); !strings.Contains(got, `"Description":"change 0"`) {
				t.Errorf("stored: %s", got)
			}
		})
	}
}
