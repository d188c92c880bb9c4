package configapi_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestIntentions_WarnOfOwner(t *testing.T) {
	const token = "X-Consul-Token: " + routestest.Management
	w := routestest.NewWorld(t)
	entry := `{"Kind":"service-intentions","Name":"stock","Meta":{"lictor-owner":"import"},"Sources":[{"Name":"cart","Action":"allow"}]}`
	if r := w.Call("PUT", "/v1/config", entry, token); r.Code != 200 {
		t.Fatalf("writing the entry: %d %s", r.Code, r.Body)
	}
	for _, c := range []struct {
		method, query, body string
		want                bool
	}{
		{"PUT", "source=web&destination=stock", `{"Action":"allow"}`, true},
		{"DELETE", "source=web&destination=stock", "", true},
		{"DELETE", "source=cart&destination=stock", "", true},
		{"PUT", "source=web&destination=mail", `{"Action":"allow"}`, false},
	} {
		r := w.Call(c.method, "/v1/connect/intentions/exact?"+c.query, c.body, token)
		got := strings.Join(r.Header().Values("Warning"), "\n")
		if r.Code != 200 || strings.Contains(got, "the next lictor apply") != c.want {
			t.Errorf("%s %s = %d with the warnings %q, want 200 and one about the owner: %t", c.method, c.query, r.Code, got, c.want)
		}
	}
}
