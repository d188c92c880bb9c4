//go:build ci || release

package advice

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/cli/lictor/configdir"
	"github.com/lictor/lictor/internal/cli/lictor/doctor"
	"github.com/lictor/lictor/internal/cli/lictor/importecs"
	"github.com/lictor/lictor/internal/cli/lictor/leave"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/command"
)

const (
	namesFile = "names/proxy-defaults.hcl"
	meshFlags = " -server-addr https://server.invalid:8501 -consul-ecs-image consul-ecs:1"
)

// advice is a text of a command, and what the operator does after reading it. obey is nil if that changes nothing.
type advice struct {
	text *regexp.Regexp
	obey func(w *world, match []string)
}

func on(pattern string, obey func(w *world, match []string)) advice {
	return advice{regexp.MustCompile(pattern), obey}
}

// obey does what a line says, and reports whether that was something.
func (w *world) obey(known []advice, line string) bool {
	i := slices.IndexFunc(known, func(a advice) bool { return a.text.MatchString(line) })
	if i < 0 {
		w.failf("no test obeys %q", line)
	}
	w.stopIfFailed()
	a := known[i]
	if a.obey == nil {
		return false
	}
	w.doing(line)
	w.obeyed[a.text]++
	a.obey(w, a.text.FindStringSubmatch(line))
	w.checkCalls()
	w.stopIfFailed()
	return true
}

func (w *world) doing(action string) {
	w.stopIfFailed()
	w.action = action
	w.t.Log("» " + action)
}

func execute(ctx context.Context, line string, env *command.Env) (exit int) {
	words := strings.Fields(line)
	env.Getenv = os.Getenv
	if words[0] == "consul" {
		return command.Run(ctx, env, consul.Root(), words[1:])
	}
	return command.Run(ctx, env, &command.Command{Name: "lictor", Sub: []*command.Command{
		{Name: "import", Sub: []*command.Command{importecs.Command()}},
		taskdefinition.Command(), configdir.Apply(), doctor.Command(), leave.Command(),
	}}, words[1:])
}

// try runs a command of lictor or consul.
func (w *world) try(line string) (output string, exit int) {
	var out strings.Builder
	exit = execute(w.t.Context(), line, &command.Env{In: strings.NewReader(""), Out: &out, Err: &out})
	w.t.Logf("$ %s\n%s", line, &out)
	w.stopIfFailed()
	return out.String(), exit
}

func (w *world) run(line string) {
	if _, exit := w.try(line); exit != 0 {
		w.failf("%s exits with %d", line, exit)
	}
	w.stopIfFailed()
}

// apply applies mesh or names, and reports whether the plan has let it.
func (w *world) apply(dir string) (output string, applied bool) {
	output, exit := w.try("lictor apply -yes -wait 0 " + dir)
	if exit != 0 && !strings.Contains(output, "-force") {
		w.failf("lictor apply exits with %d", exit)
	}
	w.readEntries()
	return output, exit == 0
}

func (w *world) mustApply(dir string) {
	if _, applied := w.apply(dir); !applied {
		w.failf("the plan refuses a safe change of %s", dir)
	}
	w.checkCalls()
	w.stopIfFailed()
}

func (w *world) readEntries() {
	var defaults []struct{ Names []name }
	w.entries = entries{}
	w.servers.Must(http.MethodGet, "/v1/config/proxy-defaults", "", &defaults)
	w.servers.Must(http.MethodGet, "/v1/config/service-intentions", "", &w.intentions)
	for _, entry := range defaults {
		w.names = entry.Names
	}
}

func (w *world) read(file string) string {
	text, err := os.ReadFile(file)
	w.must(err)
	return string(text)
}

func (w *world) write(file, text string) { w.must(os.WriteFile(file, []byte(text), 0o600)) }

func (w *world) edit(file, pattern, replacement string) {
	w.write(file, regexp.MustCompile(pattern).ReplaceAllString(w.read(file), replacement))
}

func intentionsFile(service string) string { return "mesh/service-intentions/" + service + ".hcl" }

// addSource allows a caller in the file of a service.
func (w *world) addSource(caller, service string) {
	file := intentionsFile(service)
	text := w.read(file)
	if strings.Contains(text, `"`+caller+`"`) {
		return
	}
	if !strings.Contains(text, "Sources") {
		w.write(file, text+"Sources = []\n")
	}
	w.edit(file, `Sources *= \[`, fmt.Sprintf("$0\n  { Name = %q, Action = \"allow\" },", caller))
}

// deploy applies the stack of a service. The operator does not always wait for the end of the deployment.
func (w *world) deploy(s *service) {
	w.beginDeployment(s)
	if !s.deployments[0].starts(s) {
		w.failf("the new tasks of %s cannot start", s.name)
	}
	for w.schedule() {
		if w.hurries && w.chance(6) {
			return
		}
	}
}

func (w *world) beginDeployment(s *service) {
	text := w.encode(object{
		"family": s.name, "cpu": "256", "memory": "512", "networkMode": "awsvpc", "requiresCompatibilities": []string{"FARGATE"},
		"taskRoleArn": "arn:aws:iam::123456789012:role/" + s.name, "executionRoleArn": "arn:aws:iam::123456789012:role/execution",
		"containerDefinitions": []object{{
			"name": "app", "image": s.stack.image, "healthCheck": object{"command": []string{"CMD", "true"}},
			"portMappings": []object{{"name": "main", "containerPort": s.port}},
			"environment": each(slices.Sorted(maps.Keys(s.stack.env)), func(name string) any {
				return object{"name": name, "value": s.stack.env[name]}
			}),
		}},
	})
	if s.stack.sidecar != nil {
		text = w.withSidecar(s, text)
	}
	w.update(s, deployment{definition: w.register(text, s.stack.sidecar), groups: slices.Clone(s.stack.groups), connect: s.stack.connect})
}

func (w *world) withSidecar(s *service, definition []byte) []byte {
	words := []string{"lictor task-definition -config services/" + s.name + ".hcl"}
	settings := s.stack.sidecar
	for _, port := range settings.namePorts {
		words = append(words, fmt.Sprint("-name-port ", port))
	}
	for _, port := range slices.Sorted(maps.Keys(settings.upstreams)) {
		words = append(words, fmt.Sprint("-upstream ", settings.upstreams[port], ":", port))
	}
	if settings.listen != "" {
		words = append(words, "-listen", settings.listen)
	}

	var out, notes strings.Builder
	line := strings.Join(words, " ") + " -"
	if execute(w.t.Context(), line, &command.Env{In: strings.NewReader(string(definition)), Out: &out, Err: &notes}) != 0 {
		w.failf("%s: %s", line, &notes)
	}
	w.stopIfFailed()
	return []byte(out.String())
}
