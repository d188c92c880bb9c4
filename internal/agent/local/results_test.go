package local

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/model/catalog"
)

// After a short restart, a check keeps its status until the first result.
func TestRestart_StatusOfChecks(t *testing.T) {
	for _, tt := range []struct {
		name     string
		down     time.Duration
		interval time.Duration // default is 10 s
		before   string        // default is passing
		url      string        // different URL after the restart
		want     string
	}{
		{name: "after 1 s", down: time.Second, want: catalog.Passing},
		{name: "after more than the interval", down: 15 * time.Second, want: catalog.Passing},
		{name: "after a minute", down: time.Minute, want: catalog.Critical},
		{name: "after a minute with a longer interval", down: time.Minute, interval: 5 * time.Minute, want: catalog.Passing},
		{name: "warning", down: time.Second, before: catalog.Warning, want: catalog.Warning},
		{name: "critical", down: time.Second, before: catalog.Critical, want: catalog.Critical},
		{name: "with another definition", down: time.Second, url: "http://127.0.0.1:2", want: catalog.Critical},
		{name: "with a clock that was set back", down: -time.Hour, want: catalog.Critical},
	} {
		t.Run(tt.name, func(t *testing.T) {
			clock := time.Now()
			w := newWorld(t, func(c *Config) { c.Now = func() time.Time { return clock } })
			d := check.Definition{Name: "ready", HTTP: "http://127.0.0.1:1", Interval: cmp.Or(tt.interval, 10*time.Second)}
			must(t, w.Load(nil, []check.Definition{d}))
			w.storeResult(w.checks[key{"default", "ready"}], check.Status{Status: cmp.Or(tt.before, catalog.Passing), Output: "result"})
			must(t, w.saveResults())
			clock = clock.Add(tt.down)
			w.open()
			d.HTTP = cmp.Or(tt.url, d.HTTP)
			must(t, w.Load(nil, []check.Definition{d}))
			if got := w.status("ready"); got != tt.want {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}

// If the application ended during the restart, an early check detects that before the interval is over.
func TestRestart_ApplicationEnded(t *testing.T) {
	t.Parallel()
	app := httptest.NewServer(http.NotFoundHandler())
	w := newWorld(t)
	w.add(`{"Name":"web","Check":{"HTTP":"`+app.URL+`","Interval":"1h"}}`, "")
	w.storeResult(w.checks[key{"default", "service:web"}], check.Status{Status: catalog.Passing})
	must(t, w.saveResults())
	app.Close()
	w.open()
	if got := w.status("service:web"); got != catalog.Passing {
		t.Fatal(got)
	}
	w.run()
	for {
		changed := w.Changed()
		if w.status("service:web") == catalog.Critical {
			return
		}
		select {
		case <-changed:
		case <-time.After(time.Minute):
			t.Fatal("the check has no result")
		}
	}
}

func TestSaveResults_LostFile(t *testing.T) {
	w := newWorld(t)
	w.add(`{"Name":"web","Check":{"HTTP":"http://127.0.0.1:1","Interval":"1h"}}`, "")
	must(t, w.saveResults())
	must(t, os.Remove(filepath.Join(w.cfg.DataDir, resultsFile)))
	if err := w.saveResults(); err == nil {
		t.Error("the time of a missing file was set")
	}
	must(t, w.saveResults())
}

func TestSaveResults_NoChecks(t *testing.T) {
	must(t, newWorld(t).saveResults())
}
