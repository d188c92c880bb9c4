//go:build ci || release

package httpserver_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// Filters once revealed hidden fields by matching or not.
func TestAttack_21950_FilterOnHiddenFields(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	w.WithLogins()
	stranger := "X-Consul-Token: " + w.Token("stranger", `acl = "deny"`)
	for _, row := range routestest.Routes {
		if row.Method != http.MethodGet || !strings.HasPrefix(row.Path, "/v1/acl/") {
			continue
		}
		var answers []string
		for _, filter := range []string{"", `AccessorID == "` + routestest.ManagementAccessor + `"`, `AccessorID == "x"`, `Name matches ".*"`, "(((", `"x" in Policies`} {
			rec := w.Call(row.Method, routestest.Parts.Replace(row.Path)+"?filter="+strings.ReplaceAll(strings.ReplaceAll(filter, " ", "%20"), `"`, "%22"), "", stranger)
			answers = append(answers, fmt.Sprint(rec.Code, rec.Body))
		}
		for _, a := range answers[1:] {
			if a != answers[0] {
				t.Errorf("%s: %s and %s", row.Path, answers[0], a)
			}
		}
	}
}

// For a caller without read permissions no route even parses the filter.
func TestAttack_FilterWithoutPermission(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for _, row := range routestest.Routes {
		if row.Method != http.MethodGet {
			continue
		}
		path := routestest.Parts.Replace(row.Path)
		without, with := w.Call(row.Method, path, ""), w.Call(row.Method, path+"?filter=(((", "")
		if fmt.Sprint(with.Code, with.Body) != fmt.Sprint(without.Code, without.Body) {
			t.Errorf("%s: %d %s and %d %s", path, without.Code, without.Body, with.Code, with.Body)
		}
	}
}

// Expired tokens were once accepted. Now every route treats them as unknown.
func TestCVE_2020_25816_ExpiredToken(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	end := time.Now().Add(-time.Nanosecond)
	expired := acl.Token{AccessorID: "eeeeeeee-0000-4000-8000-000000000000", SecretID: "eeeeeeee-0000-4000-8000-000000000001", Scope: tenancy.Default,
		CreateTime: end.Add(-time.Hour), ExpirationTime: &end, Policies: []acl.Link{{ID: acl.GlobalManagementID}}}
	if _, err := w.Raft.Propose(context.Background(), fsm.TokenSet{Token: expired, Create: true}); err != nil {
		t.Fatal(err)
	}
	for _, row := range routestest.Routes {
		if !row.NeedsToken() {
			continue
		}
		rec := w.Call(row.Method, routestest.Parts.Replace(row.Path), "{}", "X-Consul-Token: "+expired.SecretID.Reveal())
		if rec.Code != http.StatusForbidden || !strings.HasSuffix(rec.Body.String(), "ACL not found") {
			t.Errorf("%s %s: %d %s", row.Method, row.Path, rec.Code, rec.Body)
		}
	}
	if rec := w.Call("GET", "/v1/acl/token/self", "", "X-Consul-Token: "+expired.SecretID.Reveal()); rec.Code != http.StatusForbidden {
		t.Errorf("self: %d %s", rec.Code, rec.Body)
	}
}

// Unusual spellings of a path once bypassed checks of its normal form.
func TestCVE_2021_28156_UnusualPaths(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for _, path := range []string{
		"//v1/acl/tokens", "/v1//acl/tokens", "/v1/./acl/tokens", "/v1/../v1/acl/tokens", "/x/../v1/acl/tokens", "/v1/acl/tokens/", "/v1/acl/tokens/.", "/v1/acl/policy/../tokens",
		"/v1%2facl/tokens", "/v1/acl%2Ftokens", "/v1/acl/%74okens%00", "/v1/acl/tokens%20", "/V1/acl/tokens", "/v1/ACL/tokens", "/v1/acl/Tokens", "/v1/acl/tokens;x", "/v1/acl/tokens%3Fx",
		"/v1/acl/%2e%2e/acl/tokens", "/v1\\acl\\tokens", "/v1/acl/tokens#", "http://127.0.0.1/v1//acl/tokens", "/v1/acl/token/%2e%2e/tokens",
	} {
		req := httptest.NewRequest("GET", "/", nil)
		u := req.URL
		if parsed, err := u.Parse(path); err == nil {
			req.URL, req.RequestURI = parsed, path
		}
		for _, token := range []string{"", routestest.Management} {
			req.Header.Set("X-Consul-Token", token)
			rec := httptest.NewRecorder()
			w.Handler.ServeHTTP(rec, req)
			reached := rec.Code == http.StatusOK && strings.Contains(rec.Body.String(), routestest.ManagementAccessor)
			if reached && req.URL.EscapedPath() != "/v1/acl/tokens" || rec.Code == http.StatusOK && token == "" {
				t.Errorf("%s: %d %.80s", path, rec.Code, rec.Body)
			}
			if to := rec.Header().Get("Location"); to != "" && !strings.HasPrefix(to, "/") || strings.HasPrefix(to, "//") {
				t.Errorf("%s leads to %s", path, to)
			}
		}
	}
}

// Answers were shown as pages of the API's own origin.
func TestCVE_2020_25864_ContentTypes(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	const script = "%3Cscript%3Ealert(1)%3C%2Fscript%3E"
	for _, row := range routestest.Routes {
		target := strings.NewReplacer("{policy_name...}", script, "{template_name...}", script, "{auth_method}", script, "{namespace}", script, "{kind}", script).Replace(row.Path)
		for _, as := range []string{"", routestest.Management} {
			rec := w.Call(row.Method, routestest.Parts.Replace(target)+"?dc=dc1&pretty", `{"Name":"<script>"}`, "X-Consul-Token: "+as, "Accept: text/html")
			kind, _, _ := strings.Cut(rec.Header().Get("Content-Type"), ";")
			if rec.Header().Get("X-Content-Type-Options") != "nosniff" || kind == "text/html" || strings.Contains(kind, "xml") || strings.Contains(kind, "script") {
				t.Errorf("%s %s: %v", row.Method, row.Path, rec.Header())
			}
			if kind == "application/json" && strings.Contains(rec.Body.String(), "<script") {
				t.Errorf("%s %s: %s", row.Method, row.Path, rec.Body)
			}
		}
	}
}

// Any web page could use the API of an agent on its visitor's machine.
func TestCVE_2026_45021_OtherOrigins(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for _, method := range []string{"OPTIONS", "GET", "PUT"} {
		rec := w.Call(method, "/v1/acl/tokens", "", "Origin: https://evil.example", "Access-Control-Request-Method: GET", routestest.AsManagement)
		for name := range rec.Header() {
			if strings.HasPrefix(name, "Access-Control-") {
				t.Errorf("%s: %s", method, name)
			}
		}
	}
	if rec := w.Call("GET", "/v1/acl/tokens", "", "Origin: https://evil.example"); rec.Code != http.StatusForbidden {
		t.Errorf("a request from here is let in as such: %d", rec.Code)
	}
}

// Headers that a proxy or another agent would set named a caller.
func TestCVE_2025_49825_IdentityInHeaders(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for _, header := range []string{
		"X-Forwarded-For: 127.0.0.1", "X-Forwarded-User: root", "X-Real-Ip: 127.0.0.1", "Forwarded: for=127.0.0.1", "X-Remote-User: root", "X-Lictor-Hops: 1", "X-Lictor-Not-Applied: true",
		"X-Lictor-Caller: 127.0.0.1", "X-Vault-Token: " + routestest.Management, "Cookie: token=" + routestest.Management, "Authorization: Basic " + routestest.Management, "X-Consul-Token-Id: " + routestest.Management, "X-Consul-Namespace: default",
	} {
		if rec := w.Call("GET", "/v1/acl/tokens", "", header); rec.Code != http.StatusForbidden {
			t.Errorf("%s: %d %s", header, rec.Code, rec.Body)
		}
		if rec := w.Call("POST", "/internal/acl/resolve", `{"Secret":""}`, header); rec.Code != http.StatusNotFound {
			t.Errorf("%s, an internal route: %d %s", header, rec.Code, rec.Body)
		}
	}
}

// Deep or costly JSON was read before anybody had proven anything.
func TestCVE_2025_59043_JSONBeforeALogin(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	_, _ = z.Write(bytes.Repeat([]byte(" "), 8<<20))
	_ = z.Close()
	many := func(element string, n int) string { return strings.TrimSuffix(strings.Repeat(element+",", n), ",") }
	for name, body := range map[string]string{
		"objects in objects":        strings.Repeat(`{"Meta":`, 10_000),
		"lists in lists":            `{"Meta":` + strings.Repeat("[", 100_000),
		"a list of a million":       `{"Meta":[` + many("1", 1_000_000) + `]}`,
		"many keys":                 `{"Meta":{` + many(`"k":"v"`, 10_000) + `}}`,
		"keys that are alike":       `{"AuthMethod":"a","authmethod":"b"}`,
		"a number of many digits":   `{"AuthMethod":` + strings.Repeat("9", 100_000) + `}`,
		"a number beyond all":       `{"AuthMethod":1e999999999}`,
		"a long string":             `{"AuthMethod":"` + strings.Repeat("a", 1<<20) + `"}`,
		"escapes":                   `{"BearerToken":"` + strings.Repeat(`\u0061`, 30_000) + `"}`,
		"half a surrogate":          `{"AuthMethod":"\ud800"}`,
		"a zipped body":             zipped.String(),
		"bytes that are no text":    "{\"AuthMethod\":\"\xff\xfe\"}",
		"much space":                strings.Repeat(" ", 1<<20) + "{}",
		"two values":                `{}{}`,
		"an identity for a dry run": `{"Identity":{` + many(`"a":"b"`, 5_000) + `}}`,
	} {
		for _, path := range []string{"/v1/acl/login", "/v1/acl/login/explain", "/v1/acl/explain", "/v1/acl/bootstrap"} {
			rec := w.Call("POST", path, body, "Content-Encoding: gzip")
			if rec.Code == http.StatusOK || rec.Code >= 500 {
				t.Errorf("%s to %s: %d %.100s", name, path, rec.Code, rec.Body)
			}
			if rec.Body.Len() > 4096 {
				t.Errorf("%s to %s: an answer of %d bytes", name, path, rec.Body.Len())
			}
		}
	}
}

// Tokens of workloads were found in logs: what comes in as a secret comes out nowhere.
func TestCVE_2025_1296_SecretsInLogsAndResponses(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	w.WithLogins()
	const canary = "cafebabe-0000-4000-8000-00000000cafe"
	for _, c := range []struct{ method, target, body, header string }{
		{"POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"` + canary + `"}`, ""},
		{"POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":"web:` + canary + `"}`, ""},
		{"POST", "/v1/acl/login", `{"AuthMethod":"ecs","BearerToken":{"x":"` + canary + `"}}`, ""},
		{"POST", "/v1/acl/login/explain", `{"AuthMethod":"ecs","BearerToken":"` + canary + `"}`, routestest.AsManagement},
		{"POST", "/v1/acl/oidc/auth-url", `{"AuthMethod":"ecs","ClientNonce":"` + canary + `"}`, ""},
		{"POST", "/v1/acl/oidc/callback", `{"AuthMethod":"ecs","State":"` + canary + `","Code":"` + canary + `"}`, ""},
		{"GET", "/v1/acl/token/self?token=" + canary, "", ""},
		{"GET", "/v1/acl/tokens", "", "X-Consul-Token: " + canary},
		{"GET", "/v1/acl/tokens", "", "Authorization: Bearer " + canary},
		{"POST", "/v1/acl/token/renew", "", "X-Consul-Token: " + canary},
		{"POST", "/v1/acl/logout", "", "X-Consul-Token: " + canary},
		{"PUT", "/v1/acl/token", `{"SecretID":"` + canary + `","AccessorID":"x"}`, routestest.AsManagement},
		{"PUT", "/v1/acl/token", `{"SecretID":["` + canary + `"]}`, routestest.AsManagement},
		{"PUT", "/v1/acl/bootstrap", `{"BootstrapSecret":"` + canary + `"}`, ""},
		{"PUT", "/v1/agent/token/nosuch", `{"Token":"` + canary + `"}`, routestest.AsManagement},
		{"PUT", "/v1/agent/token/default", `{"Token":"` + canary + `","x":1}`, routestest.AsManagement},
	} {
		headers := []string{"X-Ignored: 1"}
		if c.header != "" {
			headers = append(headers, c.header)
		}
		rec := w.Call(c.method, c.target, c.body, headers...)
		if rec.Code == http.StatusOK && c.target != "/v1/acl/login/explain" {
			t.Errorf("%s %s succeeds", c.method, c.target)
		}
		id := rec.Header().Get("X-Lictor-Login-Id")
		if id != "" {
			refused := w.Call("GET", "/v1/acl/login/"+id, "", routestest.AsManagement)
			if refused.Code != http.StatusOK || strings.Contains(refused.Body.String(), canary) {
				t.Errorf("what is kept of a refused login: %d %s", refused.Code, refused.Body)
			}
		}
		if strings.Contains(rec.Body.String(), canary) || strings.Contains(fmt.Sprint(rec.Header()), canary) {
			t.Errorf("%s %s answers %s", c.method, c.target, rec.Body)
		}
	}
	w.Raft.Down = true // what cannot be stored is logged as an error
	w.Call("PUT", "/v1/acl/token?token="+routestest.Management, `{"SecretID":"`+canary+`"}`)
	w.Call("POST", "/v1/acl/login?token="+canary, `{"AuthMethod":"ecs","BearerToken":"web:open sesame"}`)
	for _, secret := range []string{canary, routestest.Management, "sesame"} {
		if strings.Contains(w.Log.String(), secret) {
			t.Errorf("%q is in the log: %s", secret, w.Log)
		}
	}
	if text := fmt.Sprintf("%v %+v %#v %s %q", logging.Secret(canary), struct{ S logging.Secret }{canary}, []logging.Secret{canary}, logging.Secret(canary), logging.Secret(canary)); strings.Contains(text, canary) {
		t.Errorf("a secret prints as %s", text)
	}
}

// Lists and pages once contained names hidden from their caller.
func TestCVE_2022_3920_HiddenNamesInResponses(t *testing.T) {
	tier.In(t, "ci:long")
	shared := fixtures{}
	sent := 0
	for row, e := range expected(t) {
		if row.Method != http.MethodGet || !row.NeedsPermissionCheck() {
			continue
		}
		c := shared.forRoute(t, row, e)
		var hidden []string
		for _, name := range []string{c.objects.Replace("<token>"), c.objects.Replace("<policy>"), c.objects.Replace("<role>"), c.objects.Replace("<rule>"), routestest.ManagementAccessor, "web1", "srv1"} {
			if !strings.Contains(c.path.Replace(row.Path), name) {
				hidden = append(hidden, name)
			}
		}
		for who := range numCallers {
			got := c.request(c.Handler, *row, e, who, "partition=default&ns=default")
			for _, name := range hidden {
				switch {
				case !strings.Contains(got, name):
				case who == right:
					sent++
				default:
					t.Errorf("%s with %s names %s: %s", row.Path, callerNames[who], name, got)
				}
			}
		}
	}
	if sent < 10 {
		t.Errorf("those who may read were told of %d things", sent)
	}
}

// Responses with text from the request once had no content type, and browsers displayed them as a page. Now every
// response with a body has a type, checked on a real connection, and text from the request is plain text.
func TestCVE_2024_10086_MissingContentType(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Config.BlockEndpoints = []string{"/v1/<blocked"} })
	w.WithLogins()
	server := httptest.NewServer(w.Handler)
	defer server.Close()
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	const script = "%3Cscript%3Ealert(1)%3C%2Fscript%3E"
	targets := []string{"/" + script, "/v1/" + script, "/v1/acl/" + script, "/ui/", "/ui/" + script, "//" + script + "/..", "/v1/%3Cblocked", "/"}
	for _, row := range routestest.Routes {
		path := row.Path
		for open := strings.IndexByte(path, '{'); open >= 0; open = strings.IndexByte(path, '{') {
			path = path[:open] + script + path[strings.IndexByte(path, '}')+1:]
		}
		targets = append(targets, path)
	}
	repeated := 0
	for _, target := range targets {
		for _, method := range []string{"GET", "PUT", "POST", "DELETE", "OPTIONS", "SCRIPT"} {
			for _, query := range []string{"", "?ns=" + script, "?dc=" + script, "?index=" + script, "?wait=" + script, "?filter=" + script, "?partition=" + script, "?token=" + script} {
				if method != "GET" && query != "" || strings.HasSuffix(target, "/internal/acl/changes") {
					continue
				}
				req, err := http.NewRequestWithContext(t.Context(), method, server.URL+target+query, strings.NewReader(`{"<script>alert(1)</script>":1}`))
				if err != nil {
					t.Fatal(err)
				}
				req.Header.Set("Accept", "text/html")
				req.Header.Set("X-Consul-Token", routestest.Management)
				resp, err := client.Do(req)
				if err != nil {
					t.Fatal(err)
				}
				body, err := io.ReadAll(resp.Body)
				_ = resp.Body.Close()
				if err != nil {
					t.Fatal(err)
				}
				kind := resp.Header.Get("Content-Type")
				known := slices.Contains([]string{"application/json", "text/plain; charset=utf-8", "application/x-gzip", "application/pem-certificate-chain"}, kind)
				if len(body) > 0 && !known || resp.Header.Get("X-Content-Type-Options") != "nosniff" {
					t.Errorf("%s %s%s: %v", method, target, query, resp.Header)
				}
				if bytes.Contains(body, []byte("<script")) {
					repeated++
					if kind != "text/plain; charset=utf-8" {
						t.Errorf("%s %s%s repeats what it was sent as %s", method, target, query, kind)
					}
				}
			}
		}
	}
	if repeated == 0 {
		t.Error("no answer repeats anything")
	}
}

// endlessBody is an endless body and counts the bytes read.
type endlessBody struct {
	begin io.Reader
	read  int
}

func (d *endlessBody) Read(p []byte) (int, error) {
	n, err := d.begin.Read(p)
	if err != nil {
		for n = range p {
			p[n] = ' '
		}
		n, err = len(p), nil
	}
	d.read += n
	return n, err
}

// Bodies were once read and parsed before authentication. Now a body with an unknown token is not read, all others are
// read up to their limit, and parsing needs memory of only a few times the size.
func TestCVE_2025_12044_BodiesWithoutAuthentication(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	send := func(row httpserver.Route, begin, token string) (read int, allocated uint64) {
		body := &endlessBody{begin: strings.NewReader(begin)}
		req := httptest.NewRequest(row.Method, routestest.Parts.Replace(row.Path), body)
		req.Header.Set("X-Consul-Token", token)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.Handler.ServeHTTP(httptest.NewRecorder(), req)
		runtime.ReadMemStats(&after)
		return body.read, after.TotalAlloc - before.TotalAlloc
	}
	costly := []string{
		"{" + strings.Repeat(`"k":"v",`, 8000), `{"Meta":{` + strings.Repeat(`"k":"v",`, 16000), `{"Meta":[` + strings.Repeat("1,", 30000), "[" + strings.Repeat("{},", 20000),
		strings.Repeat(`{"a":`, 10000), `{"Meta":"` + strings.Repeat(`\u00e9`, 10000), `{"Meta":` + strings.Repeat("9", 60000),
	}
	for _, row := range routestest.Routes {
		if row.Method == http.MethodGet || row.Options()&httpserver.LongBody != 0 {
			continue
		}
		for _, begin := range costly {
			if read, _ := send(row, begin, "aaaaaaaa-0000-4000-8000-00000000dead"); read > 0 && row.NeedsToken() {
				t.Errorf("%s %s reads %d bytes for an unknown token", row.Method, row.Path, read)
			}
			read, allocated := send(row, begin, "")
			if limit := int(row.MaxBody()); read > limit+bytes.MinRead {
				t.Errorf("%s %s reads %d bytes, more than %d", row.Method, row.Path, read, limit)
			}
			if limit := uint64(32 * row.MaxBody()); allocated > limit {
				t.Errorf("%s %s makes %d bytes of a body, more than %d", row.Method, row.Path, allocated, limit)
			}
		}
	}
}
