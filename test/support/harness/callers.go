//go:build linux

package harness

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/workload"
)

// callLog is the output of a client. The system's mu guards it.
type callLog struct {
	caller, addr string
	file         string
	parsed       int // bytes of the file
	calls        workload.Calls
}

func (l *callLog) read() {
	text, err := os.ReadFile(l.file)
	if err != nil {
		return // the container has not started
	}
	end := bytes.LastIndexByte(text, '\n') + 1
	for _, c := range workload.Parse(string(text[l.parsed:end])) {
		c.From, c.FromAddr = l.caller, l.addr
		l.calls = append(l.calls, c)
	}
	l.parsed = end
}

func (s *System) follow(l *callLog) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.callLogs = append(s.callLogs, l)
}

// followClients is a taskrun.Attachment.
func (s *System) followClients(task *taskrun.Task) (func(), error) {
	definition := task.Spec().Definition
	for _, c := range definition.Containers {
		if strings.HasPrefix(c.Name, ClientContainer) {
			s.follow(&callLog{caller: definition.Family, addr: task.IPv4, file: task.LogFile(c.Name)})
		}
	}
	return nil, nil
}

// Calls returns the callers' own records of all calls that have ended, in the order in which they began.
func (s *System) Calls() (calls workload.Calls) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.callLogs {
		l.read()
		calls = append(calls, l.calls...)
	}
	slices.SortFunc(calls, func(a, b workload.Call) int { return a.Began.Compare(b.Began) })
	return calls
}

// StartCaller starts a caller that is no task and has no sidecar, such as an EC2 instance. It runs until the test ends.
func (s *System) StartCaller(t testing.TB, name string, loads ...workload.Load) {
	t.Helper()
	host, err := s.VPC.Network.NewHost()
	Must(t, err)
	t.Cleanup(host.Close)
	output, err := os.Create(filepath.Join(t.TempDir(), "calls"))
	Must(t, err)
	defer output.Close()

	cmd := exec.CommandContext(t.Context(), programs.Path(appPackage), "call", s.encodeLoads(t, loads))
	cmd.Env = []string{"RESOLVER=" + s.VPC.Network.Addr() + ":53"}
	cmd.Stdout, cmd.Stderr = output, os.Stderr
	Must(t, host.InNetwork(cmd.Start))
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	s.follow(&callLog{caller: name, addr: host.Addr(), file: output.Name()})
}

// encodeLoads returns the client's argument for the loads that have a rate, "" if none has.
func (s *System) encodeLoads(t testing.TB, loads []workload.Load) string {
	t.Helper()
	var complete []workload.Load
	for _, load := range loads {
		if load.Addr == "" || load.Protocol == "" { // otherwise the system need not know the service
			called := s.Service(load.To).Spec()
			load.Addr = cmp.Or(load.Addr, fmt.Sprint(called.Name, ":", called.Port))
			load.Protocol = cmp.Or(load.Protocol, called.protocol())
		}
		if load.Rate > 0 {
			complete = append(complete, load)
		}
	}
	if len(complete) == 0 {
		return ""
	}
	text, err := json.Marshal(complete)
	Must(t, err)
	return string(text)
}
