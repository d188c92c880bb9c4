//go:build linux && (ci || release)

package migration

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// badRevision is what a broken application returns as its revision.
const badRevision = "bad"

// dayTwo is a moved mesh, with its config entries and its services file in the operator's directory mesh.
type dayTwo struct {
	*harness.System
	page     page
	names    map[string]string   // written names: services, by host name
	sources  map[string][]string // written intentions: allowed callers, by service
	speaks   map[string]string   // written protocols, by service
	lines    map[string]string   // of the services file, by service
	settings string              // the path of a file for lictor task-definition -config
}

// The steps of docs/ecs/day-two.md after a move, under constant calls.
func TestDayTwo(t *testing.T) {
	tier.In(t, "release:migration")
	harness.Need(t, "socat")
	t.Parallel()
	d := &dayTwo{
		System: harness.New(t, harness.Config{SecurityGroups: true}),
		page: openPage(t, "ecs/day-two.md",
			"lictor connect ", "", "lictor apply -prune", "lictor apply -yes -prune", "terraform apply\n", ""),
		names: map[string]string{"stock": "stock"}, sources: map[string][]string{"stock": {"web"}},
		speaks: map[string]string{"web": "http", "stock": "http"}, lines: map[string]string{},
		settings: filepath.Join(t.TempDir(), "lictor.json"),
	}
	harness.Must(t, os.WriteFile(d.settings, []byte(`{"proxy": "envoy"}`), 0o600))
	web := moved("web", 8080, "stock")
	web.Flags = []string{"-proxy=envoy"}
	d.Start(t, web, moved("stock", 8080))
	d.Service("web").ClosePort()
	d.Service("stock").ClosePort()
	d.endMove(t)
	runAs(t, d.System, "operator", "consul intention status")
	d.awaitCalls(t, "web", "stock", "stock")
	defer func() {
		checkNoFailure(t, d.Calls().Where(func(c workload.Call) bool { return c.Revision != badRevision }))
	}()

	d.addMail(t)
	d.lines["web"] = "{ calls: [stock, mail] }"
	d.apply(t)
	d.deployWeb(t, "stock", "mail")
	d.rollBackMail(t)
	d.renameMail(t)
	d.removeMail(t)
	d.renameStock(t)

	if bypassing := d.Calls().Where(func(c workload.Call) bool { return !c.Failed() && !c.InMesh() }); len(bypassing) > 0 {
		t.Errorf("%d calls bypass the mesh, want none; the first is %+v", len(bypassing), bypassing[0])
	}
}

// endMove begins with the two directories and owners of a move, and types the last commands of its guide.
func (d *dayTwo) endMove(t *testing.T) {
	d.writeFiles(t)
	runAs(t, d.System, "operator", `mkdir names && mv mesh/proxy-defaults.hcl names/
		echo import-shop-names > names/lictor-owner
		lictor apply -yes -adopt mesh
		lictor apply -yes -adopt names`)
	guide := openPage(t, "start/from-service-connect.md", "lictor apply -adopt", "lictor apply -yes -adopt")
	runAs(t, d.System, "operator", guide.commands(t, "rm -r names"))
	d.apply(t)
}

// moved describes a service at the end of a move, which still has Service Connect.
func moved(name string, port int, calls ...string) harness.ServiceSpec {
	spec := connected(name, port, "http", calls...)
	spec.NoSidecar = false
	return spec
}

// create adds a service without Service Connect, and without a rule for its port.
func (d *dayTwo) create(t *testing.T, spec harness.ServiceSpec) {
	t.Helper()
	spec.ServiceConnect = false
	service := d.Create(t, spec)
	service.ClosePort()
	service.AwaitSteady(t)
	harness.Await(t, spec.Name+" is healthy in the mesh, which can follow ECS by a moment", func() error {
		passing, _, err := d.API.Health().Connect(spec.Name, "", true, nil)
		if err == nil && len(passing) == 0 {
			err = errors.New("it has no passing instance")
		}
		return err
	})
}

// addMail writes the first services file, which lists the moved stock in order to call it.
func (d *dayTwo) addMail(t *testing.T) {
	d.lines["stock"] = "{ protocol: http, port: 8080 }"
	d.add(t, "mail")
}

// add applies the line of a service that calls stock, and deploys it with the ports and the rollback that the file gives it.
func (d *dayTwo) add(t *testing.T, name string) {
	d.lines[name] = "{ protocol: http, port: 9090, calls: [stock] }"
	if result := d.apply(t); name == "mail" && strings.Contains(result.Stderr, "Warning") {
		t.Errorf("adding a service: %v\nwant no warning", result)
	}
	spec := moved(name, 9090, "stock")
	spec.ConfigFile = d.settings
	spec.Flags = append(d.ServerFlags(), "-services-file="+filepath.Join(d.Laptop("operator").Dir, "mesh/services.yaml"))
	d.create(t, spec)
	d.awaitCalls(t, name, "stock", "stock")
}

func (d *dayTwo) rollBackMail(t *testing.T) {
	mail := d.Service("mail")
	began := time.Now()
	mail.Deploy(t, func(spec *harness.ServiceSpec) {
		spec.Environment["BROKEN"] = "1"
		spec.Environment["REVISION"] = badRevision
	})
	mail.AwaitStatus(t, ecsdeploy.RollbackSuccessful)
	mail.AwaitSteady(t)
	t.Logf("REPORT: the bad revision of a new service is gone after %v, and has failed %d calls",
		time.Since(began).Round(time.Second), len(d.Calls().Where(workload.Call.Failed)))
}

// deployWeb deploys code that calls some services, by their names.
func (d *dayTwo) deployWeb(t *testing.T, calls ...string) {
	d.Service("web").Deploy(t, func(spec *harness.ServiceSpec) {
		spec.Calls = nil
		for _, to := range calls {
			called := load(to)
			called.Rate = 10 // a verdict needs some calls
			spec.Calls = append(spec.Calls, called)
		}
	})
	d.Service("web").AwaitSteady(t)
	for _, to := range calls {
		d.awaitCalls(t, "web", to, cmp.Or(d.names[to], to))
	}
}

func (d *dayTwo) renameMail(t *testing.T) {
	now := time.Now()
	d.awaitLastCall(t, "advances, although web keeps its connection", now.Before)
	d.lines["web"] = "{ calls: [stock, mail, post] }"
	d.add(t, "post")
	d.deployWeb(t, "stock", "post")
}

// removeMail also removes post, so that stock can leave the services file.
func (d *dayTwo) removeMail(t *testing.T) {
	d.awaitLastCall(t, "has not advanced for 30 s", func(last time.Time) bool { return time.Since(last) > 30*time.Second })
	d.stop(t, "mail")
	d.deployWeb(t, "stock")
	d.stop(t, "post")

	clear(d.lines)
	d.lines["web"] = "{}"
	d.awaitPlan(t)
	d.apply(t)
	d.checkRemoved(t, "mail")
	d.checkRemoved(t, "post")
	d.awaitCalls(t, "web", "stock", "stock")
}

// renameStock takes the steps of docs/start/from-service-connect.md for a moved service that keeps its host name.
func (d *dayTwo) renameStock(t *testing.T) {
	d.sources["inventory"] = d.sources["stock"]
	d.speaks["inventory"] = d.speaks["stock"]
	d.apply(t)
	d.create(t, moved("inventory", 8080))

	d.names["stock"] = "inventory"
	result := d.apply(t)
	if strings.Contains(result.Stdout, "\n! ") || strings.Contains(result.Stderr, "calls from") {
		t.Fatalf("the rename: %v\nwant no stop, and no warning about calls", result)
	}
	d.deployWeb(t, "stock")

	d.stop(t, "stock")
	delete(d.sources, "stock")
	delete(d.speaks, "stock")
	d.awaitPlan(t)
	d.apply(t)
	d.awaitCalls(t, "web", "stock", "inventory")
	d.checkRemoved(t, "stock")
}

func (d *dayTwo) stop(t *testing.T, name string) {
	tasks := d.Service(name).Tasks()
	d.Service(name).Update(t, &ecs.UpdateServiceInput{DesiredCount: new(int32(0))}) // the local ECS cannot delete a service
	for _, task := range tasks {
		task.AwaitStopped(t)
	}
}

func (d *dayTwo) checkRemoved(t *testing.T, name string) {
	t.Helper()
	const listAll = "consul catalog services; consul intention list; consul config list -kind service-intentions; consul acl token list"
	if left := runAs(t, d.System, "admin", listAll); strings.Contains(left, name) {
		t.Errorf("%s is removed, and the servers still have\n%s", name, left)
	}
	runAs(t, d.System, "operator", "consul intention status")
}

// awaitLastCall waits until the column Last matches for the calls of web to mail.
func (d *dayTwo) awaitLastCall(t *testing.T, what string, match func(time.Time) bool) {
	t.Helper()
	const lastColumn = 7
	harness.Await(t, "the last call to mail "+what, func() error {
		result := d.Laptop("operator").Run(d.page.commands(t, "observed"))
		for line := range strings.Lines(result.Stdout) {
			fields := strings.Fields(line)
			if len(fields) <= lastColumn || fields[1] != "mail" {
				continue
			}
			last, err := time.Parse(time.RFC3339, fields[lastColumn])
			if err == nil && match(last) {
				return nil
			}
		}
		return errors.New(result.String())
	})
}

const planOnly = "lictor apply -plan -prune mesh"

// awaitPlan writes the files, and waits until the removed calls are so old that the plan does not stop for them.
func (d *dayTwo) awaitPlan(t *testing.T) {
	t.Helper()
	d.writeFiles(t)
	deadline := time.After(10 * time.Minute)
	for retry := time.Tick(15 * time.Second); ; {
		result := d.Laptop("operator").Run(planOnly)
		if !strings.Contains(result.Stdout, "try again at") {
			return
		}
		select {
		case <-retry:
		case <-deadline:
			t.Fatalf("the plan still stops: %v", result)
		}
	}
}

// apply writes the files, runs the page's command, and checks that a second plan is empty.
func (d *dayTwo) apply(t *testing.T) harness.Result {
	t.Helper()
	d.writeFiles(t)
	result := d.Laptop("operator").Run(d.page.commands(t, "lictor apply"))
	if result.Exit != 0 {
		t.Fatalf("lictor apply: %v", result)
	}
	t.Log(result)
	runAs(t, d.System, "operator", planOnly)
	return result
}

func (d *dayTwo) writeFiles(t *testing.T) {
	t.Helper()
	dir := filepath.Join(d.Laptop("operator").Dir, "mesh")
	harness.Must(t, os.RemoveAll(dir))
	harness.Must(t, os.Mkdir(dir, 0o700))
	harness.Must(t, os.WriteFile(filepath.Join(dir, "lictor-owner"), []byte("import-shop\n"), 0o600))
	write := func(name string, entry object) {
		text, err := json.Marshal(entry)
		harness.Must(t, err)
		harness.Must(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}

	if len(d.lines) > 0 {
		text := "owner: import-shop\nservices:\n"
		for _, name := range slices.Sorted(maps.Keys(d.lines)) {
			text += "  " + name + ": " + d.lines[name] + "\n"
		}
		harness.Must(t, os.WriteFile(filepath.Join(dir, "services.yaml"), []byte(text), 0o600))
	}

	var names []object
	for host, target := range d.names {
		names = append(names, object{"Name": host, "Port": 8080, "Service": target})
	}
	write("proxy-defaults.hcl", object{"Kind": "proxy-defaults", "Name": "global", "Names": names})
	for service, protocol := range d.speaks {
		write(service+"-defaults.json", object{"Kind": "service-defaults", "Name": service, "Protocol": protocol})
	}
	for service, callers := range d.sources {
		var sources []object
		for _, caller := range callers {
			sources = append(sources, object{"Name": caller, "Action": "allow"})
		}
		write(service+".json", object{"Kind": "service-intentions", "Name": service, "Sources": sources})
	}
}

// awaitCalls waits until a task of a service has responded to a new call of a host name.
func (d *dayTwo) awaitCalls(t *testing.T, from, host, service string) {
	t.Helper()
	since := time.Now()
	harness.Await(t, fmt.Sprintf("%s calls %s as %s", from, service, host), func() error {
		calls := d.Calls().Of(workload.Pair{From: from, To: host}).Between(since, time.Now())
		if len(calls) == 0 {
			return errors.New("it makes no call")
		}
		last := calls[len(calls)-1]
		if last.Failed() || last.Hostname != d.Service(service).Tasks()[0].Hostname() {
			return fmt.Errorf("the last call is %+v", last)
		}
		return nil
	})
}
