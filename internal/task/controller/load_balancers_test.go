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

func TestLoadBalancers_Request(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(r *http.Request, body string) (int, any) {
		if r.URL.Path == "/v1/controller/load-balancers/"+clusterARN && strings.Contains(body, `"Ports":[8080]`) {
			return http.StatusOK, true
		}
		return http.StatusNotFound, ""
	}
	consul, err := serverlink.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, clusterARN: clusterARN}

	report := ecsstatus.LoadBalancerReport{Targets: []ecsstatus.Targets{{Ports: []int{8080}, Tasks: []string{"a"}}}}
	if err := c.sendLoadBalancers(t.Context(), report); err != nil {
		t.Errorf("sendLoadBalancers() = %v, with the requests %q", err, w.RequestList())
	}
}
