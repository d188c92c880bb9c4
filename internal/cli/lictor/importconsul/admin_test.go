package importconsul

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/lictor/lictor/internal/model/acl"
)

func TestCheckToken_Admin(t *testing.T) {
	for morePolicies, want := range map[string]error{"": nil, `, {"ID": "denies"}`: errWeakToken} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/acl/token/self" {
				fmt.Fprint(w, `{"Roles": [{"Name": "lictor-admin"}]}`)
				return
			}
			fmt.Fprintf(w, `{"Policies": [{"ID": %q}%s]}`, acl.GlobalManagementID, morePolicies)
		}))
		t.Cleanup(server.Close)
		c, err := openOld(server.URL, "", "")
		if err != nil {
			t.Fatal(err)
		}
		if err := c.checkToken(t.Context()); !errors.Is(err, want) {
			t.Errorf("checkToken() with further policies %q = %v, want %v", morePolicies, err, want)
		}
	}
}
