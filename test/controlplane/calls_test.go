//go:build ci || release

package controlplane

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/dataplanetask"
	"github.com/lictor/lictor/test/support/ecstask"
)

const (
	upstreamPort = "9191"
	callTimeout  = 30 * time.Second
	replacement  = "replacement" // in the responses of the second task of api
)

// startMesh starts a task of api, and one of shop that calls it from now on.
func (s *system) startMesh() {
	s.t.Helper()
	s.awaitWrite(0)
	s.Await("the auth method, which the leader creates", 0, func() error {
		method, _, err := s.client.ACL().AuthMethodRead(ecstask.Method, nil)
		if err == nil && method == nil {
			err = fmt.Errorf("%s does not exist", ecstask.Method)
		}
		return err
	})
	timeout := callTimeout.Milliseconds() // a busy machine must not fail a call
	for _, entry := range []api.ConfigEntry{
		&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, Config: map[string]any{
			"local_connect_timeout_ms": timeout, "handshake_timeout_ms": timeout,
		}},
		&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "api", ConnectTimeout: callTimeout},
		&api.ServiceIntentionsConfigEntry{
			Kind: api.ServiceIntentions, Name: "api", Sources: []*api.SourceIntention{{Name: "shop", Action: api.IntentionActionAllow}},
		},
	} {
		s.Await(entry.GetKind(), 0, func() error {
			_, _, err := s.client.ConfigEntries().Set(entry, nil)
			return err
		})
	}
	s.api = s.runTask("api", "first")
	s.startCaller()
}

// runTask starts a task of a service, as lictor task-definition defines it. Its responses contain name.
func (s *system) runTask(service, name string, flags ...string) *taskrun.Task {
	s.t.Helper()
	const roles = "arn:aws:iam::" + awslocal.DemoAccount + ":role/"
	args := append([]string{
		"task-definition", "-kind", s.kind, "-port", "8080", "-consul-ecs-image", controlplane.SidecarImage,
		"-server-id", s.Config.Controller[0].ServerID, "-server-addr", "https://" + s.Config.DNSName + ":8501",
		"-ca-secret", s.Config.Secrets.CACert, "-https-ca-secret", s.Config.Secrets.CACert,
		"-task-role", roles + "consul-ecs/" + s.rolePrefix + service, "-execution-role", roles + "execution",
	}, flags...)
	in := fmt.Sprintf(`{"family": %q, "cpu": "256", "memory": "512", "containerDefinitions": [
		{"name": "app", "image": %q, "command": ["lictor", "demo-service", "-name", %q, "127.0.0.1:8080"]}]}`,
		service, controlplane.Image, name)
	text, err := dataplanetask.Generate(append(args, "-"), func(args []string) ([]byte, error) {
		cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.Programs, "lictor"), args...)
		cmd.Stdin = strings.NewReader(in)
		return cmd.Output()
	})
	s.must(err)
	var registration ecs.RegisterTaskDefinitionInput // lictor doctor reads it
	s.must(json.Unmarshal(text, &registration))
	_, err = ecs.NewFromConfig(s.Operator).RegisterTaskDefinition(s.t.Context(), &registration)
	s.must(err)
	definition, err := taskdef.Parse(text)
	s.must(err)
	for _, c := range definition.Containers {
		if c.HealthCheck != nil { // each check starts a process: expensive, and a busy machine would fail the task's calls
			c.HealthCheck.Interval = 300
		}
	}
	task, err := s.Runner.Run(taskrun.Spec{Definition: definition, Cluster: controlplane.Cluster, Region: controlplane.Region})
	s.must(err)
	return task
}

// startCaller starts a task of shop, and returns after its first successful call of api. From then on no call may fail. Each has its
// own connection, so each needs an instance, certificates and the intention.
func (s *system) startCaller() *taskrun.Task {
	s.t.Helper()
	task := s.runTask("shop", "shop", "-upstream", "api:"+upstreamPort)
	client := &http.Client{Timeout: callTimeout, Transport: &http.Transport{DialContext: task.DialContext, DisableKeepAlives: true}}
	moved := new(atomic.Bool)
	s.moved = append(s.moved, moved)
	s.Await("the first call", 0, func() error { return call(s.load, client, moved) })
	s.clients.Go(func() {
		calls, failures := 0, 0
		repeat(s.load, 250*time.Millisecond, func() {
			calls++
			if err := call(s.load, client, moved); err != nil && s.load.Err() == nil {
				if failures++; failures == 1 {
					s.t.Errorf("SAFETY: at %s an allowed call of task %s has failed: %v", time.Now().Format(time.TimeOnly), task.ID, err)
				}
			}
		})
		s.logf("%d of %d calls have failed", failures, calls)
	})
	return task
}

func call(ctx context.Context, client *http.Client, moved *atomic.Bool) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+upstreamPort+"/", nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	if strings.Contains(string(body), replacement) {
		moved.Store(true)
	}
	return err
}

// replaceAPI replaces the task of api once every caller has reached the new one. After a recovery that can take 30 seconds,
// for which a proxy keeps the instances that it knew.
func (s *system) replaceAPI() {
	s.t.Helper()
	old := s.api
	s.api = s.runTask("api", replacement)
	s.Await("calls of the new task of api", 0, func() error {
		if i := slices.IndexFunc(s.moved, func(moved *atomic.Bool) bool { return !moved.Load() }); i >= 0 {
			return fmt.Errorf("caller %d has not reached it", i+1)
		}
		return nil
	})
	old.Stop("replaced")
	<-old.Done()
	s.hold(2 * time.Second) // for some calls
}
