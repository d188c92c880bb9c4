package names

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/task/hostsfile"
	"github.com/lictor/lictor/test/support/testkit"
)

// greeter listens at an address, and sends text and the client's address to each client.
func greeter(t *testing.T, network, addr, text string) net.Listener {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8")
	}
	l, err := net.Listen(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.WriteString(conn, text+" "+conn.RemoteAddr().String())
			_ = conn.Close()
		}
	}()
	return l
}

func greeting(addr netip.AddrPort) string {
	conn, err := net.Dial("tcp", addr.String())
	if err != nil {
		return ""
	}
	defer conn.Close()
	text, _ := io.ReadAll(conn)
	return string(text)
}

// testNameServer returns a server without DNS, and the path of its hosts file.
func testNameServer(t *testing.T, hosts string, ports ...int) (*Server, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(path, []byte(hosts), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := hostsfile.Prepare(path, "task"); err != nil {
		t.Fatal(err)
	}
	file, err := hostsfile.Open(path, "task")
	if err != nil {
		t.Fatal(err)
	}
	s := New(Config{Hosts: file, Ports: ports, Log: slog.New(slog.DiscardHandler)})
	s.lookup = func(context.Context, string) ([]netip.Addr, error) { return nil, os.ErrNotExist }
	t.Cleanup(func() {
		s.listeners.Close()
		_ = file.Close()
	})
	return s, path
}

func TestNames_OwnPort(t *testing.T) {
	reserved := greeter(t, "tcp", "127.0.0.1:0", "")
	port := reserved.Addr().(*net.TCPAddr).Port
	s, path := testNameServer(t, "", port)
	s.config.ApplicationPorts = []int{port}
	s.update(t.Context(), []proxycfg.Name{{Name: "other", Port: port, Socket: "@other"}, {Name: "redis", Port: port, Own: true}})
	_ = reserved.Close()
	greeter(t, "tcp", fmt.Sprint(":", port), "own") // the application starts after its names
	hosts, _ := os.ReadFile(path)
	got := greeting(nameKey{port: port}.at(hostsfile.FirstAddress.Next()))
	if !strings.HasPrefix(got, "own ") || !strings.Contains(string(hosts), "\n127.77.0.2 redis\n") {
		t.Errorf("the own name leads to %q, want the application:\n%s", got, hosts)
	}
	if strings.Contains(string(hosts), "other") || !strings.Contains(s.problems["other"], "collides") {
		t.Errorf("another name at the port has the problem %q, want a collision:\n%s", s.problems["other"], hosts)
	}
	if s.update(t.Context(), nil); s.hosts.Published("redis") {
		t.Error("the own name is still published after its removal")
	}
}

// With services.yaml, a task has only the ports of what it calls, and the table has the names of all services.
func TestNames_WarnsOnlyOfAllowedCalls(t *testing.T) {
	s, _ := testNameServer(t, "", testkit.FreePort(t))
	s.update(t.Context(), []proxycfg.Name{{Name: "db", Port: 1}, {Name: "mail", Port: 1, Denied: configentry.Service{Name: "mail"}}})
	if len(s.problems) != 1 || !strings.Contains(s.problems["db"], "name_ports") {
		t.Errorf("the task warns of %v, want only the port of db", s.problems)
	}
}

// A name that the task cannot serve at all its ports is published only if nothing else resolves it.
func TestNames_Partial(t *testing.T) {
	port := testkit.FreePort(t)
	served, missing := proxycfg.Name{Name: "nats", Port: port}, proxycfg.Name{Name: "nats", Port: 1}
	own := proxycfg.Name{Name: "nats", Port: 2, Own: true}
	earlier := func(n proxycfg.Name) proxycfg.Name {
		n.Earlier = true
		return n
	}
	for _, tc := range []struct {
		what, hosts string
		table       []proxycfg.Name
		dns         string // the result of each lookup: a record, none, or an error
		published   string // after each lookup
	}{
		{"own", "", []proxycfg.Name{own}, "rener", "--++-"},
		{"own, of Service Connect", "127.255.0.1 nats\n", []proxycfg.Name{own}, "n", "-"},
		{"own, before Cloud Map has a record", "", []proxycfg.Name{earlier(own)}, "nr", "--"},
		{"own and served", "", []proxycfg.Name{served, own}, "rnr", "-+-"},
		{"a missing port", "", []proxycfg.Name{served, missing}, "rnr", "-++"},
		{"a missing port, and DNS fails", "", []proxycfg.Name{served, earlier(missing)}, "en", "-+"},
		{"only a missing port", "", []proxycfg.Name{missing}, "n", "-"},
	} {
		t.Run(tc.what, func(t *testing.T) {
			s, _ := testNameServer(t, tc.hosts, port)
			for i, result := range tc.dns {
				s.lookup = func(context.Context, string) ([]netip.Addr, error) {
					records := map[rune][]netip.Addr{'r': {netip.MustParseAddr("127.0.0.8")}}
					return records[result], map[rune]error{'e': os.ErrDeadlineExceeded}[result]
				}
				if i == 0 {
					s.update(t.Context(), tc.table)
				} else {
					s.recheckOnce(t.Context())
				}
				if got, want := s.hosts.Published("nats"), tc.published[i] == '+'; got != want {
					t.Errorf("after the lookups %s, Published() = %t, want %t", tc.dns[:i+1], got, want)
				}
			}
		})
	}
}

func TestNames_NameOfServers(t *testing.T) {
	s, _ := testNameServer(t, "", 80)
	s.config.ServersName = "Lictor.internal."
	s.update(t.Context(), []proxycfg.Name{{Name: "lictor.internal", Port: 80, Own: true}, {Name: "web", Port: 80, Own: true}})
	if got := s.hosts.Names(); len(got) != 1 || got[0] != "web" {
		t.Errorf("published names = %q, want only web", got)
	}
}

func TestFallback_AddressInDNS(t *testing.T) {
	earlier := greeter(t, "tcp", "127.0.0.1:0", "earlier").Addr().(*net.TCPAddr).AddrPort()
	s, _ := testNameServer(t, "", int(earlier.Port()))
	s.lookup = func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("127.0.0.8"), earlier.Addr()}, nil // the first task has stopped
	}
	enforced := proxycfg.Name{Name: "api", Port: int(earlier.Port()), Service: "api"}
	audited := enforced
	audited.Fallback = filepath.Join(t.TempDir(), "s")
	for i, step := range []struct {
		table   []proxycfg.Name
		relayed bool
	}{{[]proxycfg.Name{audited}, true}, {nil, true}, {[]proxycfg.Name{enforced}, false}, {nil, false}, {[]proxycfg.Name{audited}, true}} {
		s.update(t.Context(), step.table)
		conn, err := net.Dial("unix", audited.Fallback)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(conn); strings.HasPrefix(string(got), "earlier") != step.relayed {
			t.Errorf("step %d: the fallback responds with %q, want relayed = %t", i, got, step.relayed)
		}
		_ = conn.Close()
	}
}

// A client that has cached the address of a name, as nginx does, follows each change of the table.
func TestNames_CachedAddress(t *testing.T) {
	dir := t.TempDir()
	earlier := greeter(t, "tcp", "127.0.0.1:0", "earlier").Addr().(*net.TCPAddr).AddrPort()
	port := int(earlier.Port())
	s, path := testNameServer(t, "127.0.0.1 api\n", port)
	to := func(service string) proxycfg.Name {
		return proxycfg.Name{Name: "api", Port: port, Socket: greeter(t, "unix", filepath.Join(dir, service), service).Addr().String()}
	}
	first, second := to("first"), to("second")
	cached := netip.AddrPortFrom(hostsfile.FirstAddress.Next(), earlier.Port())
	for _, tc := range []struct {
		what      string
		table     []proxycfg.Name
		published bool
		want      string
	}{
		{"published", []proxycfg.Name{first}, true, "first"},
		{"another service", []proxycfg.Name{second}, true, "second"},
		{"denied", []proxycfg.Name{{Name: "api", Port: port}}, true, ""},
		{"replaced by another name", []proxycfg.Name{{Name: "web", Port: port, Socket: first.Socket}}, false, "earlier"},
		{"also at a port that the task lacks", []proxycfg.Name{first, {Name: "api", Port: 1}}, false, "earlier"},
		{"published again", []proxycfg.Name{first}, true, "first"},
		{"it gains a port that the task lacks", []proxycfg.Name{first, {Name: "api", Port: 1}}, true, "first"},
	} {
		s.update(t.Context(), tc.table)
		hosts, _ := os.ReadFile(path)
		got, _, _ := strings.Cut(greeting(cached), " ")
		if got != tc.want || strings.Contains(string(hosts), "\n127.77.0.2 api\n") != tc.published {
			t.Errorf("%s: the call reaches %q, want %q and published = %t:\n%s", tc.what, got, tc.want, tc.published, hosts)
		}
	}
}
