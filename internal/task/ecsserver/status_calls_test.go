package ecsserver

import (
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestFailedPercent_SkipsExemptServices(t *testing.T) {
	named := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	calls := []serviceCalls{{Service: named("API"), Requests: 90, Errors: 90}, {Service: named("db"), Connections: 10, Errors: 2}}
	for reason, want := range map[lasting.Reason]float64{lasting.Silenced: 2, lasting.Limit: 2, lasting.Expected: 92} {
		if got := failedPercent(calls, []lasting.Exemption{{Service: named("api"), Reason: reason}}); got == nil || *got != want {
			t.Errorf("%s: failedPercent() = %v, want %v", reason, got, want)
		}
	}
	if got := failedPercent([]serviceCalls{{Requests: minCalls - 1, Errors: 5}}, nil); got != nil {
		t.Errorf("failedPercent() of few calls = %v, want none", *got)
	}
}
