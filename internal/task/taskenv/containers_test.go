package taskenv

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskmeta"
)

func TestApplicationStopped(t *testing.T) {
	for _, tc := range []struct {
		name, apps, running string
		want                bool
	}{
		{"the application runs", "app", "app", false},
		{"one of two runs", "app cron", "cron", false},
		{"a router with any name", "app", "shipper ecs-service-connect-Ab1", true},
		{"an application with the name of a router", "log_router", "log_router", false},
		{"an application that never started", "late", "shipper", true},
		{"without names: an unknown container", "", "shipper", false},
		{"without names: a name that only contains that of a router", "", "catalog-router", false},
		{"without names: routers", "", "firelens_log_router log-router FireLens fluentbit", true},
		{"without names: containers of AWS", "", "ecs-service-connect-Ab1 aws-guardduty-agent-Ab1", true},
		{"without names: this container", "", "mesh", true},
		{"without names: helpers", "", "consul-client consul-ecs-drain", true},
	} {
		task := &taskmeta.Task{Containers: []taskmeta.Container{{Name: "done", DesiredStatus: taskmeta.Stopped, KnownStatus: taskmeta.Stopped}}}
		for name := range strings.FieldsSeq(tc.running) {
			task.Containers = append(task.Containers, taskmeta.Container{
				Name: name, Image: "registry.example/private:1", Type: "NORMAL", DesiredStatus: taskmeta.Stopped, KnownStatus: taskmeta.Running,
			})
		}
		if got := applicationStopped(task, "mesh", strings.Fields(tc.apps)); got != tc.want {
			t.Errorf("%s: applicationStopped() = %v, want %v", tc.name, got, tc.want)
		}
	}
	if applicationStopped(&taskmeta.Task{}, "", []string{"app"}) {
		t.Error("applicationStopped() = true for a response without containers")
	}
}
