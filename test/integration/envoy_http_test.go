//go:build ci || release

package integration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	getLine       = "GET / HTTP/1.1"
	okLine        = "HTTP/1.1 200 OK"
	noBody        = "Content-Length: 0\r\n\r\n"
	chunked       = "Transfer-Encoding: chunked"
	emptyResponse = okLine + "\r\n" + noBody
)

func crlf(all ...string) string { return strings.Join(all, "\r\n") }

// sends returns a call with a request that has no body.
func sends(start string, header ...string) rawCall {
	return rawCall{request: crlf(append(append([]string{start, "Host: api"}, header...), "", "")...), response: emptyResponse}
}

func sendsText(request ...string) rawCall {
	return rawCall{request: crlf(request...), response: emptyResponse}
}

// receives returns a call with the lines of a response.
func receives(response ...string) rawCall {
	return rawCall{request: sends(getLine).request, response: crlf(response...)}
}

func manyHeaders(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf("X-Field-%d: %d", i, i))
	}
	return all
}

func largeHeader(kib int) string { return "Cookie: a=" + strings.Repeat("a", kib<<10) }

// ordinaryCall returns a random call that has none of the manual's differences.
func ordinaryCall(random *rand.Rand) rawCall {
	one := func(of ...string) string { return of[random.IntN(len(of))] }
	some := func(of ...string) []string {
		of = append(of, "x_under_Score: 1", "X-Empty: ", "X-Twice: 2\r\nX-Twice: 1", "X-Text: ü \"a\", b;\tc", "X.Dot: 1", "lower-case: A",
			"UPPER-CASE: a", "X-Envoy-Mine: 1", "Content-MD5: a", crlf(manyHeaders(1+random.IntN(900))...), largeHeader(random.IntN(20)))
		random.Shuffle(len(of), func(i, j int) { of[i], of[j] = of[j], of[i] })
		return of[:1+random.IntN(len(of))]
	}
	body := func() string {
		text := strings.Repeat("0\r\n\r\nGET /\x00\xff", 1+random.IntN(5000))
		chunks := fmt.Sprintf("%s\r\n\r\n%x\r\n%s\r\n0\r\n", chunked, len(text), text)
		return one(noBody, fmt.Sprintf("content-LENGTH: %d\r\n\r\n%s", len(text), text), chunks+"\r\n",
			"Trailer: x-sum\r\n"+chunks+"x-sum: 1\r\nx-sum: 2\r\n\r\n")
	}
	method := one("GET", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "QUERY", "PROPFIND", "BAN", "VERSION-CONTROL", "patch")
	target := one("/", "//a//b/", "/%C3%bc%20", "/a%2Fb%5Cc", "/100%", "/a;b=c/d:@!$&'()*+,=[]", "/"+strings.Repeat("a", 10<<10)) +
		one("", "?", "?q=%c3%BC&q=", "?a=|{}^`\"<>[]\\/../")
	request := some("SOAPAction: \"a\"", "Cookie: b=1", "User-Agent: ", "TE: trailers", "Referer: android-app://a/", "X-Request-ID: abc",
		"X-Forwarded-Proto: https", "X-Forwarded-Host: a", "Forwarded: for=a", "Proxy-Authorization: a", "Date: then")
	response := some("Server: nginx", "Date: Mon, 01 Jan 2024 00:00:00 GMT", "ETag: a", "Set-Cookie: b=1\r\nSet-Cookie: a=2",
		"WWW-Authenticate: a\r\nWWW-Authenticate: b", "X-Request-ID: def", "Location: /ü")
	interim := ""
	switch random.IntN(5) {
	case 0:
		request = append(request, "Expect: 100-continue")
	case 1:
		interim = one("HTTP/1.1 102 Processing\r\n\r\n", "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n")
	}
	host := one("api", "API.example.:80", "a_b", "[::1]:80")
	status := one("200 OK", "200 Fine, Thanks", "207 Multi-Status", "302 Moved Temporarily", "404 No Such Order", "499 Mine")
	return rawCall{
		request:  crlf(method+" "+target+" HTTP/1.1", "Host: "+host, "Content-Type: text/plain", crlf(request...), body()),
		response: interim + crlf("HTTP/1.1 "+status, crlf(response...), body()),
	}
}

// unchangedCalls are those that ordinaryCall cannot combine.
var unchangedCalls = []rawCall{
	{request: sends("HEAD / HTTP/1.1").request, response: crlf(okLine, "Content-Length: 50", "", "")},
	{
		request:  sends(getLine, "Connection: Upgrade", "Upgrade: WebSocket", "Sec-WebSocket-Key: a").request,
		response: crlf("HTTP/1.1 101 Switching Protocols", "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Accept: a", "", ""),
	},
	receives("HTTP/1.1 204 No Content", "", ""), receives("HTTP/1.1 304 Not Modified", "Content-Length: 5", "", ""),
	sends("DELETE / HTTP/1.1"), sends("TRACE / HTTP/1.1"),
	sends(getLine, largeHeader(58)), receives(okLine, largeHeader(78), noBody), sendsText("GET / HTTP/1.1\nHost: api\n\n"),
}

// knownDifferences has examples for each row of the manual's table, by what differences has to return a part of.
var knownDifferences = map[string]map[string][]rawCall{
	"URLs that are not ASCII": {"status 400": {
		sends("GET /?q=ü HTTP/1.1"), sends("GET /ü HTTP/1.1"), sends("GET /a b HTTP/1.1"), sends("GET /a#b HTTP/1.1"), sends("GET /%00 HTTP/1.1"),
	}},
	"paths": {
		"GET /b/c ":                   {sends("GET /a/../b/./c HTTP/1.1"), sends(`GET /b\c HTTP/1.1`), sends("GET /%62/c HTTP/1.1")},
		"GET /%7C%7B%7D%5E%22%3C%3E ": {sends(`GET /|{}^"<> HTTP/1.1`)},
	},
	"targets without a path": {"status 404": {sends("OPTIONS * HTTP/1.1"), sends("CONNECT api:443 HTTP/1.1")}},
	"absolute URLs":          {"GET /a ": {sends("GET http://api/a HTTP/1.1")}},
	"HTTP/1.0": {
		"GET / HTTP/1.1 | +host: localhost | HTTP/1.0 200": {sendsText("GET / HTTP/1.0", "", "")},
		"HTTP/1.1 200 OK": {receives("HTTP/1.0 200 OK", "Connection: close", noBody)},
	},
	"malformed requests": {
		"status 400": {
			sendsText(getLine, "", ""), sendsText(getLine, "Host: /run/a.sock", "", ""), sends(getLine, "X-A : 1"),
			sends(getLine, "X-A: a\x01b"), sends(getLine, "X-A: a\x7fb"),
			sendsText("PUT / HTTP/1.1", "Host: api", chunked, "Content-Length: 5", "", "0", "", ""),
			sendsText("PUT / HTTP/1.1", "Host: api", "Content-Length: 0", noBody),
		},
		"status 501": {sendsText("PUT / HTTP/1.1", "Host: api", "Transfer-Encoding: gzip, chunked", "", "0", "", "")},
	},
	"malformed responses": {"status 502": {
		receives(okLine, chunked, "Content-Length: 5", "", "0", "", ""), receives(okLine, chunked, chunked, "", "0", "", ""),
		receives("HTTP/1.1 204 No Content", "Content-Length: 4", "", ""), receives(okLine, "X A: 1", noBody),
		receives(okLine, "X-A: a\x01b", noBody), receives(okLine, "Transfer-Encoding: gzip, chunked", "", "0", "", ""),
		receives("HTTP/1.1 204 No Content", chunked, "", ""),
	}},
	"headers beyond the limits": {
		"status 431": {sends(getLine, manyHeaders(1001)...), sends(getLine, largeHeader(61))},
		"status 502": {receives(okLine, crlf(manyHeaders(1001)...), noBody), receives(okLine, largeHeader(81), noBody)},
	},
	"hop-by-hop headers": {
		"-Keep-Alive: 5":   {sends(getLine, "Keep-Alive: 5"), receives(okLine, "Keep-Alive: 5", noBody)},
		"-X-A: 1":          {sends(getLine, "Connection: X-A", "X-A: 1")},
		"-Connection: X-A": {receives(okLine, "Connection: X-A", noBody)},
		"-TE: gzip":        {sends(getLine, "TE: gzip")},
	},
	"upgrades other than WebSocket": {"-Upgrade: ": {
		sends(getLine, "Connection: Upgrade", "Upgrade: SPDY/3.1"), sends(getLine, "Connection: Upgrade", "Upgrade: tcp"),
		sends(getLine, "Connection: Upgrade", "Upgrade: h2c"), sends(getLine, "Connection: Upgrade", "Upgrade: TLS/1.2, IRC/6.9"),
	}},
	"`Upgrade: websocket` on an ordinary request": {"another body": {
		ignoresUpgrade(okLine), ignoresUpgrade("HTTP/1.1 302 Found"),
	}},
	"framing": {
		"+content-length: 0":          {sends("POST / HTTP/1.1"), sends("OPTIONS / HTTP/1.1"), sends("PROPFIND / HTTP/1.1")},
		"-Content-Length: 0":          {receives("HTTP/1.1 204 No Content", noBody)},
		"+transfer-encoding: chunked": {receives(okLine, "Connection: close", "", "abc")},
	},
	"repeated headers": {
		"+Accept: a,b": {sends(getLine, "Accept: a", "Accept: b")}, "+Vary: a,b": {receives(okLine, "Vary: a", "Vary: b", noBody)},
		"+X-A: 2": {sends(getLine, "X-A: 1", "x-a: 2")},
	},
	"white space": {"+X-A: 1 2": {sends(getLine, "X-A:1 2  "), sends(getLine, "X-A: 1", " 2")}},
	"trailers": {"+x-sum: 1": {
		sendsText("PUT / HTTP/1.1", "Host: api", chunked, "", "0", "X-Sum: 1", "", ""), receives(okLine, chunked, "", "0", "X-Sum: 1", "", ""),
	}},
	"`Referer`": {"-Referer": {
		sends(getLine, "Referer: no URL"), sends(getLine, "Referer: http://a/#b"), sends(getLine, "Referer: http://u@a/"),
	}},
	"Envoy's own headers": {
		"-X-Envoy-Retry-On":           {sends(getLine, "X-Envoy-Retry-On: 5xx")},
		"-X-Forwarded-Client-Cert: a": {sends(getLine, "X-Forwarded-Client-Cert: a")},
	},
	"an empty reason phrase": {okLine: {receives("HTTP/1.1 200 ", noBody)}},
	"informational responses": {"1 requests and 2 responses": {
		receives("HTTP/1.1 102 Processing", "", "HTTP/1.1 102 Processing", "", emptyResponse),
	}},
}

// ignoresUpgrade returns a call whose offer of a WebSocket gets an ordinary response.
func ignoresUpgrade(status string) rawCall {
	call := sends(getLine, "Connection: Upgrade", "Upgrade: websocket")
	call.response = crlf(status, "Content-Length: 3", "", "abc")
	return call
}

// manualRows returns the first column of the table in a section of the manual's page on HTTP.
func manualRows(t *testing.T, heading string) (rows []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/mesh/envoy.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	_, table, _ := strings.Cut(section, "--- |\n")
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(table, -1) {
		rows = append(rows, row[1])
	}
	return rows
}

// httpPaths are the addresses at which an application is called through proxies, by the kinds of proxies.
func httpPaths(t *testing.T, m *meshAgent, app *rawApp) map[string]string {
	t.Helper()
	sidecars, terminating, gateway, ingress := freePort(t), freePort(t), freePort(t), freePort(t)
	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "http"}})
	m.outside("legacy", "127.0.0.1", app.port)
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{{Name: "legacy"}}})
	m.write(&api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "ingress", Listeners: []api.IngressListener{
		{Port: ingress, Protocol: "http", Services: []api.IngressService{{Name: "api", Hosts: []string{"*"}}}},
	}})
	m.write(&api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "edge", Listeners: []api.APIGatewayListener{
		{Name: "http", Port: gateway, Protocol: "http"},
	}})
	m.write(edgeRoute(api.HTTPRouteRule{Services: []api.HTTPService{{Name: "api"}}}))
	m.sidecar("api", app.port)
	m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: sidecars},
		api.Upstream{DestinationName: "legacy", LocalBindPort: terminating})
	m.terminating("out", `service "legacy" { policy = "write" }`)
	m.gateway(api.ServiceKindAPIGateway, "edge")
	m.gateway(api.ServiceKindIngressGateway, "ingress")
	paths := map[string]string{
		"sidecars": onLoopback(sidecars), "terminating gateway": onLoopback(terminating),
		"API gateway": onLoopback(gateway), "ingress gateway": onLoopback(ingress),
	}
	for name, address := range paths {
		app.awaitStatus(t, name, address, sends(getLine), http.StatusOK)
	}
	return paths
}

func edgeRoute(rules ...api.HTTPRouteRule) api.ConfigEntry {
	return &api.HTTPRouteConfigEntry{
		Kind: api.HTTPRoute, Name: "api", Parents: []api.ResourceReference{{Kind: api.APIGateway, Name: "edge"}}, Rules: rules,
	}
}

func (a *rawApp) awaitStatus(t *testing.T, path, address string, call rawCall, want int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprintf("status %d through the %s for %.60q", want, path, call.request), func() bool {
		return a.call(address, call).status() == want
	})
}

// The oracle is the same call without proxies. The manual lists exactly what differs.
func TestEnvoyHTTP_ComparedWithDirectCalls(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	app := newRawApp(t)
	paths := httpPaths(t, m, app)
	added := strings.FieldsFunc(strings.Join(manualRows(t, "Added headers"), ","), func(r rune) bool { return strings.ContainsRune("`, ", r) })
	compare := func(path string, call rawCall) string {
		return differences(app.call(onLoopback(app.port), call), app.call(paths[path], call), added)
	}

	t.Run("ordinary calls are unchanged", func(t *testing.T) {
		random, calls := rand.New(rand.NewPCG(7, 0)), slices.Clone(unchangedCalls)
		for range 100 {
			calls = append(calls, ordinaryCall(random))
		}
		for path := range paths {
			for i, call := range calls {
				if got := compare(path, call); got != "" {
					t.Errorf("%s, call %d, %.80q: %.300s", path, i, call.request, got)
					break
				}
			}
		}
	})
	t.Run("the manual lists the differences", func(t *testing.T) {
		rows := slices.Sorted(slices.Values(manualRows(t, "Differences")))
		if want := slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(knownDifferences)), "half-close"))); !slices.Equal(rows, want) {
			t.Errorf("the manual lists %q, want %q", rows, want)
		}
		for row, examples := range knownDifferences {
			for want, calls := range examples {
				for _, call := range calls {
					if got := compare("sidecars", call); !strings.Contains(got, want) {
						t.Errorf("%s, %.80q and %.80q: the difference is %.300q, want %q", row, call.request, call.response, got, want)
					}
				}
			}
		}
	})
	t.Run("a response keeps the headers that Connection names", func(t *testing.T) {
		if got := compare("sidecars", receives(okLine, "Connection: X-A", "X-A: 1", noBody)); got != "-Connection: X-A" {
			t.Errorf("the difference is %q, want only that of Connection", got)
		}
	})
	t.Run("warnings name the path that Envoy matches", func(t *testing.T) {
		all := []string{"/a/.", "/a/..", "/a/.b/..c", "/a//../b", "/a/%2e%2E/b", "/a%4", "/a%zz"}
		for c := 1; c < 256; c++ {
			all = append(all, fmt.Sprintf("/a%%%02xb%%%02X", c, c))
			if c > ' ' && c < 0x7f && c != '#' && c != '?' {
				all = append(all, fmt.Sprintf("/a%cz", c))
			}
		}
		for _, path := range all {
			got, want := app.call(paths["sidecars"], sends("GET "+path+" HTTP/1.1")), "GET "+configentry.NormalizePath(path)+" HTTP/1.1"
			if len(got.requests) != 1 || got.requests[0].start != want {
				t.Errorf("%s: status %d, and the application got %.60q, want %q", path, got.status(), got.requests, want)
			}
		}
	})
	t.Run("slow clients get the whole response", func(t *testing.T) { app.checkSlowReaders(t, paths) })
	t.Run("limits have settings", func(t *testing.T) {
		m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{
			"protocol": "http", "max_headers_count": 2000, "max_request_headers_kb": 128, "max_response_headers_kb": 128,
		}})
		large := crlf(append(manyHeaders(1900), largeHeader(85))...)
		for path, address := range paths {
			app.awaitStatus(t, path, address, rawCall{request: sends(getLine, large).request, response: crlf(okLine, large, noBody)}, http.StatusOK)
		}
		m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "legacy", MaxRequestHeadersKB: new(uint32(256))})
		app.awaitStatus(t, "terminating gateway", paths["terminating gateway"], sends(getLine, largeHeader(200)), http.StatusOK)
	})
	t.Run("letter case does not avoid rules", func(t *testing.T) {
		m.write(edgeRoute(api.HTTPRouteRule{Services: []api.HTTPService{{Name: "api"}}}, api.HTTPRouteRule{
			Matches: []api.HTTPMatch{{Method: api.HTTPMatchMethodDelete}}, Services: []api.HTTPService{{Name: "unknown"}},
		}))
		app.awaitStatus(t, "API gateway", paths["API gateway"], sends("delete / HTTP/1.1"), http.StatusBadRequest)
		for path, service := range map[string]string{"sidecars": "api", "terminating gateway": "legacy"} {
			m.setIntention("web", service, "",
				&api.IntentionPermission{Action: api.IntentionActionDeny, HTTP: &api.IntentionHTTPPermission{Methods: []string{"DELETE"}}},
				&api.IntentionPermission{Action: api.IntentionActionDeny, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/admin"}},
				&api.IntentionPermission{Action: api.IntentionActionDeny, HTTP: &api.IntentionHTTPPermission{
					Header: []api.IntentionHTTPHeaderPermission{{Name: "x-admin", Present: true}},
				}})
			app.awaitStatus(t, path, paths[path], sends("DELETE / HTTP/1.1"), http.StatusForbidden)
			for _, call := range []rawCall{
				sends("delete / HTTP/1.1"), sends("DELETe / HTTP/1.1"), sends("BAN /a/../admin HTTP/1.1"), sends("GET http://api/admin HTTP/1.1"),
				sends(getLine, append(manyHeaders(500), "X-ADMIN: 1")...),
			} {
				if got := app.call(paths[path], call); len(got.requests) > 0 || got.status() < http.StatusBadRequest {
					t.Errorf("SAFETY: %s: %.60q has status %d, and reached the application %d times", path, call.request, got.status(), len(got.requests))
				}
			}
			app.awaitStatus(t, path, paths[path], sends("BAN / HTTP/1.1"), http.StatusOK)
		}
	})
	t.Run("half-close", func(t *testing.T) { // last, since the request may still arrive
		call := rawCall{request: sends(getLine).request, halfClose: true} // the application never responds
		if got := app.call(paths["sidecars"], call); got.status() != 0 || got.timedOut {
			t.Errorf("status %d, timed out: %v; want a closed connection", got.status(), got.timedOut)
		}
	})
}
