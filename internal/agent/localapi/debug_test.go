package localapi_test

import (
	"runtime"
	"runtime/trace"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/model/acl"
)

func TestProfiles(t *testing.T) {
	w := routestest.NewWorld(t)
	for path, want := range map[string]string{
		"/debug/pprof/goroutine?debug=1": "goroutine profile: ", "/debug/pprof/symbol": "num_symbols: 1",
		"/debug/pprof/trace?seconds=0.01": "",
	} {
		rec := w.Call("GET", path, "", routestest.AsManagement)
		if rec.Code != 200 || !strings.HasPrefix(rec.Body.String(), want) {
			t.Errorf("%s: %d %.60q", path, rec.Code, rec.Body)
		}
	}
	for name, path := range map[string]string{"a profile that there is not": "bogus", "arguments, which may be secrets": "cmdline"} {
		if rec := w.Call("GET", "/debug/pprof/"+path, "", routestest.AsManagement); rec.Code != 404 {
			t.Errorf("%s: %d", name, rec.Code)
		}
	}
}

func TestProfiles_TokenDeleted(t *testing.T) {
	t.Parallel()
	w := routestest.NewWorld(t)
	var token acl.Token
	w.Must("PUT", "/v1/acl/token", `{"Policies":[{"Name":"global-management"}]}`, &token)
	done := make(chan int, 1)
	go func() {
		done <- w.Call("GET", "/debug/pprof/trace?seconds=300", "", "X-Consul-Token: "+token.SecretID.Reveal()).Code
	}()
	for until := time.Now().Add(routestest.Timeout); !trace.IsEnabled() && time.Now().Before(until); {
		runtime.Gosched()
	}
	w.Must("DELETE", "/v1/acl/token/"+token.AccessorID, "", nil)
	select {
	case code := <-done:
		if code != 200 {
			t.Errorf("%d", code)
		}
	case <-time.After(routestest.Timeout):
		t.Error("the profile outlives the token")
	}
}

func TestProfiles_WithoutACLs(t *testing.T) {
	off := func(a *routestest.Served) { a.Resolver.(*operation.Resolver).Enabled = false }
	if rec := routestest.NewWorld(t, off).Call("GET", "/debug/pprof/heap", ""); rec.Code != 404 || !strings.Contains(rec.Body.String(), "enable_debug") {
		t.Errorf("without enable_debug: %d %s", rec.Code, rec.Body)
	}
	if rec := routestest.NewWorld(t, off, func(a *routestest.Served) { a.Node.Debug = true }).Call("GET", "/debug/pprof/heap", ""); rec.Code != 200 {
		t.Errorf("with enable_debug: %d %s", rec.Code, rec.Body)
	}
}
