package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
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
	"github.com/lictor/lictor/test/support/tier"
)

const (
	awsTime        = 20 * time.Millisecond // latency of the local AWS, like the real latency
	mostMemory     = 400 << 20             // limit for the resident memory of an overloaded server
	extraLoginTime = 2 * time.Second       // additional time for a login, since the machine also runs the other clients and AWS
	loginHost      = "127.0.0.99"
)

// loadedServer is a server with valid logins and an overload from other clients.
type loadedServer struct {
	t      *testing.T
	files  *serverFiles
	server *server
	aws    *localAWS
}

func newLoadedServer(t *testing.T) *loadedServer {
	t.Helper()
	a, err := startAWS()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	a.fault.Store(&awslocal.Fault{Delay: awsTime})
	files, err := newServerFiles(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	srv, err := startServer(files, append(a.environ(), "GOMEMLIMIT=off"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(srv.Kill)
	b := &loadedServer{t: t, files: files, server: srv, aws: a}
	b.addMethod()
	return b
}

// addMethod creates an auth method for the tasks of the local AWS.
func (b *loadedServer) addMethod() {
	b.t.Helper()
	client, err := api.NewClient(&api.Config{Address: b.files.http, Token: b.files.management})
	if err != nil {
		b.t.Fatal(err)
	}
	_, _, err = client.ACL().AuthMethodCreate(&api.ACLAuthMethod{
		Name: "ecs", Type: "aws-iam", MaxTokenTTL: time.Hour, Config: map[string]any{
			"BoundIAMPrincipalARNs": []string{"arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/*"}, "EnableIAMEntityDetails": true,
			"IAMEntityTags": []string{"consul.hashicorp.com.service-name"}, "ServerIDHeaderValue": serverID,
		},
	}, nil)
	if err == nil {
		_, _, err = client.ACL().BindingRuleCreate(&api.ACLBindingRule{
			AuthMethod: "ecs", BindType: api.BindingRuleBindTypeService, BindName: "${entity_tags.consul.hashicorp.com.service-name}",
		}, nil)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

// credentials are a task's credentials in the format of the ECS endpoint.
type credentials struct{ AccessKeyId, SecretAccessKey, Token string }

// credentials returns the credentials of a new task.
func (b *loadedServer) credentials() (keys credentials) {
	b.t.Helper()
	task, err := b.aws.startTask("consul-ecs/web")
	if err != nil {
		b.t.Fatal(err)
	}
	resp, err := http.Get(task.CredentialsURI)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&keys); err != nil {
		b.t.Fatal(err)
	}
	return keys
}

// bearer returns a bearer token with the credentials of a new task.
func (b *loadedServer) bearer() string {
	b.t.Helper()
	keys := b.credentials()
	b.t.Setenv("AWS_ENDPOINT_URL_STS", b.aws.URL())
	token, err := awsiam.NewBearerToken(b.t.Context(), awsiam.BearerInput{
		Region: region, ServerIDHeaderValue: serverID, IncludeEntity: true,
		AccessKeyID: keys.AccessKeyId, SecretAccessKey: logging.Secret(keys.SecretAccessKey), SessionToken: logging.Secret(keys.Token),
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return token.Reveal()
}

// bearers returns the bearer tokens for valid logins.
func (b *loadedServer) bearers() []string {
	b.t.Helper()
	all := make([]string, 10)
	for i := range all {
		all[i] = b.bearer()
	}
	return all
}

// login logs in with a bearer token and returns the response.
func (b *loadedServer) login(client *http.Client, bearer string) (*http.Response, error) {
	body, err := json.Marshal(map[string]string{"AuthMethod": "ecs", "BearerToken": bearer})
	if err != nil {
		return nil, err
	}
	resp, err := client.Post("http://"+b.files.http+"/v1/acl/login", "application/json", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	return resp, err
}

// loginAll logs in with each token sequentially, and returns the duration of each login.
func (b *loadedServer) loginAll(client *http.Client, bearers []string) []time.Duration {
	b.t.Helper()
	var took []time.Duration
	for _, bearer := range bearers {
		begun := time.Now()
		resp, err := b.login(client, bearer)
		if err != nil {
			b.t.Fatal(err)
		}
		if resp.StatusCode != http.StatusOK {
			b.t.Errorf("an honest login is answered %s", resp.Status)
		}
		took = append(took, time.Since(begun))
	}
	slices.Sort(took)
	return took
}

// memory returns the resident memory of the server in bytes: the current and the maximum value.
func (b *loadedServer) memory() (now, most int64) {
	b.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.server.Cmd.Process.Pid))
	if err != nil {
		b.t.Skip("memory is measured on Linux")
	}
	for line := range strings.Lines(string(status)) {
		name, value, _ := strings.Cut(line, ":")
		n, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
		switch name {
		case "VmRSS":
			now = n << 10
		case "VmHWM":
			most = n << 10
		}
	}
	return now, most
}

// checkLoad fails the test if the server has used too much memory. The duration of valid logins is checked only in a
// release run, which has the machine for itself.
func (b *loadedServer) checkLoad(calm, besieged []time.Duration) {
	b.t.Helper()
	now, most := b.memory()
	median := func(d []time.Duration) time.Duration { return d[len(d)/2].Round(time.Millisecond) }
	last := func(d []time.Duration) time.Duration { return d[len(d)-1].Round(time.Millisecond) }
	b.t.Logf("an honest login takes %v in the median and at most %v when all is calm, %v and %v under attack; memory %d MiB, at most %d MiB",
		median(calm), last(calm), median(besieged), last(besieged), now>>20, most>>20)
	if tier.Release.Enabled() && (median(besieged) > 2*median(calm)+extraLoginTime/10 || last(besieged) > 3*last(calm)+extraLoginTime) {
		b.t.Error("an honest client is kept waiting")
	}
	if most > mostMemory {
		b.t.Errorf("the server took %d MiB", most>>20)
	}
}

func TestAttack_LoginStorm(t *testing.T) {
	tier.In(t, "release:load")
	logins := 1990
	if tier.Release.Enabled() {
		logins = 19_900
	}
	b := newLoadedServer(t)
	bearers := b.bearers()
	strangers := b.startClients(loadConfig{Logins: logins, Connections: 150})
	honest := clientFrom(loginHost)
	calm := b.loginAll(honest, append(bearers, bearers...))
	besieged, report := b.loginUnderLoad(strangers, honest, bearers)
	if n := report.Statuses[http.StatusOK]; n > 0 {
		t.Errorf("%d bad logins were let in", n)
	}
	b.checkLoad(calm, besieged)
}

func TestAttack_SlowAndHostileClients(t *testing.T) {
	tier.In(t, "release:load")
	const post = "POST /v1/acl/login HTTP/1.1\r\nHost: x\r\n"
	chunk := fmt.Sprintf("%x\r\n%s\r\n", 8192, strings.Repeat(" ", 8192))
	b := newLoadedServer(t)
	bearers := b.bearers()
	order := loadConfig{Holds: []openRequests{
		{Name: "says nothing", Begins: "", Connections: 180, Want: ""},
		{Name: "a header without an end", Begins: "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\nX-A: ", Connections: 180, Want: ""},
		{Name: "a body that stops", Begins: post + "Content-Length: 1000\r\n\r\n{", Connections: 180, Want: "400"},
		{Name: "chunks that stop", Begins: post + "Transfer-Encoding: chunked\r\n\r\n" + chunk, Connections: 180, Want: "400"},
		{Name: "chunks without end", Begins: post + "Transfer-Encoding: chunked\r\n\r\n" + strings.Repeat(chunk, 40), Connections: 180, Want: "413"},
		{Name: "a chunk that lies about its length", Begins: post + "Transfer-Encoding: chunked\r\n\r\n7fffffff\r\n{}", Connections: 180, Want: ""},
		{Name: "a chunk of a length that is none", Begins: post + "Transfer-Encoding: chunked\r\n\r\n-5\r\n{}\r\n0\r\n\r\n", Connections: 180, Want: "400"},
		{Name: "announces a terabyte", Begins: post + "Content-Length: 1000000000000\r\n\r\n{}", Connections: 180, Want: "413"},
		{Name: "deep JSON", Begins: post + "Connection: close\r\nContent-Length: 120000\r\n\r\n" + strings.Repeat("[", 120_000), Connections: 180, Want: "400"},
		{Name: "deep objects", Begins: post + "Connection: close\r\nContent-Length: 120000\r\n\r\n" + strings.Repeat(`{"a":`, 24_000), Connections: 180, Want: "400"},
		{Name: "a flood of connections", Begins: "GET /", Connections: 1000, Want: ""},
	}}
	for i := range order.Holds {
		order.Holds[i].From = fmt.Sprintf("127.0.0.%d", 10+i)
	}
	strangers, honest := b.startClients(order), clientFrom(loginHost)
	calm := b.loginAll(honest, bearers)
	besieged, _ := b.loginUnderLoad(strangers, honest, bearers)
	b.checkLoad(calm, besieged)
	after := b.loginAll(honest, bearers)
	b.checkLoad(calm, after)
}

// 500 tasks log in at once from one address. Other clients at this address repeat logins that are denied.
func TestLogins_SharedSourceAddress(t *testing.T) {
	tier.In(t, "ci:e2e")
	const tasks, neighbours = 500, 50
	b := newLoadedServer(t)
	bearers := b.bearers()
	ctx, cancel := context.WithCancel(t.Context())
	var refused sync.WaitGroup
	for range neighbours {
		refused.Go(func() {
			for ctx.Err() == nil {
				client := clientFrom(loginHost) // keeps its connection open
				defer client.CloseIdleConnections()
				if resp, err := b.login(client, "refused"); err == nil && resp.StatusCode == http.StatusOK {
					t.Error("a bad login was accepted")
				}
				backoff.For(ctx, 100*time.Millisecond) // like a client between retries
			}
		})
	}
	answers := make(chan string, tasks)
	var all sync.WaitGroup
	for i := range tasks {
		all.Go(func() {
			client := clientFrom(loginHost)
			defer client.CloseIdleConnections()
			resp, err := b.login(client, bearers[i%len(bearers)])
			if err != nil {
				answers <- err.Error()
				return
			}
			answers <- resp.Status
		})
	}
	all.Wait()
	cancel()
	refused.Wait()
	close(answers)
	count := map[string]int{}
	for answer := range answers {
		count[answer]++
	}
	if count["200 OK"] != tasks {
		t.Errorf("answers: %v", count)
	}
}

// The test opens connections beyond the limit of an address, and keeps the connections open. Clients at other addresses
// can still connect.
func TestAttack_OneSourceHasItsShareOfConnections(t *testing.T) {
	tier.In(t, "ci:e2e")
	b := newLoadedServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), processTimeout)
	defer cancel()
	var mine []net.Conn
	for range 2300 {
		conn, err := openFrom(b.files.http, "127.0.0.2", "GET /v1/status/leader HTTP/1.1\r\nHost: x\r\n\r\n")
		if err != nil {
			continue // closed by the server
		}
		mine = append(mine, conn)
	}
	open := 0
	for _, conn := range mine {
		_ = conn.SetReadDeadline(time.Now().Add(processTimeout))
		answer := make([]byte, 4096)
		n, err := conn.Read(answer)
		if err == nil && strings.HasPrefix(string(answer[:n]), "HTTP/1.1 200 ") { // other connections get an error about the limit
			open++
		}
	}
	if open == 0 || open > 2048 {
		t.Errorf("%d connections of one address are served", open)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.files.http+"/v1/status/leader", nil)
	if err != nil {
		t.Fatal(err)
	}
	if resp, err := clientFrom(loginHost).Do(req); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("somebody else: %v %v", resp, err)
	}
	for _, conn := range mine {
		_ = conn.Close()
	}
	now, most := b.memory()
	t.Logf("%d of 2300 connections served; memory %d MiB, at most %d MiB", open, now>>20, most>>20)
}
