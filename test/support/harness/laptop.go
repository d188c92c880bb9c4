//go:build linux

package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/dev/awslocal/tunnel"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/workload"
)

// Laptop is the machine of a person outside the VPC. It reaches the API of AWS, but has no route to a task and no private DNS.
// Scripts can run concurrently: each has its own loopback interface.
type Laptop struct {
	Dir     string        // the working directory of scripts
	AWS     http.Handler  // the API of AWS, by default that of the system
	Timeout time.Duration // of a script

	t          testing.TB // of the system
	system     *System
	role, home string
}

// Result is the outcome of a script.
type Result struct {
	Exit           int // -1 if it could not run, or was killed
	Stdout, Stderr string
}

func (r Result) String() string { return fmt.Sprintf("exit code %d\n%s%s", r.Exit, r.Stdout, r.Stderr) }

func (s *System) startLaptops(t testing.TB) {
	t.Helper()
	var err error
	s.Sessions, err = tunnel.Start(s.AWS, s.VPC.Runner)
	Must(t, err)
	t.Cleanup(func() { Must(t, s.Sessions.Close()) })

	s.createPeople(t)
	s.laptops = map[string]*Laptop{}
	for role := range iamRoles {
		l := &Laptop{Dir: t.TempDir(), AWS: s.AWS, Timeout: awaitTimeout, t: t, system: s, role: role, home: t.TempDir()}
		Must(t, os.WriteFile(filepath.Join(l.home, "nsswitch.conf"), []byte("hosts: files\n"), 0o600))
		s.laptops[role] = l
	}
}

// Laptop returns the laptop of the "viewer", "operator", "admin" or "developer", whose name is ROLE@example.com. It panics for
// another role.
func (s *System) Laptop(role string) *Laptop {
	l := s.laptops[role]
	if l == nil {
		panic("the system has no person with the role " + role)
	}
	return l
}

// Run runs a script with bash -e inside lictor connect, which needs socat. The system's programs come first in the PATH.
func (l *Laptop) Run(script string) Result {
	return l.run(l.t.Context(), "lictor", "connect", "-cluster", controlplane.Cluster, "bash", "-ec", script)
}

// RunLocal is Run without the tunnel.
func (l *Laptop) RunLocal(script string) Result { return l.run(l.t.Context(), "bash", "-ec", script) }

// Start is RunLocal in the background. The script has to run until the test ends, which kills it. Its standard output and error are
// in the returned file.
func (l *Laptop) Start(t testing.TB, script string) (output string) {
	t.Helper()
	output = filepath.Join(t.TempDir(), "output")
	Must(t, os.WriteFile(output, nil, 0o600))

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		result := l.run(t.Context(), "bash", "-ec", "exec >>"+shellquote.Command(output)+" 2>&1\n"+script)
		if t.Context().Err() == nil {
			text, _ := os.ReadFile(output) // it only explains the failure
			t.Errorf("%s has ended with %v%s", script, result, text)
		}
	})
	return output
}

// FollowCalls adds the records in an output of Laptop.Start to System.Calls, as those of a caller.
func (s *System) FollowCalls(caller, output string) { s.follow(&callLog{caller: caller, file: output}) }

// CallCommand returns the shell command of a client that makes calls until it is killed, and prints its records.
func (s *System) CallCommand(t testing.TB, loads ...workload.Load) string {
	t.Helper()
	return shellquote.Command(programs.Path(appPackage), "call", s.encodeLoads(t, loads))
}

func (l *Laptop) run(ctx context.Context, args ...string) Result {
	ctx, cancel := context.WithTimeout(ctx, l.Timeout)
	defer cancel()
	env, err := l.environment(ctx)
	if err != nil {
		return Result{Exit: -1, Stderr: err.Error()}
	}

	// Without DNS a private name is unknown, as it is to a public resolver.
	const withoutDNS = `mount --bind "$HOME/nsswitch.conf" /etc/nsswitch.conf; exec "$@"`
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", withoutDNS, "-"}, args...)...)
	cmd.Dir = l.Dir
	cmd.Env = env
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }

	err = taskrun.InEmptyNetwork(func() error { return l.runWithAWS(cmd) })
	if cmd.ProcessState.ExitCode() < 0 {
		fmt.Fprintln(&stderr, errors.Join(err, ctx.Err()))
	}
	return Result{Exit: cmd.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
}

// runWithAWS serves the local AWS in the network of the calling thread while a command runs.
func (l *Laptop) runWithAWS(cmd *exec.Cmd) error {
	listener, err := net.Listen("tcp", strings.TrimPrefix(l.system.AWS.URL(), "http://"))
	if err != nil {
		return err
	}
	server := &http.Server{Handler: l.AWS, ReadHeaderTimeout: time.Minute}
	defer server.Close()
	go func() { _ = server.Serve(listener) }() // until Close
	return cmd.Run()
}

func (l *Laptop) environment(ctx context.Context) ([]string, error) {
	s := l.system
	keys, err := s.assumeRole(ctx, l.role, l.role+"@example.com")
	if err != nil {
		return nil, err
	}
	return []string{
		"HOME=" + l.home, "PATH=" + s.VPC.Programs + ":" + s.Sessions.PluginDir() + ":" + os.Getenv("PATH"),
		"AWS_ACCESS_KEY_ID=" + keys.AccessKeyID, "AWS_SECRET_ACCESS_KEY=" + keys.SecretAccessKey, "AWS_SESSION_TOKEN=" + keys.SessionToken,
		"AWS_REGION=" + controlplane.Region, "AWS_DEFAULT_REGION=" + controlplane.Region,
		"AWS_ENDPOINT_URL=" + s.AWS.URL(), "AWS_EC2_METADATA_DISABLED=true",
	}, nil
}
