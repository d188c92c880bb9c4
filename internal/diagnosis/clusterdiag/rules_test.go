package clusterdiag

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var now = time.Unix(1e9, 0).UTC()

// describe returns the severities and codes of findings, and fails the test for a placeholder without a value.
func describe(t *testing.T, found []finding.Finding) string {
	t.Helper()
	var all []string
	for _, f := range found {
		if strings.Contains(f.Headline+f.What+f.Remedy+f.Command, "{") {
			t.Errorf("%+v has a placeholder", f)
		}
		text := fmt.Sprint(f.Severity, " ", f.Code)
		if f.Blocks {
			text += " blocks"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

// proxy returns a healthy and connected sidecar of web.
func proxy(id string, changes ...func(*Instance)) Instance {
	i := Instance{Instance: &catalog.Instance{}, WasHealthy: true, WasConnected: true, Stream: &proxycfg.SyncStatus{State: proxycfg.Synced}}
	i.Service = catalog.Service{ID: id, Service: "web-proxy", Kind: catalog.KindConnectProxy, Scope: tenancy.Default}
	i.Proxy.DestinationServiceName = "web"
	i.Meta = map[string]string{"task-id": id}
	for _, change := range changes {
		change(&i)
	}
	return i
}

func ended(denial proxycfg.Denial, method string) func(*Instance) {
	return func(i *Instance) {
		i.Stream = nil
		i.StreamEnd = &proxycfg.StreamEnd{Denial: denial, AuthMethod: method}
	}
}

func methodDeleted(i *Instance) {
	ended(proxycfg.TokenInvalid, "ecs")(i)
	i.AuthMethodDeleted = true
}

func critical(output string) func(*Instance) {
	return func(i *Instance) { i.Critical = append(i.Critical, &catalog.Check{CheckID: i.ID, Output: output}) }
}

func loginDenied(i *Instance) {
	i.Critical = append(i.Critical, &catalog.Check{CheckID: catalog.LoginCheckID(i.ID)})
}

func started(ago time.Duration) func(*Instance) {
	return func(i *Instance) {
		critical(reason.CheckOutput(reason.PortClosed, "closed"))(i)
		i.WasHealthy = false
		i.Meta[catalog.MetaTaskStarted] = timestamp(now.Add(-ago))
	}
}

func TestFind_Proxies(t *testing.T) {
	const unverified = "warning proxies-unverified"
	unused := critical(reason.CheckOutput(reason.PortUnused, "any text"))
	application := func(i *Instance) { i.Kind, i.Proxy = "", catalog.Proxy{} }
	hangs, stops := critical(reason.CheckOutput(reason.ProxyHangs, "any text")), critical(catalog.StoppingSince+timestamp(now))
	for _, c := range []struct {
		name       string
		instances  []Instance
		want, path string
	}{
		{"healthy", []Instance{proxy("a")}, "", ""},
		{"no auth method", []Instance{proxy("a", methodDeleted), proxy("b", methodDeleted, loginDenied)},
			"error proxy-auth-method-deleted blocks", unverified},
		{"no auth method for one", []Instance{proxy("a", methodDeleted), proxy("b")}, "error proxy-auth-method-deleted", ""},
		{"the other one stops", []Instance{proxy("a", methodDeleted), proxy("b", stops)}, "error proxy-auth-method-deleted blocks", ""},
		{"static token deleted", []Instance{proxy("a", ended(proxycfg.TokenInvalid, ""))}, "error proxy-token-invalid blocks", unverified},
		{"the login may wait", []Instance{proxy("a", ended(proxycfg.TokenInvalid, "ecs"))}, "error proxy-token-invalid", unverified},
		{"the login is denied", []Instance{proxy("a", ended(proxycfg.TokenInvalid, "ecs"), loginDenied)},
			"error task-login-denied blocks", unverified},
		{"policy changed", []Instance{proxy("a", ended(proxycfg.PermissionMissing, "")), proxy("b", hangs)},
			"error proxy-hangs blocks, error proxy-token-lacks-permission blocks", unverified},
		{"logout of a task that stops", []Instance{proxy("a", ended(proxycfg.TokenInvalid, "ecs"), stops), proxy("b")}, "", ""},
		{"network lost", []Instance{proxy("a", ended("", ""))}, "error proxy-disconnected", unverified},
		{"only registered", []Instance{proxy("a", func(i *Instance) { i.Stream, i.WasConnected, i.Meta = nil, false, nil })},
			"", "warning proxies-not-started"},
		{"no acknowledgement", []Instance{proxy("a", func(i *Instance) { i.Stream.State = proxycfg.Stale })}, "warning proxy-stale", ""},
		{"a quick start", []Instance{proxy("a", started(time.Minute)), proxy("b")}, "", ""},
		{"a slow start", []Instance{proxy("a", started(170*time.Second)), proxy("b")}, "warning task-starts-slowly", ""},
		{"a slow start alone", []Instance{proxy("a", started(170*time.Second))}, "error application-port-closed", ""},
		{"a worker", []Instance{proxy("a", unused), proxy("b", unused, application)}, "warning application-port-unused", ""},
		{"no start", []Instance{proxy("a", started(time.Hour)), proxy("b")}, "error application-port-closed", ""},
	} {
		facts := &Facts{Now: now, Instances: c.instances, StreamsComplete: true}
		if got := describe(t, finding.Summaries(finding.Group(MergeTasks(Find(facts))))); got != c.want {
			t.Errorf("%s: Find() = %q, want %q", c.name, got, c.want)
		}
		if got := describe(t, Unverified(configentry.Service{Name: "Web", Scope: tenancy.Default}, facts)); got != c.path {
			t.Errorf("%s: Unverified() = %q, want %q", c.name, got, c.path)
		}
	}
}

func TestFind_Entries(t *testing.T) {
	entry := &configentry.Entry{Kind: configentry.KindServiceResolver, Name: "web", ServiceResolver: &configentry.ServiceResolver{}}
	facts := &Facts{Now: now, Entries: []Entry{{Entry: entry, UnknownPeer: "dc2", Invalid: errors.New("no JSON")}}}
	if got, want := describe(t, Find(facts)), "error entry-invalid, warning redirect-without-peering"; got != want {
		t.Errorf("Find() = %q, want %q", got, want)
	}
}

func TestFind_SkippedChecks(t *testing.T) {
	entry, err := configentry.DecodeJSON([]byte(`{"Kind":"service-defaults","Name":"web","EnvoyExtensions":[{"Name":"builtin/ext-authz"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	proxy := Instance{Instance: &catalog.Instance{Service: catalog.Service{Kind: catalog.KindConnectProxy, ID: "p", Proxy: catalog.Proxy{
		DestinationServiceName: "api", EnvoyExtensions: []map[string]any{{"name": "builtin/ext-authz"}},
	}}}}
	facts := &Facts{Now: now, Entries: []Entry{{Entry: entry}}, Instances: []Instance{proxy, proxy}}
	if got, want := describe(t, Find(facts)), "error entry-check-skipped, error proxy-check-skipped"; got != want {
		t.Errorf("Find() = %q, want %q", got, want)
	}
}

func TestFind_FailedTasks(t *testing.T) {
	const exited, scheduler = "EssentialContainerExited", "ServiceSchedulerInitiated"
	stop := func(group, code, text string, exit int, containerText string) awsapi.Task {
		containers := []awsapi.Container{{ExitCode: &exit, Reason: containerText}}
		return awsapi.Task{Group: group, StopCode: code, StoppedReason: text, Containers: containers}
	}
	const memory = "OutOfMemoryError: Container killed due to memory usage"
	outOfMemory, six := stop("service:web", exited, "", 137, memory), []float64{55, 45, 35, 25, 15, 5}
	for _, c := range []struct {
		name     string
		task     awsapi.Task
		lifetime float64   // minutes
		stopped  []float64 // minutes ago
		want     string
	}{
		{"out of memory", outOfMemory, 20, six, "error tasks-out-of-memory"},
		{"all at once", outOfMemory, 20, []float64{19, 19, 19}, "error tasks-out-of-memory"},
		{"twice", outOfMemory, 40, []float64{50, 10}, "warning tasks-out-of-memory"},
		{"once", outOfMemory, 20, []float64{5}, ""},
		{"the replacements last", outOfMemory, 20, []float64{55, 50, 45}, ""},
		{"at the start", outOfMemory, 1, []float64{3, 2, 1}, "error crash-loop"},
		{"after a rollback", outOfMemory, 1, []float64{6, 5, 4}, ""},
		{"exit code 1", stop("service:web", exited, "", 1, ""), 600, six, "error tasks-keep-exiting"},
		{"health checks", stop("service:web", scheduler, "Task failed ELB health checks", 143, ""), 20, six, "error tasks-turn-unhealthy"},
		{"exit code 0", stop("service:web", exited, "", 0, ""), 20, six, ""},
		{"killed in a deployment", stop("service:web", scheduler, "Scaling activity initiated by", 137, ""), 20, six, ""},
		{"Spot", stop("service:web", "SpotInterruption", "Your Spot Task was interrupted.", 137, ""), 20, six, ""},
		{"a job that ends", stop("family:web", exited, "", 1, ""), 20, six, ""},
		{"a job without memory", stop("family:web", exited, "", 137, memory), 2, six, "warning tasks-out-of-memory"},
	} {
		var tasks []*awsapi.Task
		for _, ago := range c.stopped {
			task := c.task
			task.TaskDefinitionARN = "arn:task-definition/web:7"
			task.StoppedAt = 1e9 - 60*ago
			task.CreatedAt = task.StoppedAt - 60*c.lifetime
			tasks = append(tasks, &task)
		}
		report := Controller{Report: ecsstatus.Report{Failures: ecsstatus.Latest(ecsstatus.Failures(tasks))}, Received: now}
		if got := describe(t, Find(&Facts{Now: now, Controllers: []Controller{report, report}})); got != c.want {
			t.Errorf("%s: Find() = %q, want %q", c.name, got, c.want)
		}
	}
}
