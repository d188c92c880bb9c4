package ui_test

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
	"github.com/lictor/lictor/test/support/tier"
)

// The map of an open page follows the first and the last service. Names are only text.
func TestMapBrowser_FirstService(t *testing.T) {
	tier.In(t, "release:browser")
	w := browser.Start(t).Open(t)
	s := newSite(t)
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	server := httptest.NewServer(s.Handler)
	defer server.Close()
	defer server.CloseClientConnections()
	enter(w, server.URL+"/ui/", routestest.Management)
	w.Go(server.URL + "/ui/map")
	w.WaitForText("There are no services")
	const name = `<b>"a" & 'ü'</b>/😀#?%2F+x`
	s.registerService(name, "passing")
	w.Click("#map .box")
	w.WaitForText("and its neighbours")
	if got := w.Script(`return document.querySelector("#map .box title").textContent`); got != name+" 1 healthy" {
		t.Errorf("the box of %s has the title %v", name, got)
	}

	w.Go(server.URL + "/ui/map")
	w.WaitForText("1 healthy")
	s.Must("PUT", "/v1/catalog/deregister", fmt.Sprintf(`{"Node":"n1","ServiceID":%q}`, name), nil)
	w.WaitForText("There are no services")
	for _, next := range []string{"a", "b", "c", "d"} {
		s.registerService(next, "passing")
	}
	w.WaitForText("d 1 healthy")      // the title of a box
	s.registerService("b", "warning") // a longer text
	w.WaitForText("b 1 of 1 with a warning")
	if problems := w.Script(mapProblems); problems != "" {
		t.Error(problems)
	}
}
