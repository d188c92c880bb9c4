package taskdefinition

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// generated returns the containers of a task with the application web and more containers, by name, and the notes.
func generated(t *testing.T, more string, args ...string) (map[string]taskdef.Container, string) {
	t.Helper()
	in := `{"family":"web","cpu":"256","memory":"512","containerDefinitions":[{"name":"web","image":"w"}` + more + `]}`
	roles := kindArgs{"-task-role=arn:aws:iam::123456789012:role/t", "-execution-role=arn:aws:iam::123456789012:role/e"}
	out, notes, code := decorateCommand(in, append(roles, args...).list()...)
	if code != 0 {
		t.Fatalf("%q: exit code %d: %s", args, code, notes)
	}
	d, err := taskdef.Parse([]byte(out))
	if err != nil {
		t.Fatal(err)
	}
	byName := map[string]taskdef.Container{}
	for _, c := range d.Containers {
		byName[c.Name] = c
	}
	return byName, notes
}

func TestContainers_HelpersAreEssential(t *testing.T) {
	for _, args := range [][]string{{"-kind=client"}, {"-script"}, {"-login=false"}} {
		all, _ := generated(t, "", append(args, "-port=80")...)
		for name, c := range all {
			if want := name != meshInit && name != drain; c.IsEssential() != want {
				t.Errorf("%q: %s is essential: %v, want %v", args, name, c.IsEssential(), want)
			}
		}
		if p := all[healthSync].RestartPolicy; !p.Restarts(137) || p.Restarts(0) {
			t.Errorf("%q: restart policy of health-sync = %+v, want a restart after failures only", args, p)
		}
		if c, ok := all[consulClient]; ok {
			if check := strings.Join(c.HealthCheck.Command, " "); strings.Contains(check, "leader") || strings.Contains(check, "-check") {
				t.Errorf("%q: the agent's health check %q fails while the servers are down", args, check)
			}
		}
	}
}

func TestContainers_ProxyKnowsTheApplication(t *testing.T) {
	const more = `,{"name":"cron","image":"c"},{"name":"firelens_log_router","image":"private/r","firelensConfiguration":{"type":"fluentbit"}}`
	all, _ := generated(t, more, "-app=web", "-app=cron")
	want := taskdef.NameValue{Name: ecsconfig.ApplicationVariable, Value: "web,cron"}
	if got := all[sidecarProxy].Environment; !slices.Contains(got, want) {
		t.Errorf("environment of %s = %v, want %v", sidecarProxy, got, want)
	}
}

func TestContainers_Drain(t *testing.T) {
	var six string
	for i := range 6 {
		six += fmt.Sprintf(`,{"name":"side%d","image":"s"}`, i)
	}
	for _, tc := range []struct {
		name, more, args string
		added, noted     bool
	}{
		{"a service", "", "-port=80", true, false},
		{"without an agent", "", "-port=80 -kind=sidecar", true, false},
		{"a worker gets no calls", "", "-port=0", false, false},
		{"the user has chosen a delay", "", "-port=80 -shutdown-delay=0s", false, false},
		{"ten containers without it", six[:strings.LastIndex(six, ",{")], "-port=80", false, true},
		{"ten containers without it and health-sync", six, "-port=80 -login=false", false, true},
	} {
		all, notes := generated(t, tc.more, append(strings.Fields(tc.args), "-app=web")...)
		c, added := all[drain]
		if added != tc.added || strings.Contains(notes, `left out container "`+drain) != tc.noted {
			t.Errorf("%s: added = %v, want %v; notes: %s", tc.name, added, tc.added, notes)
		}
		if want := []taskdef.Dependency{{Container: "web", Condition: taskdef.ConditionStart}}; added && !slices.Equal(c.DependsOn, want) {
			t.Errorf("%s: dependsOn = %v, want %v", tc.name, c.DependsOn, want)
		}
	}
}

func TestContainers_TaskIsHealthyOnceThePortIsOpen(t *testing.T) {
	const checked = `,{"name":"checked","image":"c","healthCheck":{"command":["CMD","true"]}}`
	for args, want := range map[string]bool{
		"-port=80 -app=web":              true,
		"-port=80 -app=web -app=checked": true,
		"-port=80 -app=checked":          false,
		"-port=0 -app=web":               false,
	} {
		all, _ := generated(t, checked, strings.Fields(args)...)
		h := all[healthSync].HealthCheck
		if got := h != nil && slices.Contains(h.Command, "127.0.0.1:80"); got != want {
			t.Errorf("%s: health check of health-sync = %+v, want one of the port: %v", args, h, want)
		}
	}
}

// The check of the port would end a task after 400 s, whatever time the application's own check allows.
func TestContainers_OwnHealthCheckReplacesThatOfThePort(t *testing.T) {
	const check = `"healthCheck":{"command":["CMD","true"]}`
	const ports = `"portMappings":[{"containerPort":80}]`
	for _, tc := range []struct {
		name, more, apps string
		want             bool
	}{
		{"beside a worker", `,{"name":"api","image":"a",` + ports + `,` + check + `}`, "-app=web -app=api", false},
		{"after a migration", `,{"name":"migrate","image":"m","essential":false},{"name":"api","image":"a",` + check +
			`,"dependsOn":[{"containerName":"migrate","condition":"SUCCESS"}]}`, "-app=migrate -app=api", false},
		{"a check that ECS ignores", `,{"name":"api","image":"a","essential":false,` + ports + `,` + check + `}`, "-app=web -app=api", true},
	} {
		all, _ := generated(t, tc.more, append(strings.Fields(tc.apps), "-port=80")...)
		if h := all[healthSync].HealthCheck; (h != nil) != tc.want {
			t.Errorf("%s: health check of health-sync = %+v, want one: %v", tc.name, h, tc.want)
		}
	}
}

func TestContainers_BuiltInProxySuitsHTTP(t *testing.T) {
	const app = `,{"name":"api","image":"a","portMappings":[{"containerPort":81,"name":"api","appProtocol":"grpc"}]}`
	if _, notes := generated(t, app, "-kind=sidecar", "-port=81"); strings.Contains(fmt.Sprint(notes), "Envoy") {
		t.Errorf("notes = %q, want none about Envoy", notes)
	}
}
