//go:build ci || release

package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	runningTasks  = 500
	churnServices = 40
	churnWorkers  = 50 // concurrent deployments, whose writes share log entries
)

// Tasks get a token, register, are queried, deregister and lose their token, while 500 exist at any time. The server's
// live heap must follow the 500, and not the tasks that have existed.
//
// The test runs weeks of deployments in minutes, so it avoids what only time removes: the proof of each bearer token, kept
// until 15 minutes after its expiry, and the counters of former services, kept for an hour.
func TestServer_HeapAfterManyTasks(t *testing.T) {
	tier.In(t, "release:heap")
	t.Parallel()
	first, all := 5_000, 10_000 // after 5,000 the server's lists of recent changes are full
	if tier.Release.Enabled() {
		first, all = 20_000, 200_000
	}
	c := startChurn(t)
	c.runUntil(first)
	before := c.liveHeap()
	c.runUntil(all)
	after := c.liveHeap()
	t.Logf("live heap: %d KiB after %d tasks, %d KiB after %d", before>>10, first, after>>10, all)
	if after > before+before/10 {
		t.Errorf("the live heap grew by %d%%, want at most 10%%", 100*(after-before)/before)
	}
}

// churn replaces the tasks of a server.
type churn struct {
	t       *testing.T
	addr    string
	client  *http.Client
	bearers [churnServices]string
	started int
	running [runningTasks]churnTask // task n is at n modulo the length
}

// churnTask has a node of its own, like a task with a client agent, or shares one with the tasks that have no agent.
type churnTask struct {
	id, service, node    string
	AccessorID, SecretID string
}

func churnService(n int) string { return fmt.Sprintf("service-%02d", n%churnServices) }

const sharedNode = "ecs-cluster"

func startChurn(t *testing.T) *churn {
	env := []string{"GOGC=400"} // saves CPU time, and does not change the live heap
	servers := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 1, RaftMultiplier: 5, Env: env}).Servers
	issuer := jwttest.New(t)
	c := &churn{
		t: t, addr: servers[0].HTTP,
		client: &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: churnWorkers, DisableCompression: true}},
	}
	t.Cleanup(c.client.CloseIdleConnections)
	admin := newCaller(c.addr, requestTimeout)
	defer admin.close()
	again(t, func() error {
		method := map[string]any{"Name": "tasks", "Type": "jwt", "Config": map[string]any{
			"JWKSURL": issuer.URL + "/keys", "JWKSCACert": issuer.CACert, "JWTSupportedAlgs": []string{"ES256"},
			"ClaimMappings": map[string]string{"service": "service", "node": "node"},
		}}
		return admin.do(t.Context(), http.MethodPut, "/v1/acl/auth-method", method, nil)
	})
	for _, kind := range []string{"service", "node"} {
		rule := map[string]string{"AuthMethod": "tasks", "BindType": kind, "BindName": "${value." + kind + "}"}
		must(t, admin.do(t.Context(), http.MethodPut, "/v1/acl/binding-rule", rule, nil))
	}
	for i := range c.bearers {
		c.bearers[i] = issuer.Sign(t, map[string]any{
			"sub": "task", "service": churnService(i), "node": sharedNode, "iat": time.Now().Unix(), "exp": time.Now().Add(24 * time.Hour).Unix(),
		})
	}
	return c
}

// runUntil replaces tasks until total have started, a multiple of runningTasks.
func (c *churn) runUntil(total int) {
	ctx, fail := context.WithCancelCause(c.t.Context())
	defer fail(nil)
	var workers sync.WaitGroup
	for worker := range churnWorkers {
		workers.Go(func() {
			for n := c.started + worker; n < total && ctx.Err() == nil; n += churnWorkers {
				task := &c.running[n%runningTasks]
				if err := c.stop(ctx, task); err != nil {
					fail(err)
				} else if err := c.start(ctx, n, task); err != nil {
					fail(err)
				}
			}
		})
	}
	workers.Wait()
	must(c.t, context.Cause(ctx))
	c.started = total
}

// start starts task n. Its token has a service identity and a node identity.
func (c *churn) start(ctx context.Context, n int, task *churnTask) (err error) {
	*task = churnTask{id: fmt.Sprintf("task-%06d", n), service: churnService(n), node: sharedNode}
	var response []byte
	if n/churnServices%2 == 0 {
		response, err = c.request(ctx, "", "POST /v1/acl/login", `{"AuthMethod":"tasks","BearerToken":%q,"Meta":{"task":%q}}`,
			c.bearers[n%churnServices], task.id)
	} else {
		task.node = task.id
		response, err = c.request(ctx, cluster.Management, "PUT /v1/acl/token",
			`{"ServiceIdentities":[{"ServiceName":%q}],"NodeIdentities":[{"NodeName":%q,"Datacenter":"dc1"}]}`, task.service, task.node)
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(response, task); err != nil {
		return err
	}
	if _, err := c.request(ctx, task.SecretID, "PUT /v1/catalog/register", `{"Node":%[1]q,"Address":"127.0.0.1",
		"Service":{"ID":%[2]q,"Service":%[3]q,"Tags":[%[2]q],"Address":"127.1.%[4]d.%[5]d","Port":8080},
		"Check":{"CheckID":%[2]q,"Name":"ECS health","ServiceID":%[2]q,"Status":"passing"}}`,
		task.node, task.id, task.service, n>>8&255, n&255); err != nil {
		return err
	}
	response, err = c.request(ctx, task.SecretID, "GET /v1/health/service/"+task.service+"?passing&tag="+task.id, "")
	if err == nil && !strings.Contains(string(response), task.id) {
		err = fmt.Errorf("the query for %s returns %s", task.id, response)
	}
	return err
}

func (c *churn) stop(ctx context.Context, task *churnTask) error {
	if task.SecretID == "" {
		return nil
	}
	instance, token, logout := task.id, task.SecretID, "POST /v1/acl/logout"
	if task.node != sharedNode { // without an instance the whole node is deregistered
		instance, token, logout = "", cluster.Management, "DELETE /v1/acl/token/"+task.AccessorID
	}
	if _, err := c.request(ctx, task.SecretID, "PUT /v1/catalog/deregister", `{"Node":%q,"ServiceID":%q}`, task.node, instance); err != nil {
		return err
	}
	_, err := c.request(ctx, token, logout, "")
	return err
}

func (c *churn) request(ctx context.Context, token, route, body string, args ...any) ([]byte, error) {
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.addr+path, strings.NewReader(fmt.Sprintf(body, args...)))
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Consul-Token", token)
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", route, resp.Status, response)
	}
	return response, err
}

var heapAlloc = regexp.MustCompile(`(?m)^# HeapAlloc = (\d+)$`)

// liveHeap returns the least size of the server's heap after several garbage collections: pools and weak caches need
// more than one, and a snapshot may be in progress.
func (c *churn) liveHeap() (least int) {
	c.client.CloseIdleConnections()
	_, err := c.request(c.t.Context(), cluster.Management, "GET /v1/agent/metrics", "")
	must(c.t, err)
	for range 5 {
		profile, err := c.request(c.t.Context(), cluster.Management, "GET /debug/pprof/heap?gc=1&debug=1", "")
		must(c.t, err)
		found := heapAlloc.FindSubmatch(profile)
		if found == nil {
			c.t.Fatal("the heap profile has no HeapAlloc")
		}
		size, err := strconv.Atoi(string(found[1]))
		must(c.t, err)
		if least == 0 || size < least {
			least = size
		}
	}
	return least
}
