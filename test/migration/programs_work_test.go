//go:build linux && (ci || release)

package migration

import (
	"bufio"
	"context"
	_ "embed" // span.json
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
)

const (
	workTimeout = 150 * time.Second
	callTimeout = 30 * time.Second
)

//go:embed testdata/programs/span.json
var spanJSON string

// programWork has the work of each program. A function is called with the same new marker until it succeeds.
var programWork = map[string]func(s *harness.System, marker string) error{
	"NATS":       deliverMessage,
	"collector":  collectSpans,
	"Prometheus": scrape,
	"Next.js":    func(s *harness.System, m string) error { return get(s, "api", "/next/"+m, "<p>rendered "+m+"</p>") },
	"RQ":         func(s *harness.System, m string) error { return get(s, "api", "/job/"+m, m) },
	"PostgreSQL": func(s *harness.System, m string) error { return get(s, "api", "/postgres/"+m, m) },
	"Redis":      func(s *harness.System, m string) error { return get(s, "api", "/replica/"+m, m) },
	"etcd":       func(s *harness.System, m string) error { return get(s, "api", "/etcd/"+m, m) },
	"gunicorn":   func(s *harness.System, m string) error { return get(s, "api", "/echo/"+m, m) },
	"memcached":  func(s *harness.System, m string) error { return get(s, "shop", "/"+m, "\r\n"+m+"\r\nEND") },
	"PHP-FPM":    func(s *harness.System, m string) error { return get(s, "shop", "/"+m, "END") },
	"HAProxy":    func(s *harness.System, m string) error { return get(s, "edge", "/"+m, "END") },
}

// checkWork waits until each program has done its work, and checks that ECS has had to replace no task.
func checkWork(t *testing.T, s *harness.System, stage string) {
	t.Helper()
	began := time.Now()
	for i, name := range slices.Sorted(maps.Keys(programWork)) {
		marker := fmt.Sprintf("marker-%d-%d-end", began.UnixMilli(), i)
		harness.Await(t, name+" works "+stage, func() error {
			if err := checkTasks(t.Context(), s); err != nil {
				return fmt.Errorf("%w: %w", harness.ErrNever, err)
			}
			return programWork[name](s, marker)
		})
	}
	took := time.Since(began).Round(time.Second)
	if took > workTimeout {
		t.Errorf("%s the programs need %v until all work, want at most %v", stage, took, workTimeout)
	}
	t.Logf("%s all programs work within %v", stage, took)
}

// checkTasks returns an error if a task is unhealthy, or has stopped for another reason than a deployment.
func checkTasks(ctx context.Context, s *harness.System) error {
	for _, service := range s.Services() {
		tasks := service.State().Tasks
		if slices.ContainsFunc(tasks, func(task awslocal.ServiceTask) bool { return task.Health == awslocal.Unhealthy }) {
			return fmt.Errorf("%s has the tasks %+v", service.Name, tasks)
		}
	}
	cluster := new(controlplane.Cluster)
	pages := ecs.NewListTasksPaginator(s.ECS, &ecs.ListTasksInput{Cluster: cluster, DesiredStatus: types.DesiredStatusStopped})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil || len(page.TaskArns) == 0 {
			return err
		}
		described, err := s.ECS.DescribeTasks(ctx, &ecs.DescribeTasksInput{Cluster: cluster, Tasks: page.TaskArns})
		if err != nil {
			return err
		}
		for _, task := range described.Tasks {
			if !strings.HasPrefix(*task.StoppedReason, "Scaling activity") {
				return fmt.Errorf("%s of %s has stopped: %s", *task.TaskArn, *task.Group, *task.StoppedReason)
			}
		}
	}
	return nil
}

// get calls a task of a service from outside the mesh.
func get(s *harness.System, name, path, want string) error {
	service := s.Service(name)
	r, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://%s:%d%s", service.Tasks()[0].IPv4, service.Spec().Port, path), nil)
	if err != nil {
		return err
	}
	return expectResponse(&http.Transport{DisableKeepAlives: true}, r, want)
}

func expectResponse(transport *http.Transport, r *http.Request, want string) error {
	response, err := (&http.Client{Transport: transport, Timeout: callTimeout}).Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && (response.StatusCode != http.StatusOK || !strings.Contains(string(body), want)) {
		return fmt.Errorf("%s responds with %d %.200q, want %q", r.URL, response.StatusCode, body, want)
	}
	return err
}

// deliverMessage subscribes at each task of NATS, and has api publish one message.
func deliverMessage(s *harness.System, marker string) error {
	var subscribers []*bufio.Scanner
	await := func(lines *bufio.Scanner, prefix string) error {
		for lines.Scan() {
			if strings.HasPrefix(lines.Text(), prefix) {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("a subscriber gets no %s", prefix), lines.Err())
	}
	for _, task := range s.Service("nats").Tasks() {
		conn, err := net.DialTimeout("tcp", task.IPv4+":4222", callTimeout)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = fmt.Fprintf(conn, "CONNECT {}\r\nSUB %s 1\r\nPING\r\n", marker)
		lines := bufio.NewScanner(conn)
		if err := errors.Join(err, conn.SetDeadline(time.Now().Add(callTimeout)), await(lines, "PONG")); err != nil {
			return err
		}
		subscribers = append(subscribers, lines)
	}
	if err := get(s, "api", "/nats/"+marker, marker); err != nil {
		return err
	}
	return errors.Join(await(subscribers[0], "MSG "+marker), await(subscribers[1], "MSG "+marker))
}

// collectSpans sends a span to the agent of api, which passes it to otel, and one to the collector in the task of shop.
func collectSpans(s *harness.System, marker string) error {
	send := func(from, to *harness.Task, container string) error {
		span := strings.NewReader(strings.ReplaceAll(spanJSON, "started", marker))
		r, err := http.NewRequest(http.MethodPost, "http://127.0.0.1:4318/v1/traces", span)
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", "application/json")
		if err := expectResponse(&http.Transport{DialContext: from.DialContext, DisableKeepAlives: true}, r, ""); err != nil {
			return err
		}
		if !strings.Contains(to.Log(container), marker) {
			return fmt.Errorf("the span has not arrived in the container %s", container)
		}
		return nil
	}
	shop := s.Service("shop").Tasks()[0]
	return errors.Join(send(s.Service("api").Tasks()[0], s.Service("otel").Tasks()[0], "app"), send(shop, shop, "collector"))
}

func scrape(s *harness.System, marker string) error {
	if err := get(s, "api", "/echo/"+marker, marker); err != nil {
		return err
	}
	return get(s, "prometheus", "/api/v1/query?query="+url.QueryEscape(`echoed{marker="`+marker+`"}`), marker)
}
