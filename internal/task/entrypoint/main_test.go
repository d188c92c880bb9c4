package entrypoint

import (
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
)

// TestMain resets SIGHUP if it is ignored, as after nohup: a shell cannot trap a signal that was ignored at its start.
// When started as a dataplane, the test binary prints its arguments.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "dataplane" {
		fmt.Println("called with", strings.Join(os.Args[1:], " "))
		return
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	os.Exit(m.Run())
}
