//go:build linux && (ci || release)

package promise

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

// beforeNewDefaults is 0.3.0. These tests compare it with the working tree, which gets the ways back in docs/older/upgrades.md.
const beforeNewDefaults build = "da3bcf4"

func needOldRelease(t *testing.T) {
	t.Helper()
	if release != beforeNewDefaults {
		t.Skipf("needs LICTOR_TEST_RELEASE_COMMIT=%s: .ci/run release:ways-back runs it", beforeNewDefaults)
	}
	t.Parallel()
}

// waysBack returns the flags with which the build has the defaults of 0.3.0.
func (b build) waysBack() []string {
	if b == beforeNewDefaults {
		return nil
	}
	return []string{"-harden=false", "-agents-wait=false", "-start-timeout=0"}
}

// sidecarCase is an input that the tests of all generators share.
type sidecarCase struct {
	Case, Refused string
	Containers    []object
	HasMemory     bool
	Options       object // named as in the module sidecar
}

// oldSidecarCases returns the cases that 0.3.0 can express, without the one whose result docs/older/upgrades.md lists as corrected.
func oldSidecarCases(t *testing.T) (cases []sidecarCase) {
	laterOptions := []string{"rollback", "loadBalancerPort", "harden", "agentsWait", "startTimeout", "meshCpu"}
	for line := range strings.Lines(readFile(t, workingTree.source(t, "deploy/cdk/test/definitions.jsonl"))) {
		var c sidecarCase
		must(t, json.Unmarshal([]byte(strings.ReplaceAll(line, "namePorts", "name_ports")), &c))
		isLater := slices.ContainsFunc(laterOptions, func(name string) bool { return c.Options[name] != nil })
		if c.Refused == "" && c.Case != "multiline logs" && !isLater {
			cases = append(cases, c)
		}
	}
	return cases
}

func TestOldDefaults_Command(t *testing.T) {
	tier.In(t, "release:ways-back")
	needOldRelease(t)
	generate := func(b build, c sidecarCase, flags string) string {
		input := object{"family": "web", "networkMode": "awsvpc", "containerDefinitions": c.Containers}
		if c.HasMemory {
			input["memory"] = "512"
		}
		dir := t.TempDir()
		writeJSON(t, filepath.Join(dir, "settings.json"), c.Options)
		writeJSON(t, filepath.Join(dir, "input.json"), input)
		line := "lictor task-definition -config=settings.json -launch-type=EC2" + roleFlags + meshFlags + flags
		cmd := b.command(t, line, append(b.waysBack(), "input.json")...)
		cmd.Dir = dir
		return output(t, cmd)
	}

	cases := oldSidecarCases(t)
	for _, c := range cases {
		sameButStartTimeout(t, c.Case, generate(release, c, "-kind=sidecar"), generate(workingTree, c, "-kind=sidecar"), 1)
	}
	for flags, containers := range map[string]int{"-kind=dataplane": 2, clientFlags: 1} {
		sameButStartTimeout(t, flags, generate(release, cases[0], flags), generate(workingTree, cases[0], flags), containers)
	}
	t.Logf("compared %d sidecars, and the two other kinds", len(cases))
}

func TestOldDefaults_Terraform(t *testing.T) {
	tier.In(t, "release:ways-back")
	needOldRelease(t)
	released, current := plannedContainers(t, release), plannedContainers(t, workingTree)
	for name := range released {
		containers := 1
		if strings.HasPrefix(name, "module.") { // task or gateway
			containers = 2
		}
		sameButStartTimeout(t, name, released[name], current[name], containers)
	}
	if want := 2*len(oldSidecarCases(t)) + len([]string{"task", "gateway"}); len(released) != want {
		t.Errorf("the plan has %d definitions, want %d", len(released), want)
	}
	t.Logf("compared %d definitions", len(released))
}

// plannedContainers returns both outputs of the module sidecar for each case, and the containers of the modules task and gateway.
func plannedContainers(t *testing.T, b build) object {
	dir := t.TempDir()
	b.linkModules(t, dir)
	writeJSON(t, filepath.Join(dir, "main.tf.json"), configurationWithWaysBack(t, b))
	terraform := initTerraform(t, dir)
	output(t, terraform("plan", "-no-color", "-out=plan"))
	var plan struct {
		Values struct {
			Root    moduleState `json:"root_module"`
			Outputs struct{ Containers struct{ Value object } }
		} `json:"planned_values"`
	}
	must(t, json.Unmarshal([]byte(output(t, terraform("show", "-json", "plan"))), &plan))

	containers, resources := object{}, object{}
	maps.Copy(containers, plan.Values.Outputs.Containers.Value)
	plan.Values.Root.addResources(resources)
	for address, values := range resources {
		if definitions := values.(object)["container_definitions"]; definitions != nil {
			containers[address] = definitions
		}
	}
	return containers
}

func configurationWithWaysBack(t *testing.T, b build) object {
	modules, outputs := object{}, object{}
	mesh := object{"server_addr": "https://127.0.0.1:8501", "consul_ecs_image": "consul-ecs:1"}
	add := func(name, source string, variables ...object) {
		call := object{"source": "./modules/" + source, "mesh": mesh}
		for _, more := range variables {
			maps.Copy(call, more)
		}
		if b == workingTree {
			call["start_timeout"] = 0
		}
		if b == workingTree && source == "sidecar" {
			maps.Copy(call, object{"harden": false, "agents_wait": false})
		}
		modules[name] = call
	}

	cases := oldSidecarCases(t)
	for i, c := range cases {
		byName := object{}
		for _, container := range c.Containers {
			byName[container["name"].(string)] = container
		}
		for form, input := range map[string]any{"container_definitions": c.Containers, "container_map": byName} {
			name := fmt.Sprint(form, i)
			add(name, "sidecar", c.Options, object{"service": "web", "reserve_memory": !c.HasMemory, form: input})
			outputs[c.Case+" as "+form] = fmt.Sprintf("${module.%s.%s}", name, form)
		}
	}
	place := object{
		"family": "web", "cluster": "arn:aws:ecs:us-west-2:123456789012:cluster/prod", "subnets": []string{"subnet-1"},
		"security_groups": []string{"sg-1"},
	}
	add("task", "task", place, object{"containers": cases[0].Containers})
	add("gateway", "gateway", place, object{"kind": "api-gateway"})

	withoutRequests := object{
		"region": "us-west-2", "access_key": "unused", "secret_key": "unused",
		"skip_credentials_validation": true, "skip_requesting_account_id": true, "skip_metadata_api_check": true,
	}
	return object{"provider": object{"aws": withoutRequests}, "module": modules, "output": object{"containers": object{"value": outputs}}}
}

// sameButStartTimeout checks that two results differ only in CONSUL_ECS_START_TIMEOUT=0, which a number of containers have to have.
func sameButStartTimeout(t *testing.T, name string, released, current any, containers int) {
	t.Helper()
	released, _ = withoutStartTimeout(released)
	current, count := withoutStartTimeout(current)
	if !reflect.DeepEqual(released, current) {
		t.Errorf("%s differs from 0.3.0, at least in the order of a list: %v", name, diff("", normalize(released), normalize(current)))
	}
	if count != containers {
		t.Errorf("%s: %d containers have no start timeout, want %d", name, count, containers)
	}
}

// withoutStartTimeout decodes the JSON in strings, and removes that variable. It returns how often it has.
func withoutStartTimeout(value any) (result any, count int) {
	variable := object{"name": ecsconfig.StartTimeoutVariable, "value": "0"}
	switch value := value.(type) {
	case string:
		if decoded, ok := decodeJSON(value); ok {
			return withoutStartTimeout(decoded)
		}
	case []any:
		elements := []any{}
		for _, element := range value {
			if reflect.DeepEqual(element, variable) {
				count++
				continue
			}
			element, removed := withoutStartTimeout(element)
			elements = append(elements, element)
			count += removed
		}
		return elements, count
	case object:
		fields := object{}
		for key, field := range value {
			if reflect.DeepEqual(field, []any{variable}) { // a gateway's proxy has no other environment
				count++
				continue
			}
			field, removed := withoutStartTimeout(field)
			fields[key] = field
			count += removed
		}
		return fields, count
	}
	return value, 0
}

func writeJSON(t *testing.T, name string, value any) {
	t.Helper()
	text, err := json.Marshal(value)
	must(t, err)
	must(t, os.WriteFile(name, text, 0o600))
}

func TestOldDefaults_Tasks(t *testing.T) {
	tier.In(t, "release:ways-back")
	needOldRelease(t)
	harness.Need(t, "curl")
	var waiting []*harness.Task
	var current *harness.System
	for _, b := range []build{release, workingTree} {
		current = harness.New(t, harness.Config{Commit: string(b)})
		waiting = append(waiting, runWithoutServers(t, current, b.waysBack()...)...)
		callAtLowPort(t, current, b)
	}

	// These begin later than the others, and wait a minute longer than the default.
	for _, task := range runWithoutServers(t, current, "-start-timeout=240") {
		task.AwaitStopped(t)
		var logs strings.Builder
		for _, c := range task.Spec().Definition.Containers {
			logs.WriteString(task.Log(c.Name))
		}
		if !strings.Contains(logs.String(), "the task has not started after 4m") {
			t.Errorf("%s has stopped with %q, want it to give up after 4 minutes:\n%s", task, task.Reason(), &logs)
		}
	}
	for _, task := range waiting {
		if reason := task.Reason(); reason != "" {
			t.Errorf("%s has stopped with %q, want it to keep waiting", task, reason)
		}
	}
}

// runWithoutServers starts tasks in which the sidecar, mesh-init and consul-dataplane dial a closed port.
func runWithoutServers(t *testing.T, s *harness.System, flags ...string) (tasks []*harness.Task) {
	for name, fault := range map[string]string{
		"sidecar":   "-server-addr=https://127.0.0.1:1",
		"mesh-init": "-kind=dataplane -server-addr=https://127.0.0.1:1",
		"dataplane": "-kind=dataplane -grpc-port=1",
	} {
		spec := harness.ServiceSpec{Name: name, Command: harness.Idle, Flags: append(strings.Fields(fault), flags...)}
		tasks = append(tasks, s.Run(t, s.Register(t, spec)))
	}
	return tasks
}

// callAtLowPort checks that a sidecar offers an upstream at port 80 without a kernel parameter, and writes the call to a file.
func callAtLowPort(t *testing.T, s *harness.System, b build) {
	const file = "/tmp/access.log"
	logs := &api.AccessLogsConfig{Enabled: true, Type: api.FileLogSinkType, Path: file, TextFormat: "called %UPSTREAM_CLUSTER%\n"}
	s.Write(t,
		&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, AccessLogs: logs},
		&api.ServiceIntentionsConfigEntry{
			Kind: api.ServiceIntentions, Name: "api", Sources: []*api.SourceIntention{{Name: "web", Action: api.IntentionActionAllow}},
		},
	)
	flags := append(b.waysBack(), "-proxy=envoy", "-upstream=api:80")
	s.Start(t, harness.ServiceSpec{Name: "api", Port: 8080}, harness.ServiceSpec{Name: "web", Command: harness.Idle, Flags: flags})

	web := s.Service("web").Tasks()[0]
	harness.Await(t, "a call at port 80 succeeds, and is in "+file, func() error {
		response, callErr := web.Exec(t.Context(), harness.AppContainer, "curl", "-sSf", "http://127.0.0.1:80/")
		lines, logErr := web.Exec(t.Context(), harness.SidecarContainer, "grep", "^called api", file)
		if err := errors.Join(callErr, logErr); err != nil {
			return fmt.Errorf("%w: %s%s", err, response, lines)
		}
		return nil
	})
}
