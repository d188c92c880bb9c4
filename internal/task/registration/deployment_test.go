package registration

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func TestRegistration_DeploymentMeta(t *testing.T) {
	for _, tc := range []struct {
		name, service string
		rollback      bool
		ownKeys       int
		want          string // the ECS service and the rollback
	}{
		{"a standalone task", "", false, 0, "/"},
		{"a task of a service", "shop-prod", false, 0, "shop-prod/"},
		{"rollback with the most metadata that it allows", "shop-prod", true, 54, "shop-prod/true"},
		{"no room", "shop-prod", false, maxMeta - 3, "/"},
	} {
		c := &ecsconfig.Config{Rollback: tc.rollback, Service: ecsconfig.Service{Port: 80, Meta: map[string]string{}}}
		for i := range tc.ownKeys {
			c.Service.Meta[fmt.Sprint("k", i)] = "v"
		}
		r, err := newRegistration(c, &taskmeta.Task{
			Family: "shop", Revision: "7", ServiceName: tc.service, AvailabilityZoneID: "use1-az4",
			Containers: []taskmeta.Container{{StartedAt: "2026-01-02T03:04:05Z"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if tc.rollback && len(r.service.Meta) == maxMeta {
			t.Errorf("%s: registered %d keys, which leaves no room for %s", tc.name, maxMeta, metaUnusedPorts)
		}
		for _, meta := range []map[string]string{r.service.Meta, r.proxy.Meta} {
			if got := meta[deployment.MetaECSService] + "/" + meta[deployment.MetaRollback]; got != tc.want || len(meta) > maxMeta {
				t.Errorf("%s: registered %q among %d keys, want %q among at most %d", tc.name, got, len(meta), tc.want, maxMeta)
			}
		}
	}
}
