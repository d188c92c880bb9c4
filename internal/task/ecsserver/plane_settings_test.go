package ecsserver

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

func TestPlane_InvalidSettingsFailTheStart(t *testing.T) {
	const cluster = "arn:aws:ecs:us-east-1:111111111111:cluster/a"
	const entry = `{"role": "arn:aws:iam::111111111111:role/c", "cluster": "` + cluster + `"}`
	for _, tc := range []struct{ arn, partition, access, want string }{
		{cluster, "1shop", "", "1shop"},
		{"prod", "", "", "controller_clusters[0]"},
		{cluster, "", `{"Admins": ["ann"]}`, "admins"},
		{cluster, "", `{"Admins": [,]}`, AccessVariable},
		{cluster, "", `{"PublishedConsulECS": [""]}`, "published_consul_ecs"},
		{cluster, "", `{"ServerID": "a", "Controllers": [` + entry + "," + entry + `]}`, "twice"},
	} {
		config := &PlaneConfig{Controller: []ControlledCluster{{ARN: tc.arn, Partition: tc.partition}}}
		env := &command.Env{Getenv: func(name string) string { return map[string]string{AccessVariable: tc.access}[name] }}
		if _, err := newPlane(t.Context(), config, env); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("newPlane(%+v) = %v, want an error with %q", tc, err, tc.want)
		}
	}
}

func TestPlane_CountsFailedSettings(t *testing.T) {
	p := &plane{agent: &agent{log: slog.New(slog.DiscardHandler)}}
	for _, step := range []struct {
		job  string
		err  error
		want int
	}{{"people", errors.New("rejected"), 1}, {"controllers", nil, 1}, {"people", nil, 0}} {
		p.applyAccess(t.Context(), step.job, func(context.Context, *api.Client) ([]aclsetup.Change, error) { return nil, step.err })
		if got := p.failed.count(); got != step.want {
			t.Errorf("count() after %s with %v = %d, want %d", step.job, step.err, got, step.want)
		}
	}
}
