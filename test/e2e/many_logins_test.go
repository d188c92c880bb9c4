package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// Request limits of an account. AWS documents limits of STS, by region, but none for IAM: all remaining runs use 20.
var (
	callsOfSTS = awslocal.Limit{Rate: 600, Burst: 600}
	callsOfIAM = awslocal.Limit{Rate: 20, Burst: 20}
)

const fleetSize = 1000 // number of tasks

// BenchmarkManyLogins makes a thousand tasks log in at once, while AWS throttles: with signed requests, and with tokens
// signed by AWS. The server's processor time for failed attempts is added to successful logins. The calm figure is for
// four concurrent tasks without throttling.
//
//	go test ./test/e2e -run '^$' -bench ManyLogins -benchtime 1x
func BenchmarkManyLogins(b *testing.B) {
	for _, way := range []struct {
		name   string
		tokens bool
	}{{"signed requests", false}, {"tokens that AWS signs", true}} {
		b.Run(way.name, func(b *testing.B) {
			for range b.N {
				f := newFleet(b, way.tokens)
				f.login(100, 4)
				before := f.processorTime()
				f.login(fleetSize, 4)
				b.ReportMetric(float64((f.processorTime()-before).Microseconds())/fleetSize, "calm-server-µs/login")

				f.aws.Throttle("sts", callsOfSTS)
				f.aws.Throttle("iam", callsOfIAM)
				before = f.processorTime()
				begun, calls := time.Now(), f.calls()
				f.login(fleetSize, fleetSize)
				b.ReportMetric(time.Since(begun).Seconds(), "s-until-the-last")
				b.ReportMetric(float64((f.processorTime()-before).Microseconds())/fleetSize, "server-µs/login")
				b.ReportMetric(float64(f.calls()-calls)/fleetSize, "AWS-calls/login")
			}
		})
	}
}

// fleet is a server with tasks that log in.
type fleet struct {
	b      *testing.B
	aws    *localAWS
	files  *serverFiles
	server *server
}

func newFleet(b *testing.B, tokens bool) *fleet {
	b.Helper()
	a, err := startAWS()
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = a.Close() })
	for name, value := range map[string]string{"AWS_ENDPOINT_URL": a.URL(), "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull} {
		b.Setenv(name, value)
	}
	f := &fleet{b: b, aws: a}
	if f.files, err = newServerFiles(b.TempDir()); err != nil {
		b.Fatal(err)
	}
	if f.server, err = startServer(f.files, a.environ()); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(f.server.Kill)
	config := map[string]any{
		"BoundIAMPrincipalARNs": []string{"arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/*"}, "EnableIAMEntityDetails": true,
		"IAMEntityTags": []string{"consul.hashicorp.com.service-name"}, "ServerIDHeaderValue": serverID,
	}
	if tokens {
		issuer, err := a.issue(b.Context())
		if err != nil {
			b.Fatal(err)
		}
		config["WebIdentityIssuers"] = []string{issuer}
	}
	client, err := api.NewClient(&api.Config{Address: f.files.http, Token: f.files.management})
	if err != nil {
		b.Fatal(err)
	}
	if _, _, err := client.ACL().AuthMethodCreate(&api.ACLAuthMethod{Name: "ecs", Type: "aws-iam", Config: config}, nil); err != nil {
		b.Fatal(err)
	}
	if _, _, err := client.ACL().BindingRuleCreate(&api.ACLBindingRule{
		AuthMethod: "ecs", BindType: api.BindingRuleBindTypeService, BindName: "${entity_tags.consul.hashicorp.com.service-name}",
	}, nil); err != nil {
		b.Fatal(err)
	}
	return f
}

// login makes tasks log in, atOnce of them concurrently, and waits for the last token.
func (f *fleet) login(tasks, atOnce int) {
	f.b.Helper()
	turns, failed := make(chan struct{}, atOnce), make(chan error, tasks)
	var all sync.WaitGroup
	for i := range tasks {
		all.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			if err := f.task(i); err != nil {
				failed <- err
			}
		})
	}
	all.Wait()
	close(failed)
	for err := range failed {
		f.b.Fatal(err)
	}
}

// task logs a task in like consul-ecs, with retries and backoff. Each task has its own address.
func (f *fleet) task(number int) error {
	ctx, cancel := context.WithTimeout(f.b.Context(), 20*time.Minute)
	defer cancel()
	task, err := f.aws.startTask("consul-ecs/web")
	if err != nil {
		return err
	}
	var keys credentials
	resp, err := http.Get(task.CredentialsURI)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&keys); err != nil {
		return err
	}
	from := clientFrom(fmt.Sprintf("127.1.%d.%d", number/250, 1+number%250))
	defer from.CloseIdleConnections()
	servers, err := api.NewClient(&api.Config{Address: f.files.http, HttpClient: from})
	if err != nil {
		return err
	}
	in := awsiam.BearerInput{
		Region: region, ServerIDHeaderValue: serverID, IncludeEntity: true, Self: &awsiam.CallerCache{},
		AccessKeyID: keys.AccessKeyId, SecretAccessKey: logging.Secret(keys.SecretAccessKey), SessionToken: logging.Secret(keys.Token),
	}
	for wait := (backoff.Backoff{First: time.Second, Last: 30 * time.Second}); ; {
		if err = try(ctx, servers, in); err == nil || !wait.Wait(ctx) {
			return err
		}
	}
}

func try(ctx context.Context, servers *api.Client, in awsiam.BearerInput) error {
	var wanted authmethod.RequiredAudience
	if _, err := servers.Raw().Query("/v1/acl/login-audience/ecs", &wanted, (&api.QueryOptions{}).WithContext(ctx)); err != nil {
		return err
	}
	bearer, instead, err := awsiam.NewLoginToken(ctx, in, wanted)
	if err != nil {
		return err
	}
	if instead != "" {
		return fmt.Errorf("AWS signs no token: %s", instead)
	}
	_, _, err = servers.ACL().Login(&api.ACLLoginParams{AuthMethod: "ecs", BearerToken: bearer.Reveal()}, (&api.WriteOptions{}).WithContext(ctx))
	return err
}

func (f *fleet) calls() int {
	return f.aws.Total(awslocal.Counter{Service: "sts"}).Calls + f.aws.Total(awslocal.Counter{Service: "iam"}).Calls
}

// processorTime returns the server's total processor time, user and system.
func (f *fleet) processorTime() time.Duration {
	f.b.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", f.server.Cmd.Process.Pid))
	if err != nil {
		f.b.Skip("processor time is measured on Linux")
	}
	_, after, _ := strings.Cut(string(stat), ") ")
	ticks := 0
	for _, field := range strings.Fields(after)[11:13] { // in units of 10 ms
		n, _ := strconv.Atoi(field)
		ticks += n
	}
	return time.Duration(ticks) * 10 * time.Millisecond
}
