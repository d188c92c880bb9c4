package taskrun

import (
	"debug/elf"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/tier"
)

func TestDocker_Container(t *testing.T) {
	tier.In(t, "release:containers")
	t.Parallel()
	w := newDockerWorld(t, Options{})
	run := func(fields, command string) *Task {
		t.Helper()
		task, err := w.runner.Run(Spec{Region: region, Definition: w.parse(`"memory":"0.5 GB","volumes":[{"name":"v"}],"containerDefinitions":[
			{"name":"app","image":"sh","mountPoints":[{"sourceVolume":"v","containerPath":"/consul"}],"command":["` + command + `"]` + fields + `}]`)})
		if err != nil {
			t.Fatal(err)
		}
		w.ended(task)
		return task
	}
	for _, tt := range []struct{ name, fields, command, want string }{
		{"user of the image", ``, `id -u; id -g`, "65532\n65532\n"},
		{"user", `,"user":"5995"`, `id -u`, "5995\n"},
		{"read-only root directory", `,"user":"0","readonlyRootFilesystem":true`, `touch /x 2>/dev/null || echo read-only; touch /consul/x && echo writable`, "read-only\nwritable\n"},
		{"working directory", `,"workingDirectory":"/consul"`, `pwd`, "/consul\n"},
		{"limit of open files", `,"ulimits":[{"name":"nofile","softLimit":123,"hardLimit":456}]`, `ulimit -S -n; ulimit -H -n`, "123\n456\n"},
		{"init process", `,"linuxParameters":{"initProcessEnabled":true}`, `cat /proc/1/comm`, "docker-init\n"},
		{"capabilities", `,"user":"0","linuxParameters":{"capabilities":{"drop":["CHOWN"]}}`, `touch /consul/x; chown 1 /consul/x 2>/dev/null || echo denied`, "denied\n"},
		{"host name", ``, `uname -n | cut -c1-6`, "ip-10-\n"},
		{"volume with the owner in the image", ``, `stat -c %u /consul`, "65532\n"},
		// 169.254.170.2 is an address of the tasks' router.
		{"credentials of the role", ``, `curl -s http://169.254.170.2$AWS_CONTAINER_CREDENTIALS_RELATIVE_URI | jq -r .RoleArn`, webRole + "\n"},
		{"metadata", ``, `curl -s $ECS_CONTAINER_METADATA_URI_V4/task | jq -r .Family`, "shop\n"},
	} {
		if task := run(tt.fields, tt.command); task.Log("app") != tt.want {
			t.Errorf("%s: got %q, stopped because %s", tt.name, task.Log("app"), task.Reason())
		}
	}
	if c := run(`,"memory":16`, `sort /dev/zero`).Container("app"); c.ExitCode != 137 || !strings.HasPrefix(c.Reason, "OutOfMemoryError") {
		t.Errorf("a container above its memory limit ended with %+v", c)
	}
	if task := run(`,"essential":true`, `exit 3`); task.Container("app").ExitCode != 3 {
		t.Errorf("ended with %+v", task.Container("app"))
	}
}

// The memory limit of a task applies to the sum of its containers: each of these needs less.
func TestDocker_TaskMemory(t *testing.T) {
	tier.In(t, "release:containers")
	t.Parallel()
	w := newDockerWorld(t, Options{})
	const container = `{"name":"%s","image":"sh","stopTimeout":2,"command":["head -c 40M /dev/zero >/dev/shm/x; sleep infinity"]}`
	task, err := w.runner.Run(Spec{Definition: w.parse(`"memory":"64","containerDefinitions":[` + fmt.Sprintf(container+","+container, "first", "second") + `]`)})
	if err != nil {
		t.Fatal(err)
	}
	w.ended(task)
	first, second := task.Container("first"), task.Container("second")
	if !strings.HasPrefix(first.Reason+second.Reason, "OutOfMemoryError") {
		t.Errorf("ended with %+v and %+v because %s", first, second, task.Reason())
	}
	if left := cgroupPaths(task.cgroup, ""); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}

// Only the ratio of the weights is checked, since a runtime converts shares to the weights of version 2 in its own way.
func TestDocker_CPU(t *testing.T) {
	tier.In(t, "release:containers")
	t.Parallel()
	w := newDockerWorld(t, Options{LimitCPU: true})
	const container = `{"name":"%s","image":"sh",%s"command":["sleep infinity"]}`
	containers := fmt.Sprintf(container, "app", `"cpu":256,`) + "," + fmt.Sprintf(container, "side", "")
	task, err := w.runner.Run(Spec{Definition: w.parse(`"cpu":"0.25 vCPU","containerDefinitions":[` + containers + `]`)})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"app", "side"} {
		if err := task.Await(w.ctx, name, taskdef.ConditionStart); err != nil {
			t.Fatal(err)
		}
	}

	numbers := func(files ...string) (found []int) {
		for _, file := range files {
			for _, path := range cgroupPaths(task.cgroup, file) {
				text, _ := os.ReadFile(path)
				var number int
				if _, err := fmt.Sscan(string(text), &number); err == nil {
					found = append(found, number)
				}
			}
		}
		return slices.Compact(slices.Sorted(slices.Values(found)))
	}
	if got := numbers("cpu.cfs_quota_us", "cpu.max"); !slices.Equal(got, []int{25000}) {
		t.Errorf("the task's quota is %v, want 25000", got)
	}
	if got := numbers("*/cpu.shares", "*/cpu.weight"); len(got) != 3 || got[0] > 2 || got[1] < 10*got[0] {
		t.Errorf("the weights are %v, want the lowest, at least ten times that, and that of the pause container", got)
	}
}

func TestDocker_MissingImage(t *testing.T) {
	tier.In(t, "release:containers")
	t.Parallel()
	w := newDockerWorld(t, Options{})
	task, err := w.runner.Run(Spec{Definition: w.parse(`"containerDefinitions":[{"name":"app","image":"lictor-has-no-such-image"}]`)})
	if err != nil {
		t.Fatal(err)
	}
	w.ended(task)
	if !strings.HasPrefix(task.Reason(), "CannotPullContainerError: ") {
		t.Errorf("stopped because %s", task.Reason())
	}
}

// docker stop of a container ends the task.
func TestDocker_StopByUser(t *testing.T) {
	tier.In(t, "release:containers")
	t.Parallel()
	w := newDockerWorld(t, Options{})
	task, _ := w.run(`{"name":"app","command":["` + idle + `","app"]},{"name":"side","command":["` + idle + `","side"]}`)
	w.ready(task, "app")
	w.ready(task, "side")
	if err := task.DockerStop(w.ctx, "app"); err != nil {
		t.Fatal(err)
	}
	w.ended(task)
	if c := task.Container("side"); c.Known != awslocal.Stopped || c.ExitCode != 0 || task.Reason() != "Essential container in task exited" {
		t.Errorf("side is %+v, stopped because %s", c, task.Reason())
	}
}

func TestPauseProgram(t *testing.T) {
	for arch, want := range pauseCode {
		program, err := pauseProgram(arch)
		if err != nil {
			t.Fatal(err)
		}
		file, err := elf.NewFile(strings.NewReader(string(program)))
		if err != nil {
			t.Fatal(err)
		}
		load := file.Progs[0]
		if file.Machine != want.machine || load.Vaddr+load.Filesz != file.Entry+uint64(len(want.code)) || load.Filesz != uint64(len(program)) {
			t.Errorf("%s: got %+v with %+v", arch, file.FileHeader, load.ProgHeader)
		}
	}
	if _, err := pauseProgram("s390x"); err == nil {
		t.Error("a program for an unknown architecture")
	}
}
