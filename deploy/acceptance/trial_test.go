package acceptance

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	elb "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/shellquote"
)

const (
	awaitTimeout = 20 * time.Minute
	pollInterval = 2 * time.Second
)

type object = map[string]any

// session is what all checks of a run share.
type session struct {
	*infrastructure
	ecs         *ecs.Client
	elb         *elb.Client
	prepareMesh func() error // writes the config entries, once
}

func newSession(ctx context.Context, infra *infrastructure, meshServices []string) *session {
	infra.aws.Retryer = func() aws.Retryer { // concurrent checks share the account's rate limits, some of one request a second
		return retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts = 8
			o.RateLimiter = ratelimit.None
		})
	}
	s := &session{infrastructure: infra, ecs: ecs.NewFromConfig(infra.aws), elb: elb.NewFromConfig(infra.aws)}
	s.prepareMesh = sync.OnceValue(func() error { return s.writeEntries(ctx, meshServices) })
	return s
}

// writeEntries lets every task call the services as NAME.mesh, and turns their metrics on.
func (s *session) writeEntries(ctx context.Context, services []string) error {
	var names, entries []object
	for _, name := range slices.DeleteFunc(slices.Clone(services), func(name string) bool { return name == callerService }) {
		names = append(names, object{"Name": name + ".mesh", "Port": appPort, "Service": name})
		entries = append(entries, object{"Kind": "service-intentions", "Name": name, "Sources": []object{{"Name": "*", "Action": "allow"}}})
	}
	entries = append(entries, object{"Kind": "proxy-defaults", "Name": "global", "Names": names, "Config": object{"cloudwatch_metrics": true}})

	var script strings.Builder
	for _, entry := range entries {
		fmt.Fprintf(&script, "printf %%s %s | consul config write -\n", shellquote.Quote(encode(entry)))
	}
	_, err := s.connect(ctx, script.String())
	return err
}

// connect runs a script inside lictor connect, with further options of that command.
func (s *session) connect(ctx context.Context, script string, options ...string) (string, error) {
	port, err := freePort()
	if err != nil {
		return "", err
	}
	command := slices.Concat([]string{"lictor", "connect", "-cluster", s.Cluster, "-name", s.Name, "-port", port}, options)
	return s.shell(ctx, "exec "+shellquote.Command(append(command, "sh", "-ec", script)...))
}

func freePort() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port), l.Close()
}

// cli runs the AWS CLI, for the services whose clients are no dependency of ours. It decodes the output into result unless that is nil.
func (s *session) cli(ctx context.Context, result any, args ...string) error {
	out, err := s.shell(ctx, "exec "+s.awsCommand(args...))
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal([]byte(out), result)
}

// awsCommand names the region, since version 1 of the CLI does not read AWS_REGION.
func (s *session) awsCommand(args ...string) string {
	return shellquote.Command(append([]string{"aws", "--region", s.aws.Region, "--output", "json"}, args...)...)
}

func encode(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // all values are plain data
	}
	return string(text)
}

// trial is one run of a check. It is no testing.T, since a failure is a result for the report, which some tests expect.
type trial struct {
	*session
	ctx   context.Context
	check *check
	// progress prints what a long check does next.
	progress func(string)

	failure  string
	notes    []string // what was measured
	details  []string // only for the report
	services []*service
	cleanups []func()
}

// step runs a function that may call fatalf.
func (t *trial) step(run func()) {
	var running sync.WaitGroup
	running.Go(func() {
		defer func() {
			if cause := recover(); cause != nil { // such as a field that AWS has left out; the run has to go on to its cleanup
				t.fail(fmt.Sprint("panic: ", cause))
			}
		}()
		run()
	})
	running.Wait()
}

// fail keeps the first failure.
func (t *trial) fail(message string) {
	if t.failure == "" {
		t.failure = message
	}
}

func (t *trial) fatalf(format string, args ...any) {
	t.fail(fmt.Sprintf(format, args...))
	runtime.Goexit()
}

func (t *trial) must(err error) {
	if err != nil {
		t.fatalf("%v", err)
	}
}

func (t *trial) notef(format string, args ...any) {
	t.notes = append(t.notes, fmt.Sprintf(format, args...))
}

// cleanup adds a function that runs after the check, also after an interrupt. It should not wait for anything.
func (t *trial) cleanup(run func()) { t.cleanups = append(t.cleanups, run) }

func (t *trial) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.ctx.Done():
		t.must(t.ctx.Err())
	}
}

// await retries a condition until it returns nil.
func (t *trial) await(what string, condition func() error) {
	t.awaitWithin(awaitTimeout, what, condition)
}

func (t *trial) awaitWithin(timeout time.Duration, what string, condition func() error) {
	for deadline := time.Now().Add(timeout); ; t.pause(pollInterval) {
		err := condition()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.fatalf("waited %v until %s: %v", timeout, what, err)
		}
	}
}

// observe repeats assertions for some time.
func (t *trial) observe(d time.Duration, assert func()) {
	for end := time.Now().Add(d); time.Now().Before(end); t.pause(pollInterval) {
		assert()
	}
}

// expect returns an error unless a condition holds.
func expect(condition bool, format string, args ...any) error {
	if condition {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// connected is connect for a script that has to succeed.
func (t *trial) connected(script string, options ...string) string {
	out, err := t.connect(t.ctx, script, options...)
	t.must(err)
	return strings.TrimSpace(out)
}

// call sends a request to a service with the JSON protocol.
func (t *trial) call(service, endpoint, action string, in, out any) error {
	client, err := awsapi.New(t.ctx, t.aws, service, endpoint)
	if err != nil {
		return err
	}
	return client.JSON(t.ctx, action, in, out)
}

// logLines returns the lines of this run that contain a text, from the streams of a log group that begin with a prefix.
func (t *trial) logLines(group, prefix, text string) (lines []string) {
	in := object{"logGroupName": group, "startTime": t.began.UnixMilli()}
	if prefix != "" {
		in["logStreamNamePrefix"] = prefix
	}
	if text != "" {
		in["filterPattern"] = strconv.Quote(text)
	}
	for {
		var out struct {
			Events    []struct{ Message string }
			NextToken string
		}
		t.awaitWithin(time.Minute, "CloudWatch Logs responds", func() error {
			return t.call("logs", t.logsEndpoint, "Logs_20140328.FilterLogEvents", in, &out)
		})
		for _, event := range out.Events {
			lines = append(lines, event.Message)
		}
		if out.NextToken == "" {
			return lines
		}
		in["nextToken"] = out.NextToken
	}
}
