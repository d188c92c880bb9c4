package localapi_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/cluster/userevent"
)

func TestEvents_Fire(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, c := range []struct {
		name, target, body string
		code               int
		text               string
	}{
		{"with a payload", "deploy?node=n1", "v2", 200, `"Name":"deploy","Payload":"djI=","NodeFilter":"n1","ServiceFilter":"","TagFilter":"","Version":1,"LTime":0}`},
		{"without one", "deploy", "", 200, `"Name":"deploy","Payload":null,"NodeFilter":""`},
		{"to a service", "deploy?service=web&tag=v1", "", 200, `"ServiceFilter":"web","TagFilter":"v1"`},
		{"a name with a slash", "a/b", "", 200, `"Name":"a/b"`},
		{"without a name", "", "", 400, "Missing name"},
		{"a filter that is none", "deploy?node=%5B", "", 400, "Invalid node filter: error parsing regexp: missing closing ]: `[`"},
		{"a tag without a service", "deploy?tag=v1", "", 400, "Cannot filter by tag without filtering by service"},
		{"another datacenter", "deploy?dc=dc9", "", 500, "No path to datacenter"},
		{"another partition", "deploy?partition=p", "", 400, "does not match agent partition"},
	} {
		rec := w.Call("PUT", "/v1/event/fire/"+c.target, c.body, routestest.AsManagement)
		if rec.Code != c.code || !strings.Contains(rec.Body.String(), c.text) {
			t.Errorf("%s: %d %s", c.name, rec.Code, rec.Body)
		}
	}
	if rec := w.Call("GET", "/v1/event/fire/deploy", "", routestest.AsManagement); rec.Code != http.StatusMethodNotAllowed {
		t.Errorf("read: %d", rec.Code)
	}
}

func TestEvents_Permissions(t *testing.T) {
	w := routestest.NewWorld(t)
	dev := "X-Consul-Token: " + w.Token("dev", `event "deploy" { policy = "write" } event_prefix "seen" { policy = "read" }`)
	for _, c := range []struct {
		name, event, as string
		code            int
	}{
		{"who may", "deploy", dev, 200},
		{"who may read it", "seen", dev, 403},
		{"who may do nothing with it", "secret", dev, 403},
		{"nobody", "deploy", "", 403},
	} {
		rec := w.Call("PUT", "/v1/event/fire/"+c.event, "", c.as)
		if rec.Code != c.code || c.code == 403 && rec.Body.String() != "Permission denied" {
			t.Errorf("%s: %d %s", c.name, rec.Code, rec.Body)
		}
	}
	w.Must("PUT", "/v1/event/fire/secret", "x", nil)
	w.Must("PUT", "/v1/event/fire/seen-it", "x", nil)
	for as, want := range map[string]string{dev: "deploy seen-it", "": "", routestest.AsManagement: "deploy secret seen-it"} {
		rec := w.Call("GET", "/v1/event/list", "", as)
		var names []string
		for _, part := range strings.Split(rec.Body.String(), `"Name":"`)[1:] {
			name, _, _ := strings.Cut(part, `"`)
			names = append(names, name)
		}
		if got := strings.Join(names, " "); rec.Code != 200 || got != want || rec.Header().Get("X-Consul-Results-Filtered-By-Acls") != "" {
			t.Errorf("as %q: %d %q, want %q, %v", as, rec.Code, got, want, rec.Header())
		}
	}
}

func TestEvents_List(t *testing.T) {
	w := routestest.NewWorld(t)
	rec := w.Call("GET", "/v1/event/list", "", routestest.AsManagement)
	if rec.Code != 200 || rec.Body.String() != "[]" || rec.Header().Get("X-Consul-Index") != "1" {
		t.Errorf("none: %d %s %v", rec.Code, rec.Body, rec.Header())
	}
	var ids []string
	for i := range 3 {
		var e struct{ ID string }
		w.Must("PUT", fmt.Sprintf("/v1/event/fire/e%d?node=n%d", i, 1), "", &e)
		ids = append(ids, e.ID)
	}
	var client api.Event
	for target, want := range map[string][]string{
		"": ids, "?name=e1": ids[1:2], "?name=none": {}, "?node=n1": ids, "?node=n2": {},
	} {
		var list []struct {
			ID    string
			LTime uint64
		}
		w.Must("GET", "/v1/event/list"+target, "", &list)
		rec := w.Call("GET", "/v1/event/list"+target, "", routestest.AsManagement)
		index := uint64(1)
		if len(want) > 0 {
			index = client.IDToIndex(want[len(want)-1])
		}
		if len(list) != len(want) || rec.Header().Get("X-Consul-Index") != fmt.Sprint(index) {
			t.Errorf("%q: %v, index %s, want %d", target, list, rec.Header().Get("X-Consul-Index"), index)
			continue
		}
		for i, e := range list {
			if e.ID != want[i] || e.LTime == 0 {
				t.Errorf("%q: %v", target, list)
			}
		}
	}
}

func TestEvents_BlockingQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := routestest.NewWorld(t)
		w.Must("PUT", "/v1/event/fire/first", "", nil)
		index := w.Call("GET", "/v1/event/list", "", routestest.AsManagement).Header().Get("X-Consul-Index")
		done := make(chan string)
		go func() {
			done <- w.Call("GET", "/v1/event/list?index="+index, "", routestest.AsManagement).Body.String()
		}()
		synctest.Wait()
		w.Must("PUT", "/v1/event/fire/second", "", nil)
		if got := <-done; !strings.Contains(got, "second") {
			t.Errorf("woken with %s", got)
		}
		index = w.Call("GET", "/v1/event/list", "", routestest.AsManagement).Header().Get("X-Consul-Index")
		if rec := w.Call("GET", "/v1/event/list?wait=1s&index="+index, "", routestest.AsManagement); rec.Code != 200 || rec.Header().Get("X-Consul-Index") != index {
			t.Errorf("after the wait: %d %v", rec.Code, rec.Header())
		}
		if rec := w.Call("GET", "/v1/event/list?index=x", "", routestest.AsManagement); rec.Code != 400 || rec.Body.String() != "Invalid index" {
			t.Errorf("%d %s", rec.Code, rec.Body)
		}
	})
}

func TestEvents_OtherPartition(t *testing.T) {
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Node.Events = nil })
	if rec := w.Call("PUT", "/v1/event/fire/e", "", routestest.AsManagement); rec.Code != 400 {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
	if rec := w.Call("GET", "/v1/event/list", "", routestest.AsManagement); rec.Code != 200 || rec.Body.String() != "[]" {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
}

// An event is broadcast to every agent of the cluster. Its size is limited to a packet, whatever Content-Length is, and
// without permission the body is not read at all.
func TestCVE_2025_11375_EventSize(t *testing.T) {
	w := routestest.NewWorld(t)
	for _, c := range []struct {
		name string
		size int
		as   string
		code int
	}{
		{"the greatest", userevent.MaxPayload, routestest.AsManagement, 200},
		{"one byte more", userevent.MaxPayload + 1, routestest.AsManagement, 413},
		{"a megabyte", 1 << 20, routestest.AsManagement, 413},
		{"a megabyte of nobody", 1 << 20, "", 403},
	} {
		body := strings.Repeat("x", c.size)
		if rec := w.Call("PUT", "/v1/event/fire/e", body, c.as); rec.Code != c.code {
			t.Errorf("%s: %d %s", c.name, rec.Code, rec.Body)
		}
		req := httptest.NewRequest("PUT", "/v1/event/fire/e", strings.NewReader(body))
		req.ContentLength = -1
		if c.as != "" {
			req.Header.Set("X-Consul-Token", routestest.Management)
		}
		rec := httptest.NewRecorder()
		if w.Handler.ServeHTTP(rec, req); rec.Code != c.code {
			t.Errorf("%s, in chunks: %d %s", c.name, rec.Code, rec.Body)
		}
	}
	var list []struct{ Payload []byte }
	w.Must("GET", "/v1/event/list", "", &list)
	for _, e := range list {
		if len(e.Payload) > userevent.MaxPayload {
			t.Errorf("%d bytes were sent", len(e.Payload))
		}
	}
	if len(list) != 2 {
		t.Errorf("%d events", len(list))
	}
}
