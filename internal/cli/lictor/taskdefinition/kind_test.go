package taskdefinition

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestTaskDefinition_DefaultKind(t *testing.T) {
	flags := []string{
		"-server-addr=https://consul.internal:8501", "-consul-ecs-image=helper:1", "-consul-image=consul:1", "-login=false",
		"-execution-role=arn:aws:iam::123456789012:role/execution",
	}
	run := func(in string, args ...string) (out, complaint string) {
		out, complaint, _ = decorateCommand(in, slices.Concat(flags, args, []string{"-"})...)
		return out, complaint
	}
	plain := read(t, filepath.Join(definitions, "web.json"))
	withSidecar, _ := run(plain, "-kind=sidecar")
	withAgent, _ := run(plain, "-kind=client", "-retry-join=10.0.0.1")
	converted, _ := run(withSidecar, "-kind=client", "-retry-join=10.0.0.1")
	unknown := `{"family": "web", "cpu": "256", "memory": "512", "containerDefinitions": [{"name": "web", "image": "w"},
		{"name": "init", "image": "hashicorp/consul-ecs:0.8.1"}]}`

	for _, tc := range []struct {
		name, in      string
		args          []string
		kind, refusal string
	}{
		{name: "no mesh", in: plain, kind: sidecarKind},
		{name: "a sidecar", in: withSidecar, kind: sidecarKind},
		{name: "a sidecar, reset", in: withSidecar, args: []string{"-reset"}, kind: sidecarKind},
		{name: "servers to join", in: plain, args: []string{"-retry-join=10.0.0.1"}, kind: clientKind},
		{name: "an agent", in: withAgent, args: []string{"-retry-join=10.0.0.1"}, kind: clientKind},
		{name: "an agent without servers", in: withAgent, refusal: "retry_join: required"},
		{name: "an agent, reset", in: withAgent, args: []string{"-reset"}, refusal: "retry_join: required"},
		{name: "an agent that replaced a sidecar", in: converted, refusal: "retry_join: required"},
		{name: "other containers of a mesh", in: unknown, refusal: "add -kind sidecar to convert it"},
		{name: "other containers of a mesh, reset", in: unknown, args: []string{"-reset"}, refusal: "add -kind sidecar to convert it"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, complaint := run(tc.in, tc.args...)
			if tc.refusal != "" {
				if got != "" || !strings.Contains(complaint, tc.refusal) {
					t.Errorf("the command writes %d bytes and reports %q, want only the error %q", len(got), complaint, tc.refusal)
				}
				return
			}
			want, _ := run(tc.in, append(tc.args, "-kind="+tc.kind)...)
			if got == "" || got != want {
				t.Errorf("the command reports %q and writes\n%s\nwant the output of -kind %s:\n%s", complaint, got, tc.kind, want)
			}
		})
	}
}
