package entrypoint

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/task/tasktest"
)

// stopScript runs a script in envoy-entrypoint, and stops it when it prints "up".
func stopScript(w *tasktest.World, name, script string, args ...string) {
	path := filepath.Join(w.Dir, name)
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		w.T.Fatal(err)
	}
	signals := make(chan os.Signal, 1)
	code := startCommand(w, signals, append([]string{"envoy-entrypoint", path}, args...)...)
	w.AwaitLog("up\n")
	signals <- syscall.SIGTERM
	<-code
}

func TestEnvoyEntrypoint_FlushesEnvoy(t *testing.T) {
	w := tasktest.New(t) // is the admin API too
	port := w.URL[strings.LastIndex(w.URL, ":")+1:]
	w.Write("bootstrap", `{"admin":{"address":{"socket_address":{"address":"127.0.0.1","port_value":`+port+`}}}}`)
	stopScript(w, "envoy", `echo "$*"; `+child, "-c", filepath.Join(w.Dir, "bootstrap"))
	got := fmt.Sprint(w.RequestList(), w.Log)
	if !strings.Contains(got, "POST /drain_listeners") || !strings.Contains(got, "--drain-strategy immediate") {
		t.Errorf("want an immediate drain, got:\n%s", got)
	}
}

func TestEnvoyEntrypoint_LeavesEnvoyToDataplane(t *testing.T) {
	w := tasktest.New(t)
	stopScript(w, "consul-dataplane", `trap 'kill -KILL $!; wait $!; echo "status $?"' TERM; sh -c 'echo up; exec sleep 60' & wait`)
	if !strings.Contains(w.Log.String(), "status 137") {
		t.Errorf("want that only the dataplane signals its child, got:\n%s", w.Log)
	}
}
