package taskdefinition

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func TestHarden_Off(t *testing.T) {
	for args, user := range map[string]string{"": "", "-upstream=api:80": "0", "-name-port=6379": "0", "-load-balancer-port=80": "0"} {
		r := generate(t, task(onFargate, web()), sidecarArgs+"-harden=false "+args)
		if strings.Contains(r.text, "readonlyRootFilesystem") || strings.Contains(r.text, "systemControls") {
			t.Errorf("%s: output = %s, want writable containers, and no kernel parameter", args, r.text)
		}
		if got := []string{r.container(sidecar).User, r.container(drain).User}; !slices.Equal(got, []string{user, ""}) {
			t.Errorf("%s: the users are %q, want %q and none", args, got, user)
		}
	}
}

// Both settings apply to a definition that was generated without them, and a later run without them says what it changes.
func TestHardenAndAgentsWait_OnOwnOutput(t *testing.T) {
	const (
		args = sidecarArgs + "-name-port=6379 "
		off  = "-harden=false -agents-wait=false"
	)
	in := task(onFargate, web(), `{"name":"dd","image":"datadog/agent"}`)
	defaults, without := generate(t, in, args), generate(t, in, args+off)
	if awaited := without.container("dd").DependsOn; awaited != nil {
		t.Errorf("with %s the agent waits for %v", off, awaited)
	}
	if back := generate(t, defaults.text, off); back.text != without.text {
		t.Errorf("%s on the default output wrote %s\nwant %s", off, back.text, without.text)
	}

	again, unchanged := generate(t, without.text, ""), generate(t, defaults.text, "")
	if again.text != defaults.text {
		t.Errorf("a run without %s wrote %s\nwant %s", off, again.text, defaults.text)
	}
	for flag := range strings.FieldsSeq(off) {
		if !strings.Contains(again.notes, flag) || strings.Contains(unchanged.notes, flag) {
			t.Errorf("the notes are %q for a change and %q for none, want %s only in the first", again.notes, unchanged.notes, flag)
		}
	}
}

func TestAgentsWait_OnOwnTransparentOutput(t *testing.T) {
	const args, off = sidecarArgs + "-transparent -launch-type=EC2 ", "-agents-wait=false"
	in := task(size+`,"networkMode":"awsvpc"`, web(), `{"name":"dd","image":"datadog/agent"}`)
	defaults, without := generate(t, in, args), generate(t, in, args+off)
	if back := generate(t, defaults.text, args+off); back.text != without.text {
		t.Errorf("%s on the default output wrote %s\nwant %s", off, back.text, without.text)
	}
}

func TestStartTimeout_Containers(t *testing.T) {
	for kind, want := range map[string]string{
		"sidecar": "consul-ecs-sidecar=0",
		"client -consul-image=consul:1 -retry-join=127.0.0.1 -ca-secret=ca -gossip-key-secret=key": "consul-ecs-mesh-init=0",
	} {
		if got := startTimeouts(generate(t, task(onFargate, web()), sidecarArgs+"-start-timeout=0 -kind="+kind).Definition); got != want {
			t.Errorf("-kind=%s: the timeouts are %q, want %q", kind, got, want)
		}
	}
}

func TestStartTimeout_Inherited(t *testing.T) {
	first := generate(t, task(onFargate, web()), sidecarArgs+"-start-timeout=600")
	for args, want := range map[string]string{"": "consul-ecs-sidecar=600", "-start-timeout=0": "consul-ecs-sidecar=0"} {
		if got := startTimeouts(generate(t, first.text, args).Definition); got != want {
			t.Errorf("%q on the output: the timeouts are %q, want %q", args, got, want)
		}
	}
}

func TestWaysBack_Refused(t *testing.T) {
	const client = "-kind=client -retry-join=s -consul-image=c "
	const controller = "-kind=controller -token-secret=token "
	for args, cause := range map[string]string{
		client + "-harden -":             "harden: only a sidecar",
		client + "-agents-wait -":        "agents_wait: only a sidecar",
		controller + "-start-timeout=60": "start_timeout: the controller",
	} {
		_, stderr, code := decorateCommand(task(onFargate, web()), strings.Fields(sidecarArgs+args)...)
		if code != 1 || !strings.Contains(stderr, cause) {
			t.Errorf("%s: exit code %d: %s, want 1 and %q", args, code, stderr, cause)
		}
	}
}

func startTimeouts(d *taskdef.Definition) string {
	var found []string
	for _, c := range d.Containers {
		for _, v := range c.Environment {
			if v.Name == ecsconfig.StartTimeoutVariable {
				found = append(found, fmt.Sprint(c.Name, "=", v.Value))
			}
		}
	}
	return strings.Join(found, " ")
}
