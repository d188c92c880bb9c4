package dnsserver

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"
)

// The server chooses the member of a sameness group, so it has to know which instances DNS would leave out.
func TestSamenessGroup_Request(t *testing.T) {
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if q.Get("sameness-group") == "shops" && q.Has("default-group") && q.Get("tag") == "v1" && q.Has("passing") {
			fmt.Fprint(w, `[{"Node":{"Node":"n","Address":"10.0.0.1"},"Service":{"Service":"web","Tags":["v1"]}}]`)
			return
		}
		t.Errorf("request %s", r.URL)
	}))
	t.Cleanup(h.Close)
	client, err := api.NewClient(&api.Config{Address: h.URL, HttpClient: &http.Client{Transport: Transport{http.DefaultTransport}}})
	if err != nil {
		t.Fatal(err)
	}
	s := New(&Server{Config: Config{Domain: "consul", Datacenter: "dc1", OnlyPassing: true}, Client: client, Log: slog.New(slog.DiscardHandler)})
	if m := s.queryResponse(t, "v1.web.service.shops.sg.consul.", dns.TypeA); len(m.Answer) != 1 {
		t.Error(m)
	}
}
