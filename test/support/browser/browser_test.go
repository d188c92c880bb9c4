//go:build ci || release

package browser_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/lictor/lictor/test/support/browser"
	"github.com/lictor/lictor/test/support/tier"
)

func TestWindow_TypeAndClick(t *testing.T) {
	tier.In(t, "release:browser")
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = w.Write([]byte(`<form><input name="who"><button>Greet</button></form><p>Good evening ` + r.FormValue("who") + `</p>`))
	}))
	defer site.Close()
	w := browser.Start(t).Open(t)
	w.Go(site.URL)
	w.Type("input", "Ada")
	w.Click("//button[.='Greet']")
	w.WaitForText("evening Ada")
}
