//go:build ci || release

package faults

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/tier"
)

// awaitLine waits until a sidecar has logged a text.
func awaitLine(t *testing.T, task *taskrun.Task, text string) {
	t.Helper()
	deadline := time.Now().Add(requestTimeout)
	for tick := time.Tick(time.Millisecond); ; <-tick {
		log := task.Log(ecstask.Sidecar)
		if strings.Contains(log, text) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the sidecar does not log %q:\n%s", text, log)
		}
	}
}

// leftovers returns an error if a task has a token or an instance.
func leftovers(t *testing.T, client *api.Client) error {
	node, _, err := client.Catalog().NodeServiceList(ecstask.Node, nil)
	if tokens := logins(t, client); err == nil && tokens+len(node.Services) > 0 {
		err = fmt.Errorf("%d tokens and %d instances are left", tokens, len(node.Services))
	}
	return err
}

// After SIGTERM at any step of its life a sidecar leaves nothing. After SIGKILL the controller cleans up. The simulation in
// internal/task/lifecycle tries all moments; this test has those at which the real proxy or the real controller matters.
func TestSidecar_EndsAtEachStep(t *testing.T) {
	tier.In(t, "ci:faults", "release:containers-faults")
	t.Parallel()
	aws := startAWS(t)
	c := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 1, Env: awsEnv(aws)})
	m, ecs := prepareTasks(t, c, aws)
	runUntil := func(step string) *taskrun.Task { // only a debug log has the login before the registration has succeeded
		task, _, err := ecs.Run(ecstask.Service{Name: "api", Port: m.application, Upstream: "web", Sidecar: true, LogLevel: "DEBUG"}, nil)
		must(t, err)
		awaitLine(t, task, step)
		return task
	}
	for _, step := range []string{"login success", "connected to a server", "status=HEALTHY"} {
		task := runUntil(step)
		task.Stop("the deployment is rolled back")
		<-task.Done()
		if err := leftovers(t, m.client); err != nil {
			t.Fatalf("SAFETY: SIGTERM after %q: %v\n%s", step, err, task.Log(ecstask.Sidecar))
		}
		must(t, ecstask.Ended(task))
	}
	for _, step := range []string{"login success", "registered"} {
		runUntil(step).Kill()
	}
	if leftovers(t, m.client) == nil {
		t.Fatal("killed tasks have left nothing for the controller")
	}
	_, err := ecs.RunController(cluster.Management)
	must(t, err)
	await(t, func() error { return leftovers(t, m.client) })
}

// A sidecar replaces a deleted token without a failed call. If its login is denied, it accepts no calls.
func TestSidecar_TokenDeleted(t *testing.T) {
	tier.In(t, "ci:faults", "release:containers-faults")
	t.Parallel()
	aws := startAWS(t)
	m, ecs := prepareTasks(t, startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 1, Env: awsEnv(aws)}), aws)
	m.run(ecs, "api")
	acl := m.client.ACL()
	deleteToken := func() {
		t.Helper()
		list, _, err := acl.TokenListFiltered(api.ACLTokenFilterOptions{ServiceName: "api"}, nil)
		if err != nil || len(list) != 1 {
			t.Fatalf("the sidecar has %d tokens, want 1: %v", len(list), err)
		}
		_, err = acl.TokenDelete(list[0].AccessorID, nil)
		must(t, err)
	}
	trust := func(roles string) {
		t.Helper()
		method, _, err := acl.AuthMethodRead(ecstask.Method, nil)
		must(t, err)
		method.Config["BoundIAMPrincipalARNs"] = []string{ecstask.RolePath + roles}
		_, _, err = acl.AuthMethodUpdate(method, nil)
		must(t, err)
	}
	stop := m.traffic()
	deleteToken()
	m.await("another login", func() bool { return logins(t, m.client) == 2 })
	m.pass()
	stop()
	m.report()

	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	trust("web")
	deleteToken()
	deleted := time.Now()
	m.await("a rejected call", func() bool { return m.call(once) != nil })
	t.Logf("calls are rejected %v after the deletion", time.Since(deleted).Round(time.Millisecond))
	trust("*")
	m.await("a login", func() bool { return logins(t, m.client) == 2 })
	m.end()
	must(t, leftovers(t, m.client))
}
