//go:build ci || release

package httpserver_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/tier"
)

// A secret that stands where another parameter's value belongs is no less secret.
func TestAttack_SecretInAnotherParameter(t *testing.T) {
	tier.In(t, "ci:long")
	const secret, own = "cafebabe-0000-4000-8000-00000000cafe", "not-a-uuid"
	w := newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { return nil, errors.New("broken") })
	for _, query := range []string{
		"dc=" + secret, "dc=%63" + secret[1:], "dc=Bearer+" + strings.ToUpper(secret), "index=1;dc=" + secret, secret, secret + "=1",
		"filter=SecretID==%22" + secret + "%22", "dc=%zz" + secret, "dc=" + own, own,
	} {
		w.Call("GET", "/v1/open?"+query, "", "X-Consul-Token: "+own)
	}
	w.Call("GET", "/v1/open?dc=dc2&near=n1", "")
	logged := strings.ToLower(w.Log.String())
	if strings.Contains(logged, secret[1:]) || strings.Contains(logged, own) {
		t.Errorf("secret in %s", logged)
	}
	if !strings.Contains(logged, "/v1/open?dc=dc2&near=n1") {
		t.Errorf("what is no secret is hidden: %s", logged)
	}
}

// A cache kept the secrets of tokens, the keys of certificates and of gossip, and whole snapshots.
func TestAttack_CacheHeaders(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for _, row := range routestest.Routes {
		for _, as := range []string{"", routestest.Management} {
			rec := w.Call(row.Method, routestest.Parts.Replace(row.Path), "{}", "X-Consul-Token: "+as)
			if got := rec.Header()["Cache-Control"]; len(got) != 1 || got[0] != "no-store" {
				t.Errorf("%s %s: Cache-Control %q", row.Method, row.Path, got)
			}
		}
	}
}
