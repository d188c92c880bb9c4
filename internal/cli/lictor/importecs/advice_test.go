package importecs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

// rowPerService returns a report whose table has a row for each service.
func rowPerService(report string) string {
	var lines []string
	for line := range strings.Lines(report) {
		services, needs, isRow := strings.Cut(strings.TrimPrefix(line, "| "), " | ")
		if !isRow {
			lines = append(lines, line)
			continue
		}
		for name := range strings.SplitSeq(services, ", ") {
			lines = append(lines, "| "+name+" | "+needs)
		}
	}
	return strings.Join(lines, "")
}

// The import cannot know that step 2 is safe for these services.
func TestImport_RisksOfDeployment(t *testing.T) {
	const active = `{"status": "ACTIVE"}`
	for _, tc := range []struct{ name, old, new, flags, warning, want string }{
		{name: "five groups", old: `"sg-2"`, new: `"sg-2", "sg-a", "sg-b", "sg-c", "sg-d"`,
			warning: "**ECS allows five", want: "api-service, stock"},
		{name: "five with that of the mesh", old: `"sg-2"`, new: `"sg-2", "sg-a", "sg-b", "sg-c", "sg-d"`, flags: "-security-group sg-d",
			warning: "**ECS allows five"},
		{name: "the default group", old: `["sg-3"]`, new: `[]`, warning: "**The service has the VPC's default", want: "redis"},
		{name: "another revision runs", old: active, new: `{"status": "ACTIVE", "taskDefinition": "web:3"}`,
			warning: "**A deployment is unfinished", want: "api-service, stock"},
		{name: "a new role on EC2", old: "FARGATE", new: "EC2", warning: "**On EC2, the new task role", want: "redis"},
		{name: "a new role on Fargate", warning: "**On EC2, the new task role"},
		{name: "bridge mode", warning: "With `awsvpc`", want: "legacy"},
	} {
		dir := shopWith(t, strings.NewReplacer(tc.old, tc.new).Replace)
		result, files := imported(t, append(strings.Fields(tc.flags), "-from", dir)...)
		for _, text := range []string{result.Out, files[reportFile]} {
			got := subjects(text, tc.warning)
			if result.Code != 0 || got != tc.want || strings.Count(text, tc.warning) > 1 {
				t.Errorf("%s: exit code %d and a warning for %q, want 0 and one for %q", tc.name, result.Code, got, tc.want)
			}
		}
	}
}

func TestAdvice_ListenAtAnotherPort(t *testing.T) {
	dir := shopWith(t, strings.NewReplacer(`"port": 80,`, `"port": 8080,`).Replace)
	_, files := imported(t, "-from", dir, "-listen", "loopback")
	advice := regexp.MustCompile(`-listen SERVICE=port:N`).FindString(files[reportFile])

	flags := strings.Fields(strings.NewReplacer("SERVICE", "api", "N", "8081").Replace(advice))
	_, files = imported(t, append(flags, "-from", dir, "-listen", "loopback")...)
	clitest.Contains(t, "report", files[reportFile], "(as api) | listen on port 8081;")
	clitest.Contains(t, "definition", files["task-definitions/Api.json"], `"port:8081"`)
	clitest.Contains(t, "names", files[nameTableFile], `Name = "api", Port = 8080,`)
}

func TestAdvice_MapThePort(t *testing.T) {
	const redis = `{"containerPort": 6379}]`
	const container = redis + `}, {"name": "fpm", "image": "php"`
	_, files := imported(t, "-listen", "loopback", "-from", shopWith(t, strings.NewReplacer(redis, container).Replace))
	clitest.Contains(t, "report", files[reportFile], "map the port, and import again")

	const mapped = container + `, "portMappings": [{"containerPort": 9090}]`
	_, files = imported(t, "-listen", "loopback", "-from", shopWith(t, strings.NewReplacer(redis, mapped).Replace))
	clitest.Contains(t, "report", files[reportFile], "(as cache) | listen on 127.0.0.1:6379, 127.0.0.1:9090;")
}

// After step 7 the old path is closed, so a name that leaves the table is unreachable.
func TestAdd_NameGetsProblem(t *testing.T) {
	d := newOutput(t)
	d.run(shop, "")
	out := d.run(shopWith(t, strings.NewReplacer(`6379}`, `6379}, {"containerPort": 8125, "protocol": "udp"}`).Replace), "-add")
	clitest.Contains(t, "stdout", out, "which step 7 closes")
	clitest.Contains(t, "names", d.files()[nameTableFile], "\n  { Name = \"cache.shop.local\"")
}
