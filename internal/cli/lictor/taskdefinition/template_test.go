package taskdefinition

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// The output for a template, with its placeholders replaced, is the output for the finished definition.
func TestPlaceholders_ReplacedAfterwards(t *testing.T) {
	const logs = `"logConfiguration":{"logDriver":"@@","options":{"awslogs-group":"g","awslogs-region":"r","awslogs-stream-prefix":"p"}}`
	family := strings.Replace(task(onFargate, web()), "shop", "@@", 1)
	sized := func(size string) string { return task(size+`,"requiresCompatibilities":["FARGATE"]`, web(`"cpu":128`)) }
	for _, c := range []struct{ name, in, placeholder, value string }{
		{"family for envsubst", family, "${FAMILY}", "shop-prod"},
		{"family for a shell", family, "$family", "shop-prod"},
		{"family for sed", family, "<TASK_FAMILY>", "shop-prod"},
		{"family for Azure", family, "#{Family}", "shop-prod"},
		{"family in percent signs", family, "%FAMILY%", "shop-prod"},
		{"cpu", sized(`"cpu":"@@","memory":"512"`), "{{ cpu }}", "256"},
		{"memory", sized(`"cpu":"256","memory":"@@"`), "TASK_MEMORY", "512"},
		{"a container's name", task(onFargate, `{"name":"@@-app","image":"a"}`,
			`{"name":"b","image":"b","dependsOn":[{"containerName":"@@-app","condition":"START"}]}`), "${NAME}", "shop"},
		{"a volume", task(onFargate+`,"volumes":[{"name":"@@"}]`, web(`"mountPoints":[{"sourceVolume":"@@","containerPath":"/v"}]`)),
			"$(volume)", "data"},
		{"a path", task(onFargate+`,"volumes":[{"name":"v"}]`, web(`"mountPoints":[{"sourceVolume":"v","containerPath":"@@"}]`)),
			"${DIR}", "/v"},
		{"a tag", task(onFargate+`,"tags":[{"key":"commit","value":"@@"}]`, web()), "${{ github.sha }}", "abc"},
		{"a log driver", task(onFargate, web(logs)), "${DRIVER}", "awslogs"},
		{"the architecture", task(onFargate+`,"runtimePlatform":{"cpuArchitecture":"@@"}`, web()), "{{ .Arch }}", "ARM64"},
		{"a container's memory", task(`"requiresCompatibilities":["EC2"]`, web(`"memory":"@@"`)), "<JSON>", "64"},
		{"a list", task(onFargate, web(`"secrets":"@@"`)), "<JSON>", "[]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := realArgs("-service=shop -consul-image=c:1 -consul-ecs-image=e:1 -")
			in := strings.ReplaceAll(c.in, "@@", c.placeholder)
			out, notes, code := decorateCommand(in, args...)
			if want := "before registering: " + c.placeholder + "\n"; code != 0 || !strings.Contains(notes, want) {
				t.Fatalf("exit code %d: %s, want the note %q", code, notes, want)
			}
			render := strings.NewReplacer(`"<JSON>"`, c.value, c.placeholder, c.value).Replace
			out = render(out)
			if want, _, _ := decorateCommand(render(in), args...); out != want {
				t.Errorf("output = %s, want %s", out, want)
			}
			if _, err := taskdef.Parse([]byte(out)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestPlaceholders_OtherErrorsStay(t *testing.T) {
	for _, c := range []struct{ in, args, want string }{
		{task(onFargate, web()), "", "set one with -service"},
		{task(onFargate, web(`"dependsOn":[{"containerName":"db","condition":"START"}]`)), "-service=a", `depends on "db"`},
		{task(onFargate, `{"name":"a","image":"a","portMappings":[{"containerPort":"${PORT}"}]}`), "-service=a", `string "${PORT}"`},
		{task(onFargate, web(`"stopTimeout":"NONE"`)), "-service=a", `not the string "NONE"`},
	} {
		in := strings.Replace(c.in, "shop", "${FAMILY}", 1)
		_, stderr, code := decorateCommand(in, append(realArgs(c.args), "-consul-ecs-image=e", "-")...)
		if code != 1 || !strings.Contains(stderr, c.want) {
			t.Errorf("exit code %d: %s, want %q", code, stderr, c.want)
		}
	}
}

func TestPlaceholders_ImageSetAfterwards(t *testing.T) {
	for _, container := range []string{`{"name":"a"}`, `{"name":"a","image":""}`, `{"name":"a","image":null}`} {
		_, notes, code := decorateCommand(task(onFargate, container), realArgs("-consul-ecs-image=e -")...)
		if code != 0 || !strings.Contains(notes, `container "a" has no image`) {
			t.Errorf("%s: exit code %d: %s, want a note", container, code, notes)
		}
	}
}
