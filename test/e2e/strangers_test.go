package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// loadClientsNice is the priority of the overloading clients, which would normally run on different machines.
const loadClientsNice = 10

// loadConfig configures the overloading clients: invalid logins over several connections from each of three addresses, and
// connections that stop in the middle of a request.
type loadConfig struct {
	Server       string // host and port
	Good, Forged string // bearer tokens that are modified in several ways
	Logins       int
	Connections  int
	Holds        []openRequests
}

// openRequests configures connections that send the beginning of a request. The server has to close the connections. A
// response has to be HTTP and begin with Want.
type openRequests struct {
	Name, Begins, From, Want string
	Connections              int
}

// loadReport summarizes the responses.
type loadReport struct {
	Statuses   map[int]int
	RetryAfter int // number of responses with a Retry-After header
	Failed     []string
	Took       time.Duration
}

// loadClientsCommand runs in a separate process: after reading a loadConfig, the process reports readiness, waits for
// the start, and prints a report.
func loadClientsCommand() {
	in := bufio.NewReader(os.Stdin)
	var s loadConfig
	line, err := in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &s)
	}
	var bodies [][]byte
	if err == nil {
		bodies, err = s.bodies()
	}
	if err == nil {
		fmt.Println("ready")
		_, err = in.ReadBytes('\n')
	}
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(s.send(bodies))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// bodies returns logins that are denied for different reasons, some by the server and others by AWS.
func (s *loadConfig) bodies() ([][]byte, error) {
	bad, err := badTokens(s.Good, s.Forged, s.Logins)
	bodies := make([][]byte, len(bad))
	for i, token := range bad {
		if bodies[i], err = json.Marshal(map[string]string{"AuthMethod": "ecs", "BearerToken": token}); err != nil {
			return nil, err
		}
	}
	return bodies, err
}

func (s *loadConfig) send(bodies [][]byte) loadReport {
	report := loadReport{Statuses: map[int]int{}}
	var mu sync.Mutex
	jobs := make(chan []byte)
	var senders sync.WaitGroup
	begun := time.Now()
	for _, h := range s.Holds {
		for range h.Connections {
			senders.Go(func() {
				if err := h.do(s.Server); err != nil {
					mu.Lock()
					report.Failed = append(report.Failed, h.Name+": "+err.Error())
					mu.Unlock()
				}
			})
		}
	}
	for source := range 3 {
		for range s.Connections {
			// A shared client opens spare connections, which the server's header timeout may close during their first use.
			client := clientFrom(fmt.Sprintf("127.0.0.%d", 2+source))
			senders.Go(func() {
				for body := range jobs {
					resp, err := client.Post("http://"+s.Server+"/v1/acl/login", "application/json", bytes.NewReader(body))
					if err == nil {
						_, err = io.Copy(io.Discard, resp.Body)
						_ = resp.Body.Close()
					}
					mu.Lock()
					if err != nil {
						report.Failed = append(report.Failed, err.Error())
					} else {
						report.Statuses[resp.StatusCode]++
						if resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") != "" {
							report.RetryAfter++
						}
					}
					mu.Unlock()
				}
			})
		}
	}
	for _, body := range bodies {
		jobs <- body
	}
	close(jobs)
	senders.Wait()
	report.Took = time.Since(begun)
	return report
}

// do opens a connection, and waits until the server closes the connection.
func (h *openRequests) do(server string) error {
	conn, err := openFrom(server, h.From, h.Begins)
	if conn == nil {
		return err
	}
	said, err := awaitClosed(conn)
	if err != nil {
		return fmt.Errorf("the connection stays open: %w", err)
	}
	if said != "" && !strings.HasPrefix(said, "HTTP/1.1 "+h.Want) {
		return fmt.Errorf("answered %.100q", said)
	}
	return nil
}

// openFrom connects from an address and writes the beginning of a request. If the server has closed the connection,
// both a connection and an error are returned.
func openFrom(server, from, begins string) (net.Conn, error) {
	conn, err := dialerFrom(from).Dial("tcp", server)
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(conn, begins)
	return conn, err
}

// awaitClosed waits for a response or the end of the connection, and returns the response.
func awaitClosed(conn net.Conn) (string, error) {
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(processTimeout))
	said, err := io.ReadAll(io.LimitReader(conn, 4096))
	if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
		return "", err
	}
	return string(said), nil // a reset also ends the connection
}

// badTokens returns bearer tokens that are invalid for different reasons.
func badTokens(good, forged string, n int) ([]string, error) {
	bad, random := make([]string, n), rand.New(rand.NewPCG(1, 0))
	for i := range bad {
		switch i % 8 {
		case 0:
			bad[i] = strings.Repeat("[", 60<<10)
		case 1:
			bad[i] = good[:random.IntN(len(good))]
		case 2:
			bad[i] = strings.Repeat("x", 64<<10)
		case 3:
			claimed, err := claim(forged, fmt.Sprint("role-", random.IntN(1<<30)))
			if err != nil {
				return nil, err
			}
			bad[i] = claimed
		default:
			bad[i] = forged
		}
	}
	return bad, nil
}

// claim replaces the role in a bearer token.
func claim(token, role string) (string, error) {
	var outer map[string]string
	if err := json.Unmarshal([]byte(token), &outer); err != nil {
		return "", err
	}
	outer["iam_request_headers"] = encode(strings.ReplaceAll(decode(outer["iam_request_headers"]), "RoleName=web", "RoleName="+role))
	text, err := json.Marshal(outer)
	return string(text), err
}

// loadClients is a process that is ready to send its requests.
type loadClients struct {
	t   *testing.T
	in  io.WriteCloser
	out *bufio.Reader
	cmd *exec.Cmd
}

// startClients starts the process, which waits for send.
func (b *loadedServer) startClients(order loadConfig) *loadClients {
	b.t.Helper()
	order.Server, order.Good = b.files.http, b.bearer()
	var err error
	if order.Forged, err = modifyToken("forged", logging.Secret(order.Good)); err != nil {
		b.t.Fatal(err)
	}
	s := &loadClients{t: b.t, cmd: exec.CommandContext(b.t.Context(), "strangers")}
	s.cmd.Stderr = os.Stderr
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if s.in, err = s.cmd.StdinPipe(); err != nil {
		b.t.Fatal(err)
	}
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	s.out = bufio.NewReader(out)
	if err := s.cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	if err := json.NewEncoder(s.in).Encode(order); err != nil {
		b.t.Fatal(err)
	}
	if line, err := s.out.ReadString('\n'); err != nil || line != "ready\n" {
		b.t.Fatalf("strangers say %q, %v", line, err)
	}
	if err := syscall.Setpriority(syscall.PRIO_PGRP, s.cmd.Process.Pid, loadClientsNice); err != nil {
		b.t.Fatal(err)
	}
	return s
}

// send starts the requests. The channel receives the report at the end.
func (s *loadClients) send() <-chan loadReport {
	s.t.Helper()
	if _, err := s.in.Write([]byte("go\n")); err != nil {
		s.t.Fatal(err)
	}
	over := make(chan loadReport, 1)
	go func() {
		defer close(over)
		var report loadReport
		err := json.NewDecoder(s.out).Decode(&report)
		if werr := s.cmd.Wait(); err != nil || werr != nil {
			s.t.Errorf("strangers: %v, %v", err, werr)
		}
		over <- report
	}()
	return over
}

// loginUnderLoad sends valid logins under load, at least one with each token.
func (b *loadedServer) loginUnderLoad(strangers *loadClients, honest *http.Client, bearers []string) ([]time.Duration, loadReport) {
	b.t.Helper()
	over := strangers.send()
	var took []time.Duration
	for {
		took = append(took, b.loginAll(honest, bearers)...)
		select {
		case report := <-over:
			slices.Sort(took)
			b.t.Logf("%v of attacks: answers %v, %d of them with Retry-After; %d honest logins meanwhile",
				report.Took.Round(time.Millisecond), report.Statuses, report.RetryAfter, len(took))
			if len(report.Failed) > 0 {
				b.t.Errorf("%d attacks failed, one of them with %s", len(report.Failed), report.Failed[0])
			}
			return took, report
		default:
		}
	}
}

// clientFrom returns a client that connects from an address of this machine.
func clientFrom(address string) *http.Client {
	return &http.Client{Timeout: 2 * processTimeout, Transport: &http.Transport{DialContext: dialerFrom(address).DialContext, MaxIdleConnsPerHost: 512}}
}

func dialerFrom(address string) *net.Dialer {
	return &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}, Timeout: processTimeout}
}
