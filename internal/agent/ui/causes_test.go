package ui_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

func TestOverview_EachCauseHasItsStart(t *testing.T) {
	s := newSite(t)
	s.now = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	s.logIn(routestest.Management)
	s.failure = func(w http.ResponseWriter) {
		fmt.Fprint(w, `[{"Kind":"calls","Title":"Calls","Count":1,
			"Items":[{"Headline":"api hangs","Since":"2030-01-02T11:40:00Z","CauseSince":"2030-01-02T11:57:00Z"}],
			"Resolved":[
				{"Headline":"api is closed","Since":"2030-01-02T11:40:00Z","CauseSince":"2030-01-02T11:48:00Z","Resolved":"2030-01-02T11:55:00Z"},
				{"Headline":"api fails","Since":"2030-01-02T11:40:00Z","Resolved":"2030-01-02T11:45:00Z"}]}]`)
	}
	expectText(t, s.get("/ui/"), "api hangs since 11:57 UTC (3 min), in an outage since 11:40 UTC",
		"api is closed lasted 7 min from 11:48 UTC, in an outage since 11:40 UTC", "api fails lasted 5 min from 11:40 UTC")
}
