package ui_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

const maxPage = 200 << 10 // bytes

// registerServices registers services on 100 nodes. Every third service has a critical instance.
func (s *site) registerServices(services int) {
	for i := range services {
		status := "passing"
		if i%3 == 0 {
			status = "critical"
		}
		s.Must("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"node-%03d","Address":"10.0.0.1","Service":{"Service":"service-%04d","Port":80,"Tags":["v1"]},
			"Checks":[{"Name":"c","CheckID":"c-%04[2]d","ServiceID":"service-%04[2]d","Status":"%s"}]}`, i%100, i, status), nil)
	}
}

func TestServices_Pagination(t *testing.T) {
	s := newSite(t)
	s.registerServices(500)
	s.logIn(routestest.Management)
	var services map[string][]string
	s.Must("GET", "/v1/catalog/services", "", &services)
	page := s.get("/ui/services?sort=name")
	expectPage(t, page, 200, fmt.Sprintf("%d total", len(services)), "1 to 50 of 500", "service-0049")
	if strings.Contains(page.Body.String(), "service-0050") || page.Body.Len() > maxPage {
		t.Errorf("%d bytes on the first page", page.Body.Len())
	}
	seen := 0
	for address := "/ui/services?find=SERVICE-00"; address != ""; {
		page := s.get(address)
		seen += strings.Count(page.Body.String(), `<tr id="default/service-00`)
		address = nextPart(page)
	}
	if seen != 100 {
		t.Errorf("%d services in the parts of a search for 100", seen)
	}
	for _, odd := range []string{"from=0", "from=-5", "from=501", "from=999999999999999999999", "from=x", "find=nothing&from=7"} {
		expectPage(t, s.get("/ui/services?"+odd), 200)
	}
}

// A cluster may have a million tokens.
func TestTokens_Pagination(t *testing.T) {
	s := newSite(t)
	for i := range 620 {
		s.Must("PUT", "/v1/acl/token", fmt.Sprintf(`{"Description":"token %03d"}`, i), nil)
	}
	s.logIn(routestest.Management)
	for first, want := range map[string]int{"/ui/tokens": 620, "/ui/tokens?find=Token+61": 10} {
		seen := 0
		for address := first; address != ""; {
			page := s.get(address)
			seen += strings.Count(page.Body.String(), ">token ")
			if page.Code != 200 || page.Body.Len() > maxPage {
				t.Fatalf("%s: %d, %d bytes", address, page.Code, page.Body.Len())
			}
			address = nextPart(page)
		}
		if seen != want {
			t.Errorf("%s: %d tokens, not %d", first, seen, want)
		}
	}
}

// A folder may have any number of keys, and a page reads only the keys shown.
func TestKeys_Pagination(t *testing.T) {
	s := newSite(t)
	for i := range 130 {
		s.Must("PUT", fmt.Sprintf("/v1/kv/a/%03d", i), "x", nil)
		s.Must("PUT", fmt.Sprintf("/v1/kv/b/%02d/%03d", i/10, i), "x", nil)
	}
	s.logIn(routestest.Management)
	for first, want := range map[string]string{
		"/ui/keys": "2 [2 total]", "/ui/keys?prefix=a%2F": "130 []", "/ui/keys?prefix=a%2F&find=12": "12 " +
			"[12 of 130]", "/ui/keys?prefix=b%2F": "13 [13 total]", "/ui/keys?prefix=none%2F": "0 []",
	} {
		seen, says := 0, []string{}
		for address := first; address != ""; {
			page := s.get(address)
			expectPage(t, page, 200)
			if n := strings.Count(page.Body.String(), "<tr><td>"); n > 50 {
				t.Errorf("%s has %d rows", address, n)
			} else {
				seen += n
			}
			says = append(says, regexp.MustCompile(`\d+ (total|of \d+)`).FindAllString(page.Body.String(), -1)...)
			address = nextPart(page)
		}
		if got := fmt.Sprint(seen, says); got != want {
			t.Errorf("%s: %s, want %s", first, got, want)
		}
	}
}

// nextPart returns the address of the next part of a list, "" at the end.
func nextPart(page *httptest.ResponseRecorder) string {
	next := regexp.MustCompile(`<a href="([^"]*)" rel="next">`).FindStringSubmatch(page.Body.String())
	if next == nil {
		return ""
	}
	return strings.ReplaceAll(next[1], "&amp;", "&")
}

func TestPage_UpdatesAfterAChange(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/kv/lamp", "off", nil)
	index := s.get("/ui/key?name=lamp").Header().Get("Lictor-Index")
	renewed := make(chan *httptest.ResponseRecorder)
	go func() { renewed <- s.get("/ui/key?name=lamp", "Lictor-Since: "+index) }()
	s.Must("PUT", "/v1/kv/lamp", "on", nil)
	page := <-renewed
	expectPage(t, page, 200, "on</textarea>")
	if strings.Contains(page.Body.String(), "<html") || page.Header().Get("Lictor-Index") == index {
		t.Errorf("%v %s", page.Header(), page.Body)
	}
}

// A browser opens six connections to a host over HTTP/1.1. Long polls have to leave one for the next page.
func TestLongPolls_OfManyWindows(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/kv/lamp", "off", nil)
	index := s.get("/ui/key?name=lamp").Header().Get("Lictor-Index")
	answers := make(chan int)
	for range 5 {
		go func() { answers <- s.get("/ui/key?name=lamp", "Lictor-Since: "+index).Code }()
	}
	if code := <-answers; code != http.StatusNoContent {
		t.Errorf("the poll that was ended: %d", code)
	}
	s.Must("PUT", "/v1/kv/lamp", "on", nil)
	for range 4 {
		if code := <-answers; code != http.StatusOK {
			t.Errorf("after the change: %d", code)
		}
	}
}

func TestLongPolls_OfManyUsersOfAProxy(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/kv/lamp", "off", nil)
	index := s.get("/ui/key?name=lamp").Header().Get("Lictor-Index")
	answers := make(chan int)
	for i := range 5 {
		go func() {
			answers <- s.get("/ui/key?name=lamp", "Lictor-Since: "+index, fmt.Sprint("X-Forwarded-For: 10.0.0.", i)).Code
		}()
	}
	s.Must("PUT", "/v1/kv/lamp", "on", nil)
	for range 5 {
		if code := <-answers; code != http.StatusOK {
			t.Errorf("after the change: %d", code)
		}
	}
}

func TestForm_ProxyReplacesHost(t *testing.T) {
	s := newSite(t)
	rec := s.Call("POST", "/ui/login", "", "Origin: http://mesh.example.com", "Content-Type: application/x-www-form-urlencoded")
	expectPage(t, rec, 403, "proxy_set_header Host $http_host;")
}

func TestServices_UpdateAfterHealthChange(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.registerServices(1)
	s.logIn(routestest.Management)
	index := s.get("/ui/services").Header().Get("Lictor-Index")
	for _, change := range []struct{ body, want string }{
		{`{"Node":"node-000","Address":"10.0.0.1","Checks":[{"Name":"c","CheckID":"c-0000","ServiceID":"service-0000","Status":"warning"}]}`, "1 warning"},
		{`{"Node":"node-000","Address":"10.0.0.1","Service":{"Service":"another"}}`, ">another</a>"},
	} {
		s.Must("PUT", "/v1/catalog/register", change.body, nil)
		for {
			page := s.get("/ui/services", "Lictor-Since: "+index)
			index = page.Header().Get("Lictor-Index")
			if strings.Contains(page.Body.String(), change.want) {
				break
			}
		}
	}
}

func TestService_RecentChanges(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.registerServices(1)
	s.logIn(routestest.Management)
	page := s.get("/ui/service?name=service-0000")
	expectPage(t, page, 200, "Recent changes", "just now", "Instance service-0000 was registered on node-000", "are not recorded")
	for _, change := range []struct{ method, path, body, want string }{
		{"PUT", "/v1/catalog/register", `{"Node":"node-000","Address":"10.0.0.1","Checks":[{"Name":"c","CheckID":"c-0000","ServiceID":"service-0000","Status":"warning"}]}`, "“c” on node-000 is"},
		{"PUT", "/v1/connect/intentions/exact?source=shop&destination=service-0000", `{"Action":"deny"}`, "denies calls from shop"},
		{"PUT", "/v1/config", `{"Kind":"service-defaults","Name":"service-0000","Protocol":"http"}`, "The service-defaults was written"},
	} {
		s.Must(change.method, change.path, change.body, nil)
		for {
			page = s.get("/ui/service?name=service-0000", "Lictor-Since: "+page.Header().Get("Lictor-Index"))
			if strings.Contains(page.Body.String(), change.want) {
				break
			}
		}
	}
	s.logIn(s.Token("reader", `node "node-000" { policy = "read" }`))
	expectPage(t, s.get("/ui/service?name=service-0000"), 200, "Not shown", "service:read")
}

// The long poll of a page ends when the browser closes the tab.
func TestLongPoll_EndsWithTheRequest(t *testing.T) {
	s := newSite(t)
	s.registerServices(3)
	s.logIn(routestest.Management)
	before := runtime.NumGoroutine()
	for _, page := range []string{"", "map", "services", "service?name=service-0001", "nodes", "keys", "tokens"} {
		ctx, cancel := context.WithCancel(t.Context())
		req := httptest.NewRequestWithContext(ctx, "GET", "/ui/"+page, nil)
		req.Header.Set("Cookie", s.cookie)
		req.Header.Set("Lictor-Since", "1000000")
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			s.Handler.ServeHTTP(httptest.NewRecorder(), req)
		}()
		cancel()
		<-ended
	}
	for runtime.NumGoroutine() > before { // a blocked goroutine fails the test by timeout
		runtime.Gosched()
	}
}

// A search reads several parts of a list. Only the first read may wait for a change, or a page would take minutes.
func TestSearch_BlocksOnce(t *testing.T) {
	s := newSite(t)
	for i := range 1200 {
		s.Must("PUT", fmt.Sprintf("/v1/kv/key%04d", i), "x", nil)
	}
	s.logIn(routestest.Management)
	waits, reads := 0, 0
	s.onQuery = func(q url.Values) {
		reads++
		if q.Has("index") {
			waits++
			q.Del("index")
		}
	}
	expectPage(t, s.get("/ui/keys?find=1199", "Lictor-Since: 7"), 200, "key1199")
	if reads != 3 || waits != 1 {
		t.Errorf("%d of %d reads wait", waits, reads)
	}
}

func TestList_EmptyTexts(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/keys"), 200, "There are no keys that you may view.")
	s.Must("PUT", "/v1/kv/lamp", "x", nil)
	expectPage(t, s.get("/ui/keys?find=%3Cb%3E"), 200, "No keys match “&lt;b&gt;”.")
	expectPage(t, s.get("/ui/services?find=x"), 200, "There are no services that you may view.")
}
