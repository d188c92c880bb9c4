package dataplane

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestAwaitHang_FrozenOrBusy(t *testing.T) {
	idle, timeout := func() processActivity { return processActivity{} }, context.DeadlineExceeded
	for name, c := range map[string]struct {
		results  []error // in turns
		activity func() processActivity
		want     bool
	}{
		"frozen":          {[]error{timeout}, idle, true},
		"draining":        {[]error{errors.New("503")}, idle, false},
		"short pauses":    {[]error{timeout, timeout, nil}, idle, false},
		"busy":            {[]error{timeout}, func() processActivity { return processActivity{user: time.Now().String()} }, false},
		"waits for a CPU": {[]error{timeout}, func() processActivity { return processActivity{runnable: true} }, false},
		"without /proc":   {[]error{timeout}, func() processActivity { return readActivity(-1) }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(time.Hour, cancel).Stop()
			n := 0
			request := func(ctx context.Context) error {
				if n++; !backoff.For(ctx, dialTimeout) {
					return ctx.Err()
				}
				return c.results[n%len(c.results)]
			}
			if got := awaitHang(ctx, request, c.activity); got != c.want {
				t.Errorf("%s: awaitHang() = %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestReadActivity_RealProcess(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	first := readActivity(cmd.Process.Pid)
	testkit.Eventually(t, "more CPU time", func() bool {
		now := readActivity(cmd.Process.Pid)
		return now.runnable && now.user != first.user
	})
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "a stopped process", func() bool { return !readActivity(cmd.Process.Pid).runnable })
}

func TestAwaitExit_FrozenEnvoy(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	admin, err := net.Listen("tcp", "127.0.0.1:0") // never responds
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", "kill -STOP $$")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	testkit.Eventually(t, "a stopped process", func() bool { return !readActivity(cmd.Process.Pid).runnable })

	envoy := &envoyProcess{dataplane: &dataplane{config: Defaults(), log: slog.New(slog.DiscardHandler)}, pid: cmd.Process.Pid}
	envoy.config.Envoy.AdminBindPort = admin.Addr().(*net.TCPAddr).Port
	envoy.config.Envoy.DrainTimeSeconds = 3600
	envoy.awaitExit(ctx, cmd, ended)
	if ctx.Err() != nil {
		t.Error("awaitExit() gives a frozen Envoy its drain time")
	}
}
