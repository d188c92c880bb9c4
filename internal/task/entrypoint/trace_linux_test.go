package entrypoint

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// Orphans become children of the main thread. The tracer must not get that thread by chance.
func init() { runtime.LockOSThread() }

func traced(args ...string) []string {
	return append([]string{os.Args[0], "app-entrypoint", "-log-level=ERROR", "-loopback-ports=80"}, args...)
}

// inContainer runs a command as process 1, in a network with the address 10.0.0.5. It returns the output and the exit code.
func inContainer(t *testing.T, ipv6 bool, args ...string) string {
	t.Helper()
	if exec.Command("unshare", "--net", "--pid", "--fork", "--mount-proc", "ip", "link").Run() != nil {
		t.Skip("needs root, unshare and ip")
	}
	script := "ip link set lo up; ip address add 10.0.0.5/32 dev lo; mount -t proc proc /proc; "
	if !ipv6 {
		script += "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6; "
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script + `exec "$@"`, "-"}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS}
	out, err := cmd.Output()
	if cmd.ProcessState == nil || ctx.Err() != nil {
		t.Fatalf("%q: %v: %s", args, err, out)
	}
	return fmt.Sprintf("%sexit %d", out, cmd.ProcessState.ExitCode())
}

// The application is a grandchild with several threads. It succeeds exactly if it does without the wrapper.
func TestTrace_Addresses(t *testing.T) {
	tier.In(t, "unit", "ci:long")
	for _, tc := range []struct {
		listen string
		ipv6   bool
		want   string // empty for the same as without the wrapper
	}{
		{"tcp/:80", true, "127.0.0.1:80"},
		{"tcp/:80", false, "127.0.0.1:80"},
		{"tcp4/:80 tcp6/:80", true, "127.0.0.1:80 [::1]:80"},
		{"tcp4/:80 tcp6/:80", false, "127.0.0.1:80 [::]:80"},
		{"tcp4/:80 tcp/:80", true, "127.0.0.1:80"},
		{"tcp/10.0.0.5:80", true, "127.0.0.1:80"},
		{"tcp/10.0.0.5:80 tcp/127.0.0.1:80", true, "127.0.0.1:80 127.0.0.2:80"},
		{"tcp/127.0.0.1:80 close tcp/10.0.0.5:80", true, "127.0.0.1:80 127.0.0.1:80"},
		{"tcp/127.0.0.1:80 tcp/10.0.0.5:80", true, ""},
		{"tcp/10.0.0.6:80", true, ""},
		{"udp4/:80 tcp4/:81", true, ""},
	} {
		t.Run(tc.listen, func(t *testing.T) {
			t.Parallel()
			app := []string{"sh", "-c", `"$0" listen $1; exit $?`, os.Args[0], tc.listen}
			want := inContainer(t, tc.ipv6, app...)
			if tc.want != "" {
				want = tc.want + want[strings.LastIndex(want, " exit"):]
			}
			if got := inContainer(t, tc.ipv6, traced(app...)...); got != want {
				t.Errorf("with IPv6 = %t: %q, want %q", tc.ipv6, got, want)
			}
		})
	}
}

// Without the wrapper, a shell is process 1, and signals for the container go to the application.
func TestTrace_SameAsWithout(t *testing.T) {
	tier.In(t, "ci:long")
	const signal = `sleep 60 & worker=$!; until grep -q sleep /proc/$worker/comm; do :; done
		trap 'kill -VTALRM $worker; wait $worker; echo worker $?; exit 3' %[1]s; kill -%[1]s ${CONTAINER:-$$}; wait`
	for name, script := range map[string]string{
		"killed":  "kill -KILL $$",
		"crashed": "ulimit -c 0; kill -SEGV $$",
		"SIGTERM": fmt.Sprintf(signal, "TERM"),
		"SIGQUIT": fmt.Sprintf(signal, "QUIT"),
		"orphan": os.Args[0] + ` listen tcp/:80 await-detach >/dev/null
			pid=$(sleep 60 >&- & echo $!); kill $pid; timeout 10 tail -s 0.01 --pid=$pid -f /dev/null`,
	} {
		t.Run(name, func(t *testing.T) {
			want := inContainer(t, true, "sh", "-c", `sh -c "$0"; exit $?`, script)
			if got := inContainer(t, true, traced("env", "CONTAINER=1", "sh", "-c", script)...); got != want {
				t.Errorf("%q, and without the wrapper %q", got, want)
			}
		})
	}
}

// nginx starts as a daemon, serves, reloads and stops.
func TestTrace_Nginx(t *testing.T) {
	tier.In(t, "ci:long")
	installed.Program(t, "nginx")
	installed.Program(t, "curl")
	dir := t.TempDir()
	const config = `pid pid; events {} http { access_log off; server { listen 80; listen [::]:80; return 200 "first "; } }`
	app := []string{"sh", "-ec", `cd $0; get() { curl --silent --noproxy '*' 127.0.0.1; }; nginx -e stderr -p $0 -c conf; get
		until [ -s pid ]; do :; done; pid=$(cat pid); sed -i s/first/second/ conf; kill -HUP $pid; until get | grep second; do :; done
		kill -QUIT $pid; timeout 10 tail -s 0.01 --pid=$pid -f /dev/null`, dir}
	for _, ipv6 := range []bool{true, false} {
		for _, args := range [][]string{app, traced(app...)} {
			os.WriteFile(filepath.Join(dir, "conf"), []byte(config), 0o600)
			if got, want := inContainer(t, ipv6, args...), "first second \nexit 0"; got != want {
				t.Errorf("%s with IPv6 = %t: %q, want %q", args[1], ipv6, got, want)
			}
		}
	}
}
