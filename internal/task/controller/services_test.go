package controller

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// Servers of 0.7.0 reject the field, and still need the counts.
func TestSendServices_WithoutOldSidecars(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(_ *http.Request, body string) (int, any) {
		if strings.Contains(body, "OldSidecars") {
			return http.StatusBadRequest, `Request decode failed: json: unknown field "OldSidecars"`
		}
		return http.StatusOK, ecsstatus.KnownServices{Names: []string{"web"}}
	}
	consul, err := serverlink.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, clusterARN: clusterARN}
	services := []ecsstatus.Service{{Name: "web", Tasks: []string{"a"}, OldSidecars: map[string]string{"a": "0.5.0"}}}

	known, err := c.sendServices(t.Context(), ecsstatus.ServiceReport{Services: services})
	if err != nil || len(known.Names) != 1 || len(services[0].OldSidecars) != 1 {
		t.Errorf("sendServices() = %v, %v, and has left %v; want one name, and the report unchanged", known, err, services)
	}
}
