//go:build ci || release

package httpserver_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/test/support/tier"
)

// Requests between servers fail during every election. An operator does not need these errors.
func TestErrorLog_DuringElections(t *testing.T) {
	tier.In(t, "ci:long")
	w, raft, port := routestest.NewPort(t)
	for _, tc := range []struct {
		name string
		err  error
		logs bool
	}{
		{"no leader", raftnode.ErrNoLeader, false},
		{"a fault of this server", errors.New("broken"), true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			raft.Err = tc.err
			before := len(w.Log.String())
			if rec := routestest.CallPort(port, serverport.Agent, http.MethodGet, "/internal/read-index", ""); rec.Code != http.StatusInternalServerError {
				t.Fatalf("%d %s", rec.Code, rec.Body)
			}
			if logged := w.Log.String()[before:]; strings.Contains(logged, "level=ERROR") != tc.logs {
				t.Errorf("logged %q", logged)
			}
		})
	}
}

// An agent with a full disk responds with a temporary error.
func TestStatus_FullDisk(t *testing.T) {
	tier.In(t, "ci:long")
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		err := fmt.Errorf("keep the service: %w", &os.PathError{Op: "write", Path: "/data/services/x", Err: cause})
		if code, text := httpserver.Status(err); code != http.StatusServiceUnavailable || text != raftnode.ErrDiskFull.Error() {
			t.Errorf("%v: %d %q", cause, code, text)
		}
	}
}
