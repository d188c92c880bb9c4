package rules

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestNames_UnusableNames(t *testing.T) {
	const change = "deploy web with name_ports = [80, 8080]"
	web := configentry.Service{Name: "web", Scope: tenancy.Default}
	calls := []proxyapi.Unreachable{
		{Source: web, Code: finding.ExplainNamePortMissing, Name: "db:80", Change: change},
		{Source: web, Code: finding.ExplainNamePortCollision, Name: "api:8080", Change: change},
		{Source: web, Code: finding.ExplainNoInstance, Change: "deploy it"},
	}
	for _, tc := range []struct {
		name  string
		err   error
		calls []proxyapi.Unreachable
		want  []finding.Code
	}{
		{name: "healthy"},
		{name: "ports", calls: calls, want: []finding.Code{finding.HostNamePortMissing, finding.HostNamePortCollides}},
		{name: "hidden", err: facts.ErrFiltered, want: []finding.Code{finding.SkippedForToken}},
		{name: "no route", err: api.StatusError{Code: http.StatusNotFound}, want: []finding.Code{finding.SkippedAfterFailure}},
	} {
		var got []finding.Code
		for _, r := range resultsOf(func(r report) { unusableNames(r, facts.Of(tc.calls, tc.err), nil) }) {
			got = append(got, r.Finding.Code)
			if r.Level == finding.Warning && !strings.HasPrefix(r.Remedy, change) {
				t.Errorf("%s: %s has the remedy %q, want %q", tc.name, r.Finding.Code, r.Remedy, change)
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: unusableNames() adds %v, want %v", tc.name, got, tc.want)
		}
	}
}
