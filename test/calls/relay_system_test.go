//go:build linux && (ci || release)

package calls

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/testkit"
)

const (
	personName = "developers" // in call_as
	// relayedName is a service whose application runs in the test, which thus has both ends of its connections.
	relayedName = "files"
	relayedPort = 9000
)

// relaySystem is a system with security groups, in which developers may call relayedName.
type relaySystem struct {
	*harness.System
	task     *harness.Task // of relayedName
	accepted sync.Map      // the application's connections, by their first line
}

// newRelaySystem also starts further services. All their ports are closed.
func newRelaySystem(t *testing.T, servers int32, others ...harness.ServiceSpec) *relaySystem {
	harness.Need(t, "nft", "socat")
	s := &relaySystem{System: newSystem(t, harness.Config{Servers: servers, SecurityGroups: true, CallAs: personName})}
	relayed := s.Create(t, harness.ServiceSpec{Name: relayedName, Port: relayedPort, Command: harness.Idle})
	for _, spec := range others {
		s.Create(t, spec)
	}
	s.task = relayed.AwaitTasks(t, 1)[0]
	go s.accept(s.task.Listen(t, fmt.Sprint(":", relayedPort)))

	for _, service := range s.Services() {
		service.ClosePort()
		service.AwaitPassing(t, 1)
		s.setIntentions(t, service.Name, "enforce", personName)
	}
	return s
}

func (s *relaySystem) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			label, err := bufio.NewReader(conn).ReadString('\n')
			if err != nil { // a health check
				_ = conn.Close()
				return
			}
			s.accepted.Store(strings.TrimSpace(label), conn)
		}()
	}
}

// awaitAccepted returns the application's end of the connection whose client has sent a label, as its first and only line.
func (s *relaySystem) awaitAccepted(t *testing.T, label string, clientOutput string) (conn net.Conn) {
	t.Helper()
	harness.Await(t, "the application has the connection "+label, func() error {
		found, ok := s.accepted.LoadAndDelete(label)
		if ok {
			conn = found.(net.Conn)
			return nil
		}
		text := readText(t, clientOutput)
		if strings.Contains(text, "[ERROR]") {
			return fmt.Errorf("%w: %s", harness.ErrNever, text)
		}
		return errors.New("the client has printed: " + text)
	})
	t.Cleanup(func() { _ = conn.Close() }) // the test may have closed it
	return conn
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	harness.Must(t, err)
	return string(text)
}

// setIntentions replaces the intentions of a service. mode is "enforce" or "audit".
func (s *relaySystem) setIntentions(t *testing.T, service, mode string, allowed ...string) {
	t.Helper()
	sources := []api.SourceIntention{}
	for _, name := range allowed {
		sources = append(sources, api.SourceIntention{Name: name, Action: api.IntentionActionAllow})
	}
	entry := map[string]any{"Kind": api.ServiceIntentions, "Name": service, "Mode": mode, "Sources": sources}
	_, err := s.API.Raw().Write("/v1/config", entry, nil, nil)
	harness.Must(t, err)
}

func (s *relaySystem) logIn(t *testing.T, role, person string) (token string) {
	t.Helper()
	token, err := s.LogIn(t.Context(), role, person)
	harness.Must(t, err)
	return token
}

// sidecarOf returns the registration of a service's only sidecar.
func (s *relaySystem) sidecarOf(t *testing.T, service string) *api.ServiceEntry {
	t.Helper()
	entries, _, err := s.API.Health().Connect(service, "", true, nil)
	harness.Must(t, err)
	if len(entries) != 1 {
		t.Fatalf("%s has %d healthy sidecars, want 1", service, len(entries))
	}
	return entries[0]
}

// relayRequest is a CONNECT, also one that lictor run would not send.
type relayRequest struct{ token, name, node, id string }

func (s *relaySystem) requestFor(t *testing.T, token, service string) relayRequest {
	t.Helper()
	sidecar := s.sidecarOf(t, service)
	return relayRequest{token: token, name: personName, node: sidecar.Node.Node, id: sidecar.Service.ID}
}

// send returns the status of a server's response, and the text of an error. It closes the connection.
func (s *relaySystem) send(t *testing.T, server *taskrun.Task, r relayRequest) (status int, text string) {
	t.Helper()
	transport, err := s.Plane.Transport()
	harness.Must(t, err)
	config := transport.TLSClientConfig
	config.ServerName = s.Plane.Config.DNSName
	conn, err := (&tls.Dialer{Config: config}).DialContext(t.Context(), "tcp", server.IPv4+":8501")
	harness.Must(t, err)
	defer conn.Close()

	query := url.Values{"node": {r.node}, "id": {r.id}}.Encode()
	_, err = fmt.Fprintf(conn, "CONNECT /v1/connect/relay/%s?%s HTTP/1.1\r\nHost: %s\r\nX-Consul-Token: %s\r\n\r\n",
		r.name, query, config.ServerName, r.token)
	harness.Must(t, err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the body of a 200 is the connection
	harness.Must(t, err)
	if response.StatusCode == http.StatusOK {
		return response.StatusCode, ""
	}
	body, err := io.ReadAll(response.Body)
	harness.Must(t, err)
	return response.StatusCode, strings.TrimSpace(string(body))
}

// relayRun is lictor run -relay without a program and without a tunnel, with an upstream for relayedName.
type relayRun struct {
	system       *relaySystem
	process      *os.Process
	addr, output string
}

func (s *relaySystem) startRun(t *testing.T, server *taskrun.Task, token string) *relayRun {
	t.Helper()
	dir := t.TempDir()
	cert, err := s.VPC.Secret(s.Plane.Config.Secrets.CACert)
	harness.Must(t, err)
	harness.Must(t, os.WriteFile(filepath.Join(dir, "ca.pem"), []byte(cert), 0o600))
	output, err := os.Create(filepath.Join(dir, "output"))
	harness.Must(t, err)
	defer output.Close()

	addr := fmt.Sprint("127.0.0.1:", testkit.FreePort(t))
	cmd := exec.CommandContext(t.Context(), filepath.Join(s.VPC.Programs, "lictor"),
		"run", "-relay", "-service", personName, "-upstream", relayedName+":"+addr)
	cmd.Dir = dir
	cmd.Env = []string{
		"HOME=" + dir, "CONSUL_HTTP_TOKEN=" + token, "CONSUL_HTTP_ADDR=https://" + server.IPv4 + ":8501",
		"CONSUL_CACERT=ca.pem", "CONSUL_TLS_SERVER_NAME=" + s.Plane.Config.DNSName,
	}
	cmd.Stdout, cmd.Stderr = output, output
	harness.Must(t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // it is killed
	}()
	t.Cleanup(func() { <-exited })

	harness.Await(t, "lictor run has opened its port", func() error {
		select {
		case <-exited:
			return fmt.Errorf("%w: %s", harness.ErrNever, readText(t, output.Name()))
		default:
		}
		if text := readText(t, output.Name()); !strings.Contains(text, "Forwarding calls") {
			return errors.New(text)
		}
		return nil
	})
	return &relayRun{system: s, process: cmd.Process, addr: addr, output: output.Name()}
}

// relayedConn has both ends of a connection.
type relayedConn struct{ client, app net.Conn }

// open returns connections that have reached the application.
func (r *relayRun) open(t *testing.T, n int) []relayedConn {
	t.Helper()
	conns := make([]relayedConn, n)
	labels := make([]string, n)
	for i := range conns {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", r.addr)
		harness.Must(t, err)
		t.Cleanup(func() { _ = conn.Close() }) // the test may have closed it
		conns[i].client = conn
		labels[i] = strings.ToLower(rand.Text())
		_, err = fmt.Fprintln(conn, labels[i])
		harness.Must(t, err)
	}
	for i, label := range labels {
		conns[i].app = r.system.awaitAccepted(t, label, r.output)
	}
	return conns
}

// stallTime is how long a write has to block until the test takes all buffers on its way for full.
const stallTime = 2 * time.Second

// fillBuffers writes to a connection whose reader has stopped until nothing more fits.
func fillBuffers(conn net.Conn, stall time.Duration) error {
	data := make([]byte, 64<<10)
	for {
		if err := conn.SetWriteDeadline(time.Now().Add(stall)); err != nil {
			return err
		}
		n, err := conn.Write(data)
		switch {
		case err == nil:
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return err
		case n == 0:
			return nil
		}
	}
}

// endTimeout is far longer than the end of a connection takes on a busy machine. Without a limit, TCP's own timeouts could end it.
const endTimeout = 20 * time.Second

// checkEnds checks that the peer closes the application's end of a connection. The end of the data is not enough: a write has to fail too.
func checkEnds(t *testing.T, what string, conn net.Conn) {
	t.Helper()
	began := time.Now()
	harness.Must(t, conn.SetDeadline(began.Add(endTimeout)))
	_, err := io.Copy(io.Discard, conn)
	for err == nil {
		_, err = conn.Write(make([]byte, 1024))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("SAFETY: %s is still open at the application after %v", what, endTimeout)
		return
	}
	t.Logf("%s has ended after %v: %v", what, time.Since(began).Round(time.Millisecond), err)
}

// countAttempts returns a function that counts the connections that a server's task has tried to open from now on, whether or not a
// security group has dropped them. It leaves out those to AWS, and those of the controller to the API.
func (s *relaySystem) countAttempts(t *testing.T, server *taskrun.Task) func(*testing.T) int {
	nft := func(t *testing.T, command string) (out []byte) {
		t.Helper()
		err := server.InNetwork(func() (err error) {
			out, err = exec.CommandContext(t.Context(), "nft", command).CombinedOutput()
			return err
		})
		if err != nil {
			t.Fatalf("nft %s: %v: %s", command, err, out)
		}
		return out
	}
	nft(t, "add table ip attempts; add chain ip attempts out { type filter hook output priority 0; }; "+
		"add rule ip attempts out tcp flags == syn ip daddr != "+s.VPC.Network.Addr()+" tcp dport != { 8500, 8501 } counter")

	packets := regexp.MustCompile(`packets (\d+)`)
	return func(t *testing.T) int {
		t.Helper()
		n, err := strconv.Atoi(string(packets.FindSubmatch(nft(t, "list table ip attempts"))[1]))
		harness.Must(t, err)
		return n
	}
}

// awaitAudit waits until the servers' audit log has a request for the relay, with its person and status.
func (s *relaySystem) awaitAudit(t *testing.T, person string, status int) {
	t.Helper()
	harness.Await(t, fmt.Sprintf("the audit log has a relay request of %s with the status %d", person, status), func() error {
		var found []string
		for _, log := range s.VPC.Logs() {
			for line := range strings.Lines(log) {
				var event struct {
					Payload struct {
						Auth     struct{ Principal string }
						Request  struct{ Endpoint string }
						Response struct{ Status string }
					}
				}
				if json.Unmarshal([]byte(line), &event) != nil || event.Payload.Request.Endpoint != "/v1/connect/relay/"+personName {
					continue
				}
				if p := event.Payload; strings.HasPrefix(p.Auth.Principal, person+" ") && p.Response.Status == strconv.Itoa(status) {
					return nil
				}
				found = append(found, line)
			}
		}
		return fmt.Errorf("it has %.2000q", found)
	})
}
