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

func TestLocalSource_NeverLocalhost(t *testing.T) {
	for _, tc := range [][3]string{
		{"10.0.0.7", "", "10.0.0.7"}, {"10.0.0.7", "localhost", "10.0.0.7"}, {"fd00::7", "::1", "fd00::7"}, {"fd00::7", "", "127.0.0.2"},
		{"", "", "127.0.0.2"}, {"127.0.0.1", "", "127.0.0.2"}, {"0.0.0.0", "", "127.0.0.2"}, {"::1", "::1", "127.0.0.2"},
	} {
		if got := LocalSource(map[string]any{LocalSourceKey: "instance"}, tc[0], tc[1]); got.String() != tc[2] {
			t.Errorf("LocalSource(%q, %q) = %v, want %s", tc[0], tc[1], got, tc[2])
		}
	}
}
