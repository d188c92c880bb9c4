package configapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestIntentions_WriteBackKeepsJWT(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, entry := range []string{
		`{"Kind":"jwt-provider","Name":"okta","Issuer":"okta","JSONWebKeySet":{"Remote":{"URI":"https://okta.example/keys"}}}`,
		`{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}],"JWT":{"Providers":[{"Name":"okta"}]}}`,
	} {
		if rec := w.Call(http.MethodPut, "/v1/config", entry, routestest.AsManagement); rec.Code != http.StatusOK {
			t.Fatalf("%d %s", rec.Code, rec.Body)
		}
	}
	const path = "/v1/connect/intentions/exact?source=web&destination=api"
	read := func() string { return w.Call(http.MethodGet, path, "", routestest.AsManagement).Body.String() }
	before := read()
	if rec := w.Call(http.MethodPut, path, before, routestest.AsManagement); rec.Code != http.StatusBadRequest || !strings.Contains(rec.Body.String(), "service-intentions") {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
	if rec := w.Call(http.MethodPut, path, `{"Action":"allow","Description":"new"}`, routestest.AsManagement); rec.Code != http.StatusOK {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
	if now := read(); !strings.Contains(now, `"new"`) || !strings.Contains(now, `"JWT":{"Providers":[{"Name":"okta"}]}`) {
		t.Errorf("%s\nbecame %s", before, now)
	}
}

// Terraform removes an intention from its state after a 404.
func TestIntentionByID_Deleted(t *testing.T) {
	w := routestest.NewWorld(t)
	writer := "X-Consul-Token: " + w.Token("writer", `service "db" { policy = "write" intentions = "write" }`)
	other := "X-Consul-Token: " + w.Token("other", `service "web" { policy = "write" intentions = "write" }`)
	stranger := "X-Consul-Token: " + w.Token("stranger", `key "a" { policy = "write" }`)
	var made struct{ ID string }
	w.Must("POST", "/v1/connect/intentions", `{"SourceName":"web","DestinationName":"db","Action":"allow"}`, &made)
	at := "/v1/connect/intentions/" + made.ID
	for _, c := range []struct {
		method, as string
		code       int
	}{
		{"GET", other, 403}, {"GET", writer, 200}, {"DELETE", writer, 200},
		{"GET", writer, 404}, {"GET", stranger, 403}, {"DELETE", writer, 200},
	} {
		if rec := w.Call(c.method, at, "", c.as); rec.Code != c.code {
			t.Errorf("%s: %d %s, want %d", c.method, rec.Code, rec.Body, c.code)
		}
	}
}
