package routes_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/model/acl"
)

func TestLogin_IDOfADeniedLogin(t *testing.T) {
	w := routestest.NewWorld(t)
	w.WithLogins()
	rec := w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"a.b:open sesame"}`)
	id := rec.Header().Get("X-Lictor-Login-Id")
	if rec.Code != http.StatusBadRequest || rec.Body.String() != `invalid bind name: "a.b"` || id == "" {
		t.Fatalf("%d %s %v", rec.Code, rec.Body, rec.Header())
	}
	if !strings.Contains(w.Log.String(), "login_id="+id) || strings.Contains(w.Log.String(), "sesame") {
		t.Errorf("logged %s", w.Log)
	}
	var refused loginapi.DeniedLogin
	w.Must("GET", "/v1/acl/login/"+id, "", &refused)
	if refused.ID != id || refused.Reason != `invalid bind name: "a.b"` || refused.Identity.Values["entity_name"] != "a.b" || refused.BindingRules[0].Error == "" {
		t.Errorf("got %+v", refused)
	}
	for _, c := range []struct{ token, want string }{
		{"", "403 Permission denied: anonymous token lacks permission 'acl:read'"},
		{w.Token("reader", `acl = "read"`), "200 "},
		{w.Token("stranger", `operator = "write"`), "403 Permission denied: "},
	} {
		got := w.Call("GET", "/v1/acl/login/"+id, "", "X-Consul-Token: "+c.token)
		if text := fmt.Sprint(got.Code, " ", got.Body); !strings.HasPrefix(text, c.want) || strings.Contains(text, "sesame") {
			t.Errorf("got %s", text)
		}
	}
	if got := w.Call("GET", "/v1/acl/login/aaaaaaaa-0000-4000-8000-000000000000", "", routestest.AsManagement); got.Code != http.StatusNotFound {
		t.Errorf("an unknown ID: %d %s", got.Code, got.Body)
	}
	ok := w.Call("POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"web:open sesame"}`)
	if ok.Code != http.StatusOK || ok.Header().Get("X-Lictor-Login-Id") != "" {
		t.Errorf("a login that is not refused: %d %v", ok.Code, ok.Header())
	}
}

func TestExplain_OverHTTP(t *testing.T) {
	w := routestest.NewWorld(t)
	w.WithLogins()
	var got loginapi.LoginSteps
	w.Must("POST", "/v1/acl/login/explain", `{"AuthMethod":"ecs","BearerToken":"web:open sesame","Meta":{"task":"1"}}`, &got)
	if !got.Allowed || got.Gains.ServiceIdentities[0].ServiceName != "web" || got.Namespace != "default" {
		t.Errorf("got %+v", got)
	}
	got = loginapi.LoginSteps{}
	w.Must("POST", "/v1/acl/login/explain", `{"AuthMethod":"ecs","Identity":{"entity_name":"a.b"},"Namespace":"default"}`, &got)
	if got.Allowed || got.Reason != `invalid bind name: "a.b"` {
		t.Errorf("got %+v", got)
	}
	if rec := w.Call("POST", "/v1/acl/login/explain", `{"AuthMethod":"ecs","Identity":{}}`, "X-Consul-Token: "+w.Token("reader", `acl = "read"`)); rec.Code != http.StatusForbidden {
		t.Errorf("a reader: %d %s", rec.Code, rec.Body)
	}
}

func TestLease_OverHTTP(t *testing.T) {
	w := routestest.NewWorld(t)
	w.WithLogins()
	login := func(body string) (token acl.Token) {
		t.Helper()
		rec := w.Call("POST", "/v1/acl/login", body)
		if rec.Code != http.StatusOK {
			t.Fatalf("%d %s", rec.Code, rec.Body)
		}
		if err := json.Unmarshal(rec.Body.Bytes(), &token); err != nil {
			t.Fatal(err)
		}
		return token
	}
	first := login(`{"AuthMethod":"ecs","BearerToken":"web:open sesame","Meta":{"task":"1"}}`)
	second := login(`{"AuthMethod":"ecs","BearerToken":"web:open sesame","IdempotencyKey":"1"}`)
	if first.AccessorID != second.AccessorID || first.SecretID == second.SecretID {
		t.Errorf("%s and %s", first.AccessorID, second.AccessorID)
	}
	renew := func(token acl.Token) string {
		rec := w.Call("POST", "/v1/acl/token/renew", "", "X-Consul-Token: "+token.SecretID.Reveal())
		return fmt.Sprint(rec.Code, " ", rec.Body)
	}
	if got := renew(first); got != "403 ACL not found" {
		t.Errorf("the first secret: %s", got)
	}
	if got := renew(second); got !=
		"403 Permission denied: the token cannot be renewed beyond 1h0m0s after the login (MaxTokenLifetime): log in again" {
		t.Errorf("a token at the end of its lifetime: %s", got)
	}
	w.Must("PUT", "/v1/acl/auth-method/ecs", `{"MaxTokenTTL":"2h","Config":{"Password":"open sesame"}}`, nil)
	var renewed acl.Token
	if got := renew(second); json.Unmarshal([]byte(got[4:]), &renewed) != nil || renewed.ExpirationTime.Sub(second.CreateTime) < 2*time.Hour {
		t.Errorf("renewed as %s", got)
	}
}

func TestTokenList_Pages(t *testing.T) {
	w := routestest.NewWorld(t)
	w.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
	for i := range 25 {
		ns := []string{"default", "team"}[i%2]
		w.Must("PUT", "/v1/acl/token", fmt.Sprintf(`{"Description":"%d","Namespace":"%s","ServiceIdentities":[{"ServiceName":"web"}]}`, i, ns), nil)
	}
	reader := "X-Consul-Token: " + w.Token("reader", `acl = "read"`)
	for _, c := range []struct {
		name, query, as string
		want            int
	}{
		{"a single namespace", "?ns=team", routestest.AsManagement, 12},
		{"all namespaces", "?ns=*", routestest.AsManagement, 25 + 3}, // the anonymous, the management and the reader's token
		{"a filter", "?servicename=web", routestest.AsManagement, 13},
		{"a filter in all namespaces", "?servicename=web&ns=*", routestest.AsManagement, 25},
		{"readable namespaces", "?ns=*", reader, 13 + 3},
	} {
		for _, limit := range []int{1, 5, 100} {
			t.Run(fmt.Sprint(c.name, " by ", limit), func(t *testing.T) {
				var all []string
				after := ""
				for {
					rec := w.Call("GET", fmt.Sprint("/v1/acl/tokens", c.query, "&limit=", limit, "&after=", url.QueryEscape(after)), "", c.as)
					var page []acl.Token
					if err := json.Unmarshal(rec.Body.Bytes(), &page); err != nil || len(page) > limit || len(page) == 0 {
						t.Fatalf("%d tokens: %d %s", len(page), rec.Code, rec.Body)
					}
					for _, tok := range page {
						all = append(all, tok.AccessorID)
						if c.as == reader && (tok.SecretID != "<hidden>" || tok.Namespace != "default") {
							t.Fatalf("a reader sees %+v", tok)
						}
					}
					if after = rec.Header().Get("X-Lictor-Next-Page"); after == "" {
						break
					}
					if rec.Header().Get("X-Consul-Index") == "" {
						t.Error("no index")
					}
				}
				slices.Sort(all)
				if n := len(slices.Compact(all)); n != c.want || len(all) != c.want {
					t.Errorf("%d tokens, %d of them different, want %d", len(all), n, c.want)
				}
			})
		}
	}
	for _, query := range []string{"limit=0", "limit=-1", "limit=x", "limit=10001", "limit=99999999999999999999", "after=!"} {
		if rec := w.Call("GET", "/v1/acl/tokens?"+query, "", routestest.AsManagement); rec.Code != http.StatusBadRequest || !strings.HasPrefix(rec.Body.String(), "Invalid ") {
			t.Errorf("%s: %d %s", query, rec.Code, rec.Body)
		}
	}
	if rec := w.Call("GET", "/v1/acl/tokens", "", routestest.AsManagement); rec.Header().Get("X-Lictor-Next-Page") != "" {
		t.Error("a whole list has a next page")
	}
	if rec := w.Call("GET", "/v1/acl/tokens?limit=1", ""); rec.Code != http.StatusForbidden {
		t.Errorf("nobody: %d", rec.Code)
	}
}
