package taskdefinition

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/dataplanetask"
)

// releasedDataplanes are definitions that -kind dataplane of 0.7.0 has written, with their input and flags.
var releasedDataplanes = []struct{ file, in, args string }{
	{"dataplane.json", "web.json", ""},
	{
		"dataplane_envoy.json", "web.json",
		"-envoy-image=example.com/envoy:1 -server-addr=http://10.0.0.7 -grpc-port=9502 -partition=team-a -namespace=art " +
			"-shutdown-delay=10s -https-ca-secret=",
	},
	{
		"dataplane_transparent.json", "described.json",
		"-transparent -execution-role=arn:aws:iam::123456789012:role/execution -shutdown-delay=45s -app=stock",
	},
}

// asDataplane returns a dataplane task with the settings of the arguments, of which the last is the file.
func asDataplane(t *testing.T, in string, args ...string) string {
	t.Helper()
	out, err := dataplanetask.Generate(slices.Insert(args, len(args)-1, "-kind=dataplane"), func(args []string) ([]byte, error) {
		out, stderr, code := decorateCommand(in, args...)
		if code != 0 {
			t.Fatalf("%q: exit code %d: %s", args, code, stderr)
		}
		return []byte(out), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestDataplane_ConvertedAndRemoved(t *testing.T) {
	for _, tc := range releasedDataplanes {
		released := read(t, filepath.Join(definitions, "0.7.0", tc.file))
		in := read(t, filepath.Join(definitions, tc.in))
		sidecarTask, _, _ := decorateCommand(in, kindArgs(strings.Fields("-kind=sidecar "+tc.args)).list()...)

		got := generate(t, released, "-kind=sidecar -consul-ecs-image=example.com/consul-ecs:0.2.0")
		if !reflect.DeepEqual(decoded(t, got.text), decoded(t, sidecarTask)) {
			t.Errorf("%s becomes %s\nwant %s", tc.file, got.text, compact(t, sidecarTask))
		}

		without, err := WithoutMesh([]byte(released))
		want, _ := WithoutMesh([]byte(sidecarTask))
		if err != nil || !reflect.DeepEqual(decoded(t, string(without)), decoded(t, string(want))) {
			t.Errorf("WithoutMesh(%s) = %s, %v, want %s", tc.file, without, err, want)
		}
	}
}

func TestDataplane_NotWritten(t *testing.T) {
	released := read(t, filepath.Join(definitions, "0.7.0", "dataplane.json"))
	for _, tc := range []struct{ name, in, args, want string }{
		{name: "the flag", in: task(onFargate, web()), args: sidecarArgs + "-kind=dataplane", want: "use -kind sidecar"},
		{name: "the flag on its output", in: released, args: sidecarArgs + "-kind=dataplane", want: "use -kind sidecar"},
		{name: "no kind for a generated one", in: released, args: sidecarImage, want: "add -kind sidecar"},
		{name: "no kind for HashiCorp's", in: withoutAgent(meshInit, ""), args: sidecarImage, want: "add -kind sidecar"},
	} {
		out, stderr, code := decorateCommand(tc.in, strings.Fields(tc.args+" -")...)
		if code != 1 || out != "" || !strings.Contains(stderr, tc.want) {
			t.Errorf("%s: exit code %d: %s%s, want 1 and %q", tc.name, code, stderr, out, tc.want)
		}
	}
}

// The tests of the dataplane's runtime get their tasks from dataplanetask, so those have to be what users run.
func TestDataplane_BuiltLikeReleased(t *testing.T) {
	normalized := func(text string) (d *taskdef.Definition, configs []*ecsconfig.Config) {
		d, err := taskdef.Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for i, c := range d.Containers {
			d.Containers[i].MemoryReservation = 0
			if text := c.Getenv(ecsconfig.EnvironmentVariable); text != "" {
				config, err := ecsconfig.Parse([]byte(text))
				if err != nil {
					t.Fatal(err)
				}
				if https := &config.ConsulServers.HTTP.HTTPS; *https == nil {
					*https = new(true) // the default
				}
				configs, d.Containers[i].Environment = append(configs, config), nil
			}
		}
		return d, configs
	}
	for _, tc := range releasedDataplanes {
		got, gotConfigs := normalized(asDataplane(t, read(t, filepath.Join(definitions, tc.in)), kindArgs(strings.Fields(tc.args)).list()...))
		want, wantConfigs := normalized(read(t, filepath.Join(definitions, "0.7.0", tc.file)))
		a, _ := json.Marshal([]any{got, gotConfigs})
		b, _ := json.Marshal([]any{want, wantConfigs})
		if string(a) != string(b) {
			t.Errorf("dataplanetask builds\n%s\nwant, as in %s,\n%s", a, tc.file, b)
		}
	}
}
