package taskdefinition

import (
	"maps"
	"strings"
	"testing"
)

func TestCPUShares_Note(t *testing.T) {
	const (
		onEC2  = `"networkMode":"awsvpc","memory":"512","requiresCompatibilities":["EC2"]`
		worker = `{"name":"worker","image":"w","cpu":512}`
		router = `{"name":"log","image":"l","cpu":64,"firelensConfiguration":{"type":"fluentbit"}}`
	)
	for _, c := range []struct{ name, in, args, want string }{
		{name: "no cpu", in: task(onFargate, web())},
		{name: "cpu of 0", in: task(onFargate, web(`"cpu":0`))},
		{name: "a task with cpu", in: task(onFargate, web(`"cpu":192`), router), want: "remove cpu from web, log\n"},
		{name: "cpu from a flag", in: task(onEC2, web(`"cpu":256`)), args: "-cpu=256", want: "remove cpu from web\n"},
		{name: "a task without cpu", in: task(onEC2, web(`"cpu":256`)), want: "web to 128 and mesh_cpu to 128\n"},
		{name: "a large container", in: task(onEC2, web(`"cpu":2048`)), want: "web to 1792 and mesh_cpu to 256\n"},
		{name: "a number in quotes", in: task(onEC2, web(`"cpu":"512"`)), want: "web to 384 and mesh_cpu to 128\n"},
		{name: "only a log router", in: task(onEC2, web(), router), want: "remove cpu from log\n"},
		{name: "only a small agent", in: task(onEC2, web(), `{"name":"dd","image":"datadog/agent","cpu":10}`)},
		{name: "the advised numbers", in: task(onEC2, web(`"cpu":128`)), args: "-mesh-cpu=128"},
		{name: "only the mesh", in: task(onEC2, web(), router), args: "-mesh-cpu=128", want: "remove mesh_cpu\n"},
		{name: "only a worker", in: task(onEC2, web(), worker), want: "remove cpu from worker\n"},
		{name: "a worker and the mesh", in: task(onEC2, web(), worker), args: "-mesh-cpu=128", want: "remove mesh_cpu\n"},
		{name: "a placeholder", in: task(onFargate, web(`"cpu":"${CPU}"`)), args: "-mesh-cpu=128"},
		{
			name: "a second run without the setting", want: "set mesh_cpu to 128, as in the input\n",
			in: generate(t, task(onEC2, web(`"cpu":128`)), sidecarArgs+"-mesh-cpu=128").text,
		},
	} {
		_, notes, code := decorateCommand(c.in, strings.Fields(sidecarArgs+c.args+" -")...)
		if code != 0 || strings.Contains(notes, CPUSharesNote) != (c.want != "") || !strings.Contains(notes, c.want) {
			t.Errorf("%s: exit code %d and notes %q, want 0 and %q", c.name, code, notes, c.want)
		}
	}
}

func TestMeshCPU_Division(t *testing.T) {
	for args, want := range map[string]map[string]int{
		"-kind=sidecar":              {sidecar: 96, drain: 32},
		"-kind=sidecar -drain=false": {sidecar: 128},
		"-kind=client":               {sidecarProxy: 64, healthSync: 32, consulClient: 32},
	} {
		all, _ := generated(t, "", strings.Fields(args+" -port=80 -mesh-cpu=128")...)
		got := map[string]int{}
		for name, c := range all {
			if c.CPU != 0 {
				got[name] = c.CPU
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s: the containers' cpu is %v, want %v", args, got, want)
		}
	}
}

func TestMeshCPU_WithinTask(t *testing.T) {
	const want = "mesh_cpu: 33 and the 224 of your containers are more than the task's cpu of 256"
	in := task(`"networkMode":"awsvpc","cpu":"0.25 vCPU","memory":"512"`, web(`"cpu":224`))
	generate(t, in, sidecarArgs+"-mesh-cpu=32")
	if _, stderr, code := decorateCommand(in, strings.Fields(sidecarArgs+"-mesh-cpu=33 -")...); code == 0 || !strings.Contains(stderr, want) {
		t.Errorf("exit code %d and %q, want an error with %q", code, stderr, want)
	}
}
