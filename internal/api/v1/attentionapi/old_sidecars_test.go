package attentionapi_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestTasks_OldSidecars(t *testing.T) {
	type byKey = map[string]string
	unmarked := byKey{catalog.MetaTaskStarted: "2020-01-01T00:00:00Z"}
	marked := func(release string) byKey {
		return byKey{catalog.MetaTaskStarted: "2020-01-01T00:00:00Z", catalog.MetaVersion: release}
	}
	for _, tc := range []struct {
		name       string
		meta, tags byKey
		want       string
	}{
		{name: "one task", meta: unmarked, tags: byKey{"t1": "0.6.0"}, want: "1 of 2 tasks of api run the sidecar of 0.6.0."},
		{name: "two releases", meta: unmarked, tags: byKey{"t0": "0.6.0", "t1": "0.5.0"},
			want: "2 of 2 tasks of api run the sidecar of 0.5.0 and 0.6.0."},
		{name: "an old mark", meta: marked("0.6.0"), want: "2 of 2 tasks of api run the sidecar of 0.6.0."},
		{name: "0.7.0, or an unknown tag", meta: unmarked},
		{name: "this release under an old tag", meta: marked(version.Lictor), tags: byKey{"t0": "0.5.0"}},
		{name: "a newer release", meta: marked("0.100.0")},
		{name: "HashiCorp's consul-ecs", meta: byKey{"source": "consul-ecs"}, tags: byKey{"t0": "0.5.0", "t1": "0.5.0"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCounted(t)
			for n := range 2 {
				id := fmt.Sprint("t", n)
				i := &catalog.Instance{Service: catalog.Service{
					ID: id, Service: "api-sidecar-proxy", Kind: catalog.KindConnectProxy, Scope: tenancy.Default, Meta: maps.Clone(tc.meta),
				}}
				i.Meta["task-id"] = id
				i.Proxy.DestinationServiceName = "api"
				c.Propose(fsm.Register{Node: catalog.Node{Node: countedCluster, Scope: tenancy.Default}, Instance: i})
			}

			c.run(time.Minute, ecsstatus.Service{Desired: 2, Running: 2, Sidecars: 2, OldSidecars: tc.tags})
			got := c.find()
			if tc.want == "" {
				if len(got) > 0 {
					t.Errorf("findings = %+v, want none", got)
				}
				return
			}
			isWarning := len(got) == 1 && got[0].Code == finding.SidecarTooOld && got[0].Severity == finding.Warning
			if !isWarning || !strings.HasPrefix(got[0].What, tc.want) {
				t.Errorf("findings = %+v, want one warning that begins with %q", got, tc.want)
			}
		})
	}
}
