//go:build linux && (ci || release)

package migration

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// dayTwo is a mesh with its config entries in the operator's directory mesh.
type dayTwo struct {
	*harness.System
	page    page
	names   map[string]string   // services, by host name
	sources map[string][]string // allowed callers, by service
}

// The steps of docs/ecs/day-two.md under constant calls.
func TestDayTwo(t *testing.T) {
	tier.In(t, "release:migration")
	harness.Need(t, "socat")
	t.Parallel()
	d := &dayTwo{
		System: harness.New(t, harness.Config{SecurityGroups: true}),
		page:   openPage(t, "ecs/day-two.md", "lictor apply -prune", "lictor apply -yes -prune"),
		names:  map[string]string{"stock": "stock"}, sources: map[string][]string{"stock": {"web"}},
	}
	d.Start(t, moved("web", 8080, "stock"), moved("stock", 8080))
	d.Service("web").ClosePort()
	d.Service("stock").ClosePort()
	d.apply(t)
	runAs(t, d.System, "operator", "consul intention status")
	d.awaitCalls(t, "web", "stock", "stock")
	defer func() { checkNoFailure(t, d.Calls()) }()

	d.addMail(t)
	d.addCall(t, "web", "mail")
	d.addCall(t, "stock", "mail") // its first name port
	d.renameStock(t)
	d.removeStock(t)

	if bypassing := d.Calls().Where(func(c workload.Call) bool { return !c.Failed() && !c.InMesh() }); len(bypassing) > 0 {
		t.Errorf("%d calls bypass the mesh, want none; the first is %+v", len(bypassing), bypassing[0])
	}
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
}

func (d *dayTwo) addMail(t *testing.T) {
	d.sources["stock"] = append(d.sources["stock"], "mail")
	d.apply(t)
	mail := moved("mail", 9090, "stock")
	mail.Flags = []string{"-proxy=envoy"}
	d.create(t, mail)
	d.awaitCalls(t, "mail", "stock", "stock")
}

func (d *dayTwo) addCall(t *testing.T, from, to string) {
	d.sources[to] = append(d.sources[to], from)
	d.names[to] = to
	d.apply(t)
	d.Service(from).Deploy(t, func(spec *harness.ServiceSpec) { spec.Calls = append(spec.Calls, load(to)) })
	d.Service(from).AwaitSteady(t)
	d.awaitCalls(t, from, to, to)
}

func (d *dayTwo) renameStock(t *testing.T) {
	now := time.Now()
	d.awaitLastCall(t, "advances, although web keeps its connection", now.Before)

	d.sources["inventory"] = d.sources["stock"]
	d.sources["mail"] = append(d.sources["mail"], "inventory")
	d.apply(t)
	d.create(t, moved("inventory", 8080, "mail"))
	d.awaitCalls(t, "inventory", "mail", "mail")

	d.names["stock"] = "inventory"
	d.writeFiles(t)
	result := d.Laptop("operator").Run(d.page.commands(t, "lictor apply"))
	if result.Exit != 0 || strings.Contains(result.Stdout, "\n! ") || strings.Contains(result.Stderr, "calls from") {
		t.Fatalf("the rename: %v\nwant no stop, and no warning about calls", result)
	}

	callers := d.sources["stock"]
	for _, caller := range callers {
		d.Service(caller).Deploy(t, func(*harness.ServiceSpec) {})
	}
	for _, caller := range callers {
		d.Service(caller).AwaitSteady(t)
		d.awaitCalls(t, caller, "stock", "inventory")
	}
}

func (d *dayTwo) removeStock(t *testing.T) {
	d.awaitLastCall(t, "has not advanced for 30 s", func(last time.Time) bool { return time.Since(last) > 30*time.Second })
	tasks := d.Service("stock").Tasks()
	d.Service("stock").Update(t, &ecs.UpdateServiceInput{DesiredCount: new(int32(0))}) // the local ECS cannot delete a service
	for _, task := range tasks {
		task.AwaitStopped(t)
	}

	delete(d.sources, "stock")
	d.sources["mail"] = slices.DeleteFunc(d.sources["mail"], func(caller string) bool { return caller == "stock" })
	d.apply(t)
	for _, caller := range d.sources["inventory"] {
		d.awaitCalls(t, caller, "stock", "inventory")
	}

	const listAll = "consul catalog services; consul intention list; consul config list -kind service-intentions; consul acl token list"
	if left := runAs(t, d.System, "admin", listAll); strings.Contains(left, "stock") {
		t.Errorf("stock is removed, and the servers still have\n%s", left)
	}
	runAs(t, d.System, "operator", "consul intention status")
}

// awaitLastCall waits until the column Last matches for both callers of stock.
func (d *dayTwo) awaitLastCall(t *testing.T, what string, match func(time.Time) bool) {
	t.Helper()
	const lastColumn = 7
	harness.Await(t, "the last call to stock "+what, func() error {
		result := d.Laptop("operator").Run(d.page.commands(t, "observed"))
		matches := 0
		for line := range strings.Lines(result.Stdout) {
			fields := strings.Fields(line)
			if len(fields) <= lastColumn || fields[1] != "stock" {
				continue
			}
			last, err := time.Parse(time.RFC3339, fields[lastColumn])
			if err == nil && match(last) {
				matches++
			}
		}
		if matches != 2 {
			return errors.New(result.String())
		}
		return nil
	})
}

// apply writes the files, and runs the page's command.
func (d *dayTwo) apply(t *testing.T) {
	t.Helper()
	d.writeFiles(t)
	runAs(t, d.System, "operator", d.page.commands(t, "lictor apply"))
}

func (d *dayTwo) writeFiles(t *testing.T) {
	t.Helper()
	dir := filepath.Join(d.Laptop("operator").Dir, "mesh")
	harness.Must(t, os.RemoveAll(dir))
	harness.Must(t, os.Mkdir(dir, 0o700))
	write := func(entry object) {
		text, err := json.Marshal(entry)
		harness.Must(t, err)
		harness.Must(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(entry["Name"], ".json")), text, 0o600))
	}

	var names []object
	for _, service := range d.Services() {
		if target := d.names[service.Name]; target != "" {
			names = append(names, object{"Name": service.Name, "Port": service.Spec().Port, "Service": target})
		}
	}
	write(object{"Kind": "proxy-defaults", "Name": "global", "Names": names, "Config": object{"protocol": "http"}})
	for service, callers := range d.sources {
		var sources []object
		for _, caller := range callers {
			sources = append(sources, object{"Name": caller, "Action": "allow"})
		}
		write(object{"Kind": "service-intentions", "Name": service, "Sources": sources})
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
