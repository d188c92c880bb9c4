package e2e

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"

	local "github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// through returns f behind a proxy that passes each response to intercept. An error cuts the connection.
func through(t *testing.T, f *serverFiles, intercept func(*http.Response) error) *serverFiles {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: f.http})
	proxy.ModifyResponse, proxy.ErrorLog = intercept, log.New(io.Discard, "", 0)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	behind := *f
	behind.http = server.Listener.Addr().String()
	return &behind
}

func fillMany(t testing.TB, f *serverFiles, keys, tokens int) {
	for n := 0; n < keys; n += 50 {
		var operations []string
		for i := range 50 {
			operations = append(operations, fmt.Sprintf(`{"KV":{"Verb":"set","Key":"app/%d","Value":%q}}`, n+i, strings.Repeat("AAAA", 64)))
		}
		f.must(t, "PUT", "txn", "[%s]", strings.Join(operations, ","))
	}
	policy := f.must(t, "PUT", "acl/policy", `{"Name":"many"}`)
	var workers sync.WaitGroup
	for worker := range 10 {
		workers.Go(func() {
			for n := worker; n < tokens; n += 10 {
				f.must(t, "PUT", "acl/token", `{"Description":"one of many","Policies":[{"ID":%q}]}`, policy)
			}
		})
	}
	workers.Wait()
}

func TestImport_Faults(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	c, err := local.New(local.Config{Dir: t.TempDir(), Binary: filepath.Join(binaries(), "consul"), Servers: 3, Clients: 1, RaftMultiplier: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	from := &serverFiles{http: strings.TrimPrefix(c.Clients[0].HTTP, "http://"), management: local.Management}
	fillMany(t, from, 1000, 100)
	from.must(t, "POST", "connect/intentions", `{"SourceName":"a","DestinationName":"b","Action":"deny"}`)

	for _, fault := range []struct {
		name   string
		inject func(*testing.T, *move)
	}{
		{"importer killed", func(t *testing.T, m *move) {
			var process atomic.Pointer[os.Process]
			to := m.to
			m.to = through(t, to, func(r *http.Response) error {
				if r.Request.URL.Path == "/v1/txn" {
					_ = process.Load().Kill()
				}
				return nil
			})
			cmd := m.command("consul", "-yes")
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			if process.Store(cmd.Process); cmd.Wait() == nil {
				t.Fatal("the importer was not killed")
			}
			m.to = to
			m.run(t, "consul -yes", 0)
		}},
		{"network cut", func(t *testing.T, m *move) {
			var lists, writes atomic.Int64
			m.from = through(t, m.from, func(r *http.Response) error {
				if r.Request.URL.Path == "/v1/kv/" && lists.Add(1) <= 3 {
					r.Body = struct {
						io.Reader
						io.Closer
					}{io.MultiReader(io.LimitReader(r.Body, 2000), iotest.ErrReader(io.ErrUnexpectedEOF)), r.Body}
				}
				return nil
			})
			m.to = through(t, m.to, func(r *http.Response) error {
				if r.Request.Method != http.MethodGet && writes.Add(1)%3 == 1 {
					return errors.New("the response is lost")
				}
				return nil
			})
			m.run(t, "consul -yes", 0)
		}},
		{"old leader killed", func(t *testing.T, m *move) {
			leader, killed := from.read(t, "status/leader"), atomic.Bool{}
			m.from = through(t, m.from, func(r *http.Response) error {
				for _, server := range c.Servers {
					if r.Request.URL.Path == "/v1/acl/policies" && strings.Contains(leader, server.Advertised()) && !killed.Swap(true) {
						server.Kill()
					}
				}
				return nil
			})
			if m.run(t, "consul -yes", 0); !killed.Load() {
				t.Errorf("leader %s was not killed", leader)
			}
		}},
	} {
		t.Run(fault.name, func(t *testing.T) {
			to := aServer(t, newManagement)
			m := newMove(t, from, to)
			fault.inject(t, m)
			newMove(t, from, to).run(t, "consul -plan", 0, "Nothing to change.") // without the state file
			keys, tokens := strings.Count(to.read(t, "kv/?keys"), "app/"), strings.Count(to.read(t, "acl/tokens"), "one of many")
			if keys != 1000 || tokens != 100 {
				t.Errorf("SAFETY: %d keys and %d tokens, want 1000 and 100", keys, tokens)
			}
		})
	}
}

// BenchmarkImport imports 50,000 keys of 192 bytes and 10,000 tokens. Run it with -benchtime 1x.
func BenchmarkImport(b *testing.B) {
	from := aServer(b, oldManagement)
	fillMany(b, from, 50_000, 10_000)
	for b.Loop() {
		b.StopTimer()
		m := newMove(b, from, aServer(b, newManagement))
		b.StartTimer()
		cmd := m.command("consul", "-yes")
		if out, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%v: %s", err, out)
		}
		b.ReportMetric(float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)/1024, "peak-MiB")
		b.ReportMetric((cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), "cpu-s")
	}
}
