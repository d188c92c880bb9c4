package proxycfg

import "testing"

func TestFallsBack_OnlyWithoutInstances(t *testing.T) {
	for name, tc := range map[string]struct {
		next Upstream
		want bool
	}{
		"deregistered":    {Upstream{Index: 11}, true},
		"stopping":        {Upstream{Index: 11, Endpoints: []Endpoint{{Weight: 1}}}, true},
		"rebuilt servers": {Upstream{Index: 1}, false},
		"hidden":          {Upstream{Index: 11, Hidden: true}, false},
	} {
		var r Retention
		r.Apply(&Snapshot{Upstreams: []Upstream{{Index: 10, Endpoints: []Endpoint{{Healthy: true, Weight: 1}}}}})
		tc.next.Fallback = "@socket"
		if got := r.Apply(&Snapshot{Upstreams: []Upstream{tc.next}}).Upstreams[0].FallsBack(); got != tc.want {
			t.Errorf("%s: FallsBack() = %t, want %t", name, got, tc.want)
		}
	}
}
