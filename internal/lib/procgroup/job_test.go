//go:build !windows && !plan9

package procgroup

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// start runs a script until the script has written a line. end cancels the context and waits for Run. The output is a
// file, as for a command in a terminal, so Run does not wait until child processes close it.
func start(t *testing.T, patience time.Duration, script string, args ...string) (end func()) {
	t.Helper()
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { out.Close(); in.Close() })
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", script}, args...)...)
	cmd.Stdout = in
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, cmd, patience) }()
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil || line != "up\n" {
		t.Fatalf("%q %v", line, err)
	}
	return func() {
		cancel()
		if err := <-ended; err == nil {
			t.Error("a command that was ended did not fail")
		}
	}
}

func TestRun_TerminatesChildProcesses(t *testing.T) {
	file := filepath.Join(t.TempDir(), "said")
	end := start(t, time.Minute, `(trap 'sleep 0.1; echo ended > "$0"; exit' TERM; echo up; while :; do sleep 0.01; done); exit 3`, file)
	end()
	if text, err := os.ReadFile(file); err != nil || string(text) != "ended\n" {
		t.Errorf("the subshell had no time to end: %q %v", text, err)
	}
}

func TestRun_KillsAfterTheTimeout(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "held")
	if out, err := exec.Command("mkfifo", fifo).CombinedOutput(); err != nil {
		t.Fatalf("%s %v", out, err)
	}
	end := start(t, 50*time.Millisecond, `(trap '' TERM; exec 3<>"$0"; echo up; while :; do sleep 0.01; done); exit 3`, fifo)
	held, err := os.OpenFile(fifo, os.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	end()
	if n, err := held.Read(make([]byte, 1)); n != 0 || err == nil { // EOF arrives when all writers have exited
		t.Errorf("%d bytes, %v", n, err)
	}
}

func TestContext_TerminalCloses(t *testing.T) {
	ctx, stop := Context(t.Context())
	defer stop()
	runsOn := signal.Ignored(syscall.SIGHUP) // nohup ignores SIGHUP
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	if !runsOn {
		<-ctx.Done()
	} else if ctx.Err() != nil {
		t.Error("jobs have ended with a terminal that they do not depend on")
	}
}
