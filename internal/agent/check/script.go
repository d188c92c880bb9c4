package check

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/procgroup"
)

// scriptProbe runs a command: exit code 0 is passing, 1 is warning, others are critical.
type scriptProbe struct {
	args []string
	max  int
}

// outputDelay is the time to wait for output after the command has exited, because its child processes may keep the output
// open.
const outputDelay = time.Second

func (p *scriptProbe) probe(ctx context.Context) Status {
	code, output, err := run(ctx, p.max, p.args)
	if err != nil {
		return failure(err)
	}
	return Status{statusOfExit(code), output}
}

func statusOfExit(code int) string {
	switch code {
	case 0:
		return Passing
	case 1:
		return Warning
	}
	return Critical
}

// run runs a command and kills the process group when ctx ends. The result is the exit code, -1 after a signal, and the
// last limit bytes of the output.
func run(ctx context.Context, limit int, args []string) (code int, output string, err error) {
	start := time.Now()
	out := &tail{limit: limit}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.WaitDelay = outputDelay
	procgroup.KillGroup(cmd)
	err = cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		text := fmt.Sprintf("Timed out (%v) running check", time.Since(start).Round(time.Millisecond))
		if last := out.String(); last != "" {
			text += " (last output before timeout follows): " + last
		}
		return 0, "", errors.New(text)
	case errors.As(err, &exit):
		return exit.ExitCode(), out.String(), nil
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return 0, "", err
	}
	return 0, out.String(), nil
}

// tail keeps the end of the output, where most programs print errors.
type tail struct {
	limit int
	last  []byte // at most twice limit
	total int64
}

func (t *tail) Write(b []byte) (int, error) {
	n := len(b)
	t.total += int64(n)
	t.last = append(t.last, b[max(0, n-t.limit):]...)
	if over := len(t.last) - t.limit; over > t.limit {
		t.last = append(t.last[:0], t.last[over:]...)
	}
	return n, nil
}

// String returns the complete output, or a line with the number of omitted bytes followed by the end of the output.
func (t *tail) String() string {
	if t.total <= int64(t.limit) {
		return string(t.last)
	}
	head := fmt.Sprintf("Captured %d of %d bytes\n...\n", t.limit, t.total)
	if len(head) > t.limit {
		head = ""
	}
	end := string(t.last[len(t.last)-t.limit+len(head):])
	return head + strings.ToValidUTF8(end, "")
}
