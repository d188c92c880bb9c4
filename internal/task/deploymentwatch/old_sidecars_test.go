package deploymentwatch

import (
	"maps"
	"testing"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/model/deployment"
)

func TestOldRelease(t *testing.T) {
	const registry = "111122223333.dkr.ecr.us-west-2.amazonaws.com/"
	for image, want := range map[string]string{
		registry + "lictor/consul-ecs:0.5.0":                             "0.5.0",
		registry + "lictor-consul-ecs-envoy:0.6.0-0123456789ab-89abcdef": "0.6.0",
		"localhost:5000/consul-ecs:0.4.0@sha256:0123":                    "0.4.0",

		"consul-ecs:" + version.Oldest:            "",
		"consul-ecs:0.100.0":                      "",
		"consul-ecs:0.1.0-mine":                   "",
		"consul-ecs:latest":                       "",
		"consul-ecs@sha256:0123":                  "",
		"hashicorp/consul-dataplane:0.1.0":        "",
		registry + "consul-ecs/application:0.1.0": "",
	} {
		task := &awsapi.Task{Containers: []awsapi.Container{{Image: "web:0.1.0"}, {Image: image}}}
		if got := oldRelease(task); got != want {
			t.Errorf("oldRelease(%s) = %q, want %q", image, got, want)
		}
	}
}

func TestCounts_OldSidecars(t *testing.T) {
	s := newCluster(t).create("web", deployment.Rolling)
	s.expectCounts("web 2/2")
	got := s.counts.last.Services[0]
	if want := map[string]string{got.Tasks[0]: "0.5.0", got.Tasks[1]: "0.5.0"}; !maps.Equal(got.OldSidecars, want) {
		t.Errorf("OldSidecars = %v, want %v", got.OldSidecars, want)
	}
}
