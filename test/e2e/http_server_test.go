package e2e

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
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

// apiServer is a server with TLS and ACLs, for tests of its HTTP connections.
type apiServer struct {
	*loadedServer
	client *api.Client // with the management token
}

func startAPIServer(t *testing.T, settings string, env ...string) *apiServer {
	t.Helper()
	files, err := newServerFiles(t.TempDir())
	noError(t, err)
	extra := filepath.Join(files.dir, "extra.hcl")
	noError(t, os.WriteFile(extra, []byte(settings), 0o600))
	srv, err := startServer(files, append([]string{"GOMEMLIMIT=", "GOGC="}, env...), extra)
	noError(t, err)
	t.Cleanup(srv.Kill)
	client, err := api.NewClient(&api.Config{Address: files.http, Token: files.management})
	noError(t, err)
	return &apiServer{&loadedServer{t: t, files: files, server: srv}, client}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// http1Conn is an HTTP/1.1 connection whose client reads and disconnects when the test says so.
type http1Conn struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func (s *apiServer) dial(scheme string) *http1Conn {
	s.t.Helper()
	conn, err := net.Dial("tcp", map[string]string{"http": s.files.http, "https": s.files.https}[scheme])
	noError(s.t, err)
	if scheme == "https" {
		pem, err := os.ReadFile(s.files.ca)
		noError(s.t, err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		conn = tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: "localhost"})
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	noError(s.t, conn.SetDeadline(time.Now().Add(2*processTimeout)))
	return &http1Conn{conn, s.t, bufio.NewReader(conn)}
}

// send sends a request in one piece.
func (c *http1Conn) send(method, path, token, body string) *http1Conn {
	c.t.Helper()
	_, err := fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\nX-Consul-Token: %s\r\nContent-Length: %d\r\n\r\n%s",
		method, path, token, len(body), body)
	noError(c.t, err)
	return c
}

// receive reads a response, and returns it with the length of its body.
func (c *http1Conn) receive() (status int, header http.Header, length int64) {
	c.t.Helper()
	resp, err := http.ReadResponse(c.in, nil)
	noError(c.t, err)
	defer resp.Body.Close()
	length, err = io.Copy(io.Discard, resp.Body)
	noError(c.t, err)
	return resp.StatusCode, resp.Header, length
}

// gauge returns the value of the gauge whose name ends with suffix, or -1.
func (s *apiServer) gauge(suffix string) float32 {
	s.t.Helper()
	metrics, err := s.client.Agent().Metrics()
	noError(s.t, err)
	for _, g := range metrics.Gauges {
		if strings.HasSuffix(g.Name, suffix) {
			return g.Value
		}
	}
	return -1
}

// awaitBlocked waits until the server has n blocking queries.
func (s *apiServer) awaitBlocked(n int) {
	s.t.Helper()
	for end := time.Now().Add(processTimeout); int(s.gauge("rpc.queries_blocking")) < n; backoff.For(s.t.Context(), 10*time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("%v queries are blocked, want %d", s.gauge("rpc.queries_blocking"), n)
		}
	}
}

// restartProgram takes the time that a program needs to start and reach the server, also on a busy machine.
func (s *apiServer) restartProgram() {
	s.t.Helper()
	cmd := exec.Command(filepath.Join(binaries(), "consul"), "members", "-http-addr", s.files.http, "-token", s.files.management)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("consul members: %v\n%s", err, out)
	}
}

func TestHTTP_BlockingQueriesShareResponse(t *testing.T) {
	tier.In(t, "ci:e2e")
	const instances, perTxn, maxGrowth = 2000, 50, 32 << 20
	s := startAPIServer(t, "")
	s.memory() // skips other systems than Linux
	register := func(first, n int) {
		var ops api.TxnOps
		for i := first; i < first+n; i++ {
			service := api.AgentService{ID: fmt.Sprint("web-", i), Service: "web", Address: "127.0.0.1", Port: 10000 + i}
			ops = append(ops, &api.TxnOp{Service: &api.ServiceTxnOp{Verb: api.ServiceSet, Node: "tasks", Service: service}})
		}
		if ok, resp, _, err := s.client.Txn().Txn(ops, nil); !ok {
			t.Fatalf("register: %+v, %v", resp, err)
		}
	}
	_, err := s.client.Catalog().Register(&api.CatalogRegistration{Node: "tasks", Address: "127.0.0.1"}, nil)
	noError(t, err)
	for i := 0; i < instances; i += perTxn {
		register(i, perTxn)
	}
	for i, tc := range []struct {
		scheme, query string
		clients       int
	}{{"http", "", 200}, {"https", "", 50}, {"http", "&pretty", 40}} {
		_, meta, err := s.client.Health().Service("web", "", false, nil)
		noError(t, err)
		path := fmt.Sprintf("/v1/health/service/web?index=%d%s", meta.LastIndex, tc.query)
		conns := make([]*http1Conn, tc.clients)
		for i := range conns {
			conns[i] = s.dial(tc.scheme).send(http.MethodGet, path, s.files.management, "")
		}
		s.awaitBlocked(tc.clients)
		noError(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.server.Cmd.Process.Pid), []byte("5"), 0)) // resets the peak
		before, _ := s.memory()
		register(instances+i, 1)
		for _, c := range conns { // all responses are in progress before the first is read
			_, err := c.in.Peek(1)
			noError(t, err)
		}
		for _, c := range conns {
			if status, _, length := c.receive(); status != http.StatusOK || length < 400*instances {
				t.Fatalf("%+v: status %d with %d bytes, want all instances", tc, status, length)
			}
		}
		_, after := s.memory()
		t.Logf("%+v: the peak memory grew by %d MiB", tc, (after-before)>>20)
		if after-before > maxGrowth {
			t.Errorf("%+v: want at most %d MiB", tc, maxGrowth>>20)
		}
	}
}

func TestHTTP_RestartedClientKeepsItsConnectionLimit(t *testing.T) {
	tier.In(t, "ci:e2e")
	const watches, path = 80, "/v1/kv/flag" // without a token, since only such connections count
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			s := startAPIServer(t, `limits { http_max_conns_per_client = 100 } acl { default_policy = "allow" }`)
			_, err := s.client.KV().Put(&api.KVPair{Key: "flag"}, nil)
			noError(t, err)
			_, meta, err := s.client.KV().Get("flag", nil)
			noError(t, err)
			var conns []*http1Conn
			for range watches {
				conns = append(conns, s.dial(scheme).send(http.MethodGet, fmt.Sprint(path, "?index=", meta.LastIndex), "", ""))
			}
			s.awaitBlocked(watches)
			for _, c := range conns {
				noError(t, c.Close())
			}
			s.restartProgram()
			for i := range watches {
				if status, _, _ := s.dial(scheme).send(http.MethodGet, path, "", "").receive(); status != http.StatusOK {
					t.Fatalf("new connection %d: status %d, want 200", i, status)
				}
			}
		})
	}
}

func TestHTTP_AbandonedLoginCreatesNoToken(t *testing.T) {
	tier.In(t, "ci:e2e")
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			aws, err := startAWS()
			noError(t, err)
			defer aws.Close()
			target, err := url.Parse(aws.URL())
			noError(t, err)
			proxy := httputil.NewSingleHostReverseProxy(target)
			proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
			called, release := make(chan struct{}), make(chan struct{})
			var first sync.Once
			slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				first.Do(func() {
					close(called)
					select {
					case <-release:
					case <-t.Context().Done():
					}
				})
				proxy.ServeHTTP(w, r)
			}))
			t.Cleanup(slow.Close)
			s := startAPIServer(t, "", "AWS_ENDPOINT_URL_STS="+slow.URL, "AWS_ENDPOINT_URL_IAM="+aws.URL())
			s.aws = aws
			_, _, err = s.client.ACL().AuthMethodCreate(&api.ACLAuthMethod{Name: "ecs", Type: "aws-iam", Config: map[string]any{
				"BoundIAMPrincipalARNs": []string{"arn:aws:iam::" + awslocal.DemoAccount + ":role/web"},
			}}, nil)
			noError(t, err)
			_, _, err = s.client.ACL().BindingRuleCreate(&api.ACLBindingRule{AuthMethod: "ecs", BindType: "service", BindName: "web"}, nil)
			noError(t, err)
			t.Setenv("AWS_ENDPOINT_URL_STS", slow.URL)
			login := func() *http1Conn {
				keys := s.credentials()
				bearer, err := awsiam.NewBearerToken(t.Context(), awsiam.BearerInput{
					Region: region, AccessKeyID: keys.AccessKeyId,
					SecretAccessKey: logging.Secret(keys.SecretAccessKey), SessionToken: logging.Secret(keys.Token),
				})
				noError(t, err)
				body, err := json.Marshal(map[string]string{"AuthMethod": "ecs", "BearerToken": bearer.Reveal()})
				noError(t, err)
				return s.dial(scheme).send(http.MethodPost, "/v1/acl/login", "", string(body))
			}

			abandoned := login()
			select {
			case <-called:
			case <-time.After(processTimeout):
				t.Fatal("the server does not call STS")
			}
			noError(t, abandoned.Close())
			s.restartProgram()
			close(release)
			if status, _, _ := login().receive(); status != http.StatusOK {
				t.Fatalf("the second login has status %d, want 200", status)
			}
			tokens, _, err := s.client.ACL().TokenListFiltered(api.ACLTokenFilterOptions{AuthMethod: "ecs"}, nil)
			if err != nil || len(tokens) != 1 {
				t.Errorf("got %d tokens, %v, want only that of the second login", len(tokens), err)
			}
		})
	}
}

func TestHTTP_ResponseHeaders(t *testing.T) {
	want := map[string]string{"X-Build.Id": "7", "X_Team": "mesh", "X-A+b!": "a, b", "Connection": "keep-alive", "Keep-Alive": "timeout=60"}
	var settings strings.Builder
	for name, value := range want {
		fmt.Fprintf(&settings, "%q = %q\n", name, value)
	}
	s := startAPIServer(t, "http_config { response_headers {\n"+settings.String()+"} }")
	for _, scheme := range []string{"http", "https"} {
		c := s.dial(scheme) // kept for all requests
		for _, path := range []string{"/v1/status/leader", "/v1/kv/missing", "/v1/acl/tokens"} {
			_, header, _ := c.send(http.MethodGet, path, "", "").receive()
			for name, value := range want {
				if got := header.Get(name); got != value {
					t.Errorf("%s %s: header %s = %q, want %q", scheme, path, name, got, value)
				}
			}
		}
	}
}

func TestMemory_EmptyServer(t *testing.T) {
	got := startAPIServer(t, "").gauge("runtime.alloc_bytes") / (1 << 20)
	t.Logf("runtime.alloc_bytes is %.1f MiB", got)
	if got <= 0 || got > 12 { // includes garbage since the last collection
		t.Error("want at most 12 MiB")
	}
}

func TestMemory_LimitOfECSTask(t *testing.T) {
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"Limits":{"CPU":0.25,"Memory":200}}`)
	}))
	defer metadata.Close()
	for env, want := range map[string]string{"": "gomemlimit_mib=180", "300MiB": "gomemlimit_mib=300"} {
		s := startAPIServer(t, "", "ECS_CONTAINER_METADATA_URI_V4="+metadata.URL, "GOMEMLIMIT="+env)
		if err := s.server.Await(want, 1); err != nil {
			t.Errorf("GOMEMLIMIT=%s: %v", env, err)
		}
	}
}
