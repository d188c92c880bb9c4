package httpconn

import (
	"bufio"
	"io"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

const plain = "GET /v1/kv/a?raw HTTP/1.1\r\nHost: localhost:8500\r\nUser-Agent: curl/8\r\nAccept: */*\r\n\r\n"

func TestParse_PlainRequests(t *testing.T) {
	for _, text := range []string{
		plain,
		"PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nContent-Type: application/json\r\n\r\nabc",
		"POST /v1/acl/login HTTP/1.1\r\nhost: a\r\nx-consul-token: b\r\nConnection: Keep-Alive\r\n\r\n",
		"DELETE /v1/kv/a%2Fb%20c HTTP/1.1\r\nHost: [::1]:8500\r\nContent-Length: 0\r\n\r\n",
	} {
		if parse(t.Context(), text) == nil {
			t.Errorf("not read here: %q", text)
		}
		compare(t, text)
	}
}

func TestParse_OthersAreLeftToNetHTTP(t *testing.T) {
	for _, text := range []string{
		"",
		"GET /v1/kv/a HTTP/1.1\r\nHost: a\r\n", // a part
		plain + plain,                          // several
		"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nab",
		"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabc",
		"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: +3\r\n\r\nabc",
		"PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"PUT / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 0\r\n\r\n",
		"GET / HTTP/1.0\r\nHost: a\r\n\r\n",
		"GET / HTTP/1.1\r\n\r\n", // without a host
		"GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n",
		"GET / HTTP/1.1\nHost: a\n\n",
		"GET / HTTP/1.1\r\nHost: a\r\nA: b\r\n c\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a\r\nA : b\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a\r\nA: \xff\r\n\r\n",
		"GET http://a/ HTTP/1.1\r\nHost: a\r\n\r\n",
		"OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
		"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
	} {
		if parse(t.Context(), text) != nil {
			t.Errorf("read here: %q", text)
		}
	}
}

// compare checks that a request that parse accepts is the same for net/http.
func compare(t *testing.T, text string) {
	t.Helper()
	got := parse(t.Context(), text)
	if got == nil {
		return
	}
	in := bufio.NewReader(strings.NewReader(text))
	want, err := http.ReadRequest(in)
	if err != nil {
		t.Fatalf("net/http refuses %q: %v", text, err)
	}
	body, _ := io.ReadAll(want.Body)
	ours, _ := io.ReadAll(got.Body)
	if string(body) != string(ours) || in.Buffered() > 0 {
		t.Errorf("body of %q: %q, want %q and %d bytes more", text, ours, body, in.Buffered())
	}
	if (got.Body == http.NoBody) != (want.Body == http.NoBody) {
		t.Errorf("%q: only one of both has no body", text)
	}
	got.Body, want.Body = nil, nil
	if want = want.WithContext(got.Context()); !reflect.DeepEqual(got, want) {
		t.Errorf("%q is\n%+v, want\n%+v", text, got, want)
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		plain, "PUT /v1/kv/%61?a=%zz&b HTTP/1.1\r\nHost: a\r\nContent-Length: 03\r\n\r\nabc",
		"POST //a/../b? HTTP/1.1\r\nHost: a\r\nA:\t b \r\nX-y_z: 1\r\nCookie: a=b\r\n\r\n",
		"GET /#a HTTP/1.1\r\nHost: a:b\r\nPragma: no-cache\r\nKeep-Alive: 5\r\nTE: trailers\r\n\r\n",
	} {
		f.Add(seed)
	}
	f.Fuzz(compare)
}

// TestParse_RandomRequests builds requests from usual and unusual parts, so that most are read here.
func TestParse_RandomRequests(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	here := 0
	for range 20_000 {
		text := pick("GET", "PUT", "POST", "DELETE", "get") + " " +
			pick("/", "//", "/v1/kv/a", "/a%2fb", "/a b", "/a;b=c", "/a%", "/é", "/.", "/a?", "/a:b", "/*", "*") + pick("", "", "?", "?a=b&c", "?a=%zz", "?a=\"b\"", "#a") + " HTTP/1.1\r\n" +
			pick("Host: a", "host:a:80 ", "HOST: [::1]", "Host: a/b", "Host: ", "A: b") + "\r\n"
		for range random.IntN(4) {
			text += pick("A", "x-consul-token", "ACCEPT", "Cache-Control", "If-None-Match", "Cookie", "Connection", "Content-Length", "Pragma", "a.b", "É") +
				pick(":", ": ", ":\t", " :") + pick("", "a", "a, b ", "no-cache", "keep-alive", "close", "0", "1", "é", "\x7f", "\x00") + "\r\n"
		}
		text += "\r\n" + pick("", "", "a", "ab")
		if parse(t.Context(), text) != nil {
			here++
		}
		compare(t, text)
	}
	if here < 1000 {
		t.Errorf("%d requests were read here", here)
	}
}
