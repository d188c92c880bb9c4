package redirect

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/sdk/iptables"
	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// newNamespace returns the path of a network namespace, which is deleted after the test.
func newNamespace(t *testing.T) string {
	t.Helper()
	installed.Program(t, "iptables")
	made, done := make(chan error), make(chan struct{})
	path := ""
	go func() {
		runtime.LockOSThread() // without an unlock: the thread ends with the goroutine
		err := unix.Unshare(unix.CLONE_NEWNET)
		path = fmt.Sprintf("/proc/%d/task/%d/ns/net", os.Getpid(), unix.Gettid())
		made <- err
		<-done
	}()
	t.Cleanup(func() { close(done) })
	if err := <-made; err != nil {
		t.Skipf("needs a network namespace of its own: %v", err)
	}
	return path
}

// rulesIn returns the rules of both IP versions in a namespace.
func rulesIn(t *testing.T, ns string) (list []string) {
	t.Helper()
	if err := inNamespace(ns, func() error {
		for _, command := range []string{"iptables-save", "ip6tables-save"} {
			text, err := run("", command, "-t", "nat")
			if err != nil {
				return err
			}
			for line := range strings.Lines(text) {
				if strings.HasPrefix(line, "-A") {
					list = append(list, command[:strings.Index(command, "-")]+" "+strings.TrimSpace(line))
				}
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return list
}

func TestApply_ReplacesOwnRules(t *testing.T) {
	tier.In(t, "ci:long")
	ns := newNamespace(t)
	if err := inNamespace(ns, func() error {
		_, err := run("", "iptables", "-t", "nat", "-A", "OUTPUT", "-p", "tcp", "--dport", "9", "-j", "RETURN")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	c := iptables.Config{
		NetNS: ns, ProxyUserID: "5995", ProxyInboundPort: 20000, ProxyOutboundPort: 15002, ConsulDNSPort: 8600,
		ExcludeInboundPorts: []string{"22", "8080:8090"}, ExcludeOutboundPorts: []string{"443"}, ExcludeOutboundCIDRs: []string{"10.0.0.0/8", "fd00:a::/32"}, ExcludeUIDs: []string{"7"},
	}
	if err := Apply(c); err != nil {
		t.Fatal(err)
	}
	first := rulesIn(t, ns)
	for _, want := range []string{
		"iptables -A OUTPUT -p tcp -m tcp --dport 9 -j RETURN",
		"iptables -A CONSUL_PROXY_OUTPUT -d 10.0.0.0/8 -j RETURN", "ip6tables -A CONSUL_PROXY_OUTPUT -d fd00:a::/32 -j RETURN",
		"iptables -A CONSUL_PROXY_INBOUND -p tcp -m tcp --dport 8080:8090 -j RETURN", "ip6tables -A CONSUL_PROXY_INBOUND -p tcp -m tcp --dport 8080:8090 -j RETURN",
		"iptables -A CONSUL_PROXY_REDIRECT -p tcp -j REDIRECT --to-ports 15002", "ip6tables -A CONSUL_PROXY_REDIRECT -p tcp -j REDIRECT --to-ports 15002",
		"ip6tables -A PREROUTING -p tcp -j CONSUL_PROXY_INBOUND",
	} {
		if !slices.Contains(first, want) {
			t.Errorf("there is no %s in\n%s", want, strings.Join(first, "\n"))
		}
	}
	if err := Apply(c); err != nil {
		t.Fatal(err)
	}
	if again := rulesIn(t, ns); !slices.Equal(again, first) {
		t.Errorf("applied twice:\n%s\nwant\n%s", strings.Join(again, "\n"), strings.Join(first, "\n"))
	}
	c.ExcludeUIDs, c.ConsulDNSPort = nil, 0
	if err := Apply(c); err != nil {
		t.Fatal(err)
	}
	if now := strings.Join(rulesIn(t, ns), "\n"); strings.Contains(now, "--uid-owner 7") || strings.Contains(now, "8600") {
		t.Errorf("rules are left that nobody wants any more:\n%s", now)
	}
	if err := inNamespace(ns, func() error { // the rule that docs/mesh/proxies.md recommends
		for _, command := range []string{"iptables", "ip6tables"} {
			if _, err := run("", "sh", "-c", command+"-save -t nat | grep -v CONSUL_ | "+command+"-restore"); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if left := rulesIn(t, ns); !slices.Equal(left, []string{"iptables -A OUTPUT -p tcp -m tcp --dport 9 -j RETURN"}) {
		t.Errorf("taken away, there are %q", left)
	}
}

func TestApply_IPv6Bypass(t *testing.T) {
	tier.In(t, "ci:long")
	ns := newNamespace(t)
	tools := t.TempDir()
	for _, name := range []string{"iptables-save", "iptables-restore"} {
		real, err := exec.LookPath(name)
		if err == nil {
			err = os.Symlink(real, tools+"/"+name)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	ip := installed.Program(t, "ip")
	t.Setenv("PATH", tools) // without ip6tables
	c := iptables.Config{NetNS: ns, ProxyUserID: "5995", ProxyInboundPort: 20000}
	if err := Apply(c); err != nil {
		t.Errorf("without an address that leads anywhere: %v", err)
	}
	if err := inNamespace(ns, func() error {
		_, err := run("", ip, "addr", "add", "fd00:a::1/64", "dev", "lo")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if err := Apply(c); err == nil || !strings.Contains(err.Error(), "IPv6 traffic would bypass the proxy") ||
		!strings.Contains(err.Error(), "ip6tables") {
		t.Errorf("with one: %v", err)
	}
}
