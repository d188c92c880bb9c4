package proxycfg

import (
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestRetention_VirtualServices(t *testing.T) {
	now := time.Now()
	m := Retention{Now: func() time.Time { return now }}
	service := func(name, ip string) Upstream {
		return Upstream{Upstream: catalog.Upstream{DestinationName: name}, Scope: tenancy.Default, VirtualIP: ip}
	}
	api, db, other := service("api", "240.0.0.1"), service("db", "240.0.0.2"), service("other", "240.0.0.1")
	for _, step := range []struct {
		name  string
		index uint64
		found []Upstream
		later time.Duration
		want  []string
	}{
		{"two services", 70, []Upstream{api, db}, 0, []string{"api", "db"}},
		{"rebuilt servers know none", 3, nil, 0, []string{"api", "db"}},
		{"one is registered again", 5, []Upstream{db}, time.Minute, []string{"db", "api"}},
		{"another service has the address", 6, []Upstream{db, other}, 0, []string{"db", "other"}},
		{"it is deleted", 7, []Upstream{db}, 0, []string{"db", "api"}},
		{"the other one does not return", 7, []Upstream{db}, retentionTime + time.Second, []string{"db"}},
		{"an earlier release sends no index", 0, nil, 0, nil},
		{"a later one", 8, []Upstream{db}, 0, []string{"db"}},
		{"an intention denies it", 9, nil, 0, nil},
	} {
		now = now.Add(step.later)
		var got []string
		for _, u := range m.Apply(&Snapshot{Virtual: step.found, VirtualIndex: step.index}).Virtual {
			got = append(got, u.DestinationName)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("%s: %q, want %q", step.name, got, step.want)
		}
	}
}
