//go:build linux && (ci || release)

package calls

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/tier"
)

const relayLoadConns = 200

// relayLoad is a system with three servers, whose leader relays without Session Manager.
type relayLoad struct {
	*relaySystem
	leader *taskrun.Task
	direct *api.Client // of the leader
}

func TestRelay_Load(t *testing.T) {
	tier.In(t, "release:relay")
	s := relayLoad{relaySystem: newRelaySystem(t, 3)}
	s.leader, _ = s.Plane.Leader()
	var err error
	s.direct, err = s.Plane.ClientWithToken(s.leader, s.logIn(t, "admin", "ada"))
	harness.Must(t, err)

	before := s.term(t)
	t.Run("stopped readers", s.stoppedReaders) // first, while the server's heap is small
	t.Run("download", s.download)
	t.Run("limit of a token", s.tokenLimit)
	if after := s.term(t); after != before {
		t.Errorf("raft's term is %s, want %s as before the load", after, before)
	}
	t.Run("new leader", s.newLeader)
}

func (s relayLoad) term(t *testing.T) string {
	var self struct {
		Stats struct{ Raft struct{ Term string } }
	}
	_, err := s.direct.Raw().Query("/v1/agent/self", &self, nil)
	harness.Must(t, err)
	if self.Stats.Raft.Term == "" {
		t.Fatal("the leader reports no term")
	}
	return self.Stats.Raft.Term
}

// download alternates between quiet phases and parts of one download, so that a change in the machine's speed affects both alike.
func (s relayLoad) download(t *testing.T) {
	const size, parts, quietTime = 1 << 30, 8, 6 * time.Second
	run := s.startRun(t, s.leader, s.logIn(t, "developer", "dana"))
	conn := run.open(t, 1)[0]
	sent, received := sha256.New(), sha256.New()
	source := io.TeeReader(rand.NewChaCha8([32]byte{}), sent)

	var quiet, loaded []time.Duration
	var downloadTime time.Duration
	for range parts {
		quiet = append(quiet, s.timeWrites(t, func() { <-time.After(quietTime) })...)

		idle := run.open(t, relayLoadConns)
		began := time.Now()
		var sendErr, receiveErr error
		loaded = append(loaded, s.timeWrites(t, func() {
			var sending sync.WaitGroup
			sending.Go(func() { _, sendErr = io.CopyN(conn.app, source, size/parts) })
			_, receiveErr = io.CopyN(received, conn.client, size/parts)
			sending.Wait()
		})...)
		downloadTime += time.Since(began)
		harness.Must(t, sendErr)
		harness.Must(t, receiveErr)

		for _, c := range idle {
			c.checkWorks(t)
			harness.Must(t, c.client.Close())
			harness.Must(t, c.app.Close())
		}
	}

	if !bytes.Equal(received.Sum(nil), sent.Sum(nil)) {
		t.Errorf("SAFETY: the download has the hash %x, want %x", received.Sum(nil), sent.Sum(nil))
	}
	rate := size / downloadTime.Seconds() / (1 << 20)
	t.Logf("REPORT: 1 GiB takes %v, at %.1f MiB/s", downloadTime.Round(time.Second), rate)
	if rate > 10.1 { // a slow machine cannot cause this
		t.Errorf("the download has %.1f MiB/s, want at most the 10 of a token", rate)
	}
	for _, percent := range []int{50, 99} {
		without, with := percentileOf(quiet, percent), percentileOf(loaded, percent)
		t.Logf("REPORT: p%d of %d writes is %v beside the download, and %v of %d without it: %.2f times",
			percent, len(loaded), with, without, len(quiet), with.Seconds()/without.Seconds())
	}
}

// timeWrites returns the times of 50 writes a second while phase runs.
func (s relayLoad) timeWrites(t *testing.T, phase func()) (times []time.Duration) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		phase()
	}()
	for ticks := time.Tick(20 * time.Millisecond); ; {
		select {
		case <-ended:
			return times
		case <-ticks:
		}
		began := time.Now()
		if _, err := s.direct.KV().Put(&api.KVPair{Key: "time", Value: []byte(began.String())}, nil); err != nil {
			t.Errorf("a write fails: %v", err)
		}
		times = append(times, time.Since(began))
	}
}

func percentileOf(times []time.Duration, percent int) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)*percent/100].Round(10 * time.Microsecond)
}

// The kernel's queues count too, since they are part of a task's memory.
func (s relayLoad) stoppedReaders(t *testing.T) {
	const limitKiB = 1024 // for each connection
	run := s.startRun(t, s.leader, s.logIn(t, "developer", "dana"))
	pid := s.agentProcess(t)
	heapBefore := processFigure(t, pid, "RssAnon")
	conns := run.open(t, relayLoadConns)
	heapIdle := processFigure(t, pid, "RssAnon")

	// The connections share the token's rate, so each one gets little at a time.
	var filling sync.WaitGroup
	for _, c := range conns {
		harness.Must(t, c.client.(interface{ SetReadBuffer(int) error }).SetReadBuffer(64<<10))
		filling.Go(func() {
			if err := fillBuffers(c.app, 10*stallTime); err != nil {
				t.Errorf("a connection whose reader has stopped fails: %v", err)
			}
		})
	}
	filling.Wait()

	heap, queues := processFigure(t, pid, "RssAnon"), queuedKiB(t, pid)
	t.Logf("REPORT: the leader has %d MiB, %d MiB with %d idle connections, and %d MiB once their readers have stopped, with %d MiB in "+
		"the kernel's queues", heapBefore>>10, heapIdle>>10, len(conns), heap>>10, queues>>10)
	if each := (heap - heapBefore + queues) / len(conns); each > limitKiB {
		t.Errorf("the leader needs %d KiB for each connection, want at most %d", each, limitKiB)
	}
	run.open(t, 1)[0].checkWorks(t)
}

func (s relayLoad) agentProcess(t *testing.T) int {
	for _, pid := range s.leader.Processes(controlplane.Container) {
		if strings.HasPrefix(readText(t, fmt.Sprintf("/proc/%d/cmdline", pid)), "consul\x00agent\x00") {
			return pid
		}
	}
	t.Fatal("the leader's task runs no agent")
	return 0
}

// queuedKiB returns the data in the send and receive queues of all TCP sockets in the network of a process.
func queuedKiB(t *testing.T, pid int) int {
	var sum int64
	for _, file := range []string{"tcp", "tcp6"} {
		_, sockets, _ := strings.Cut(readText(t, fmt.Sprintf("/proc/%d/net/%s", pid, file)), "\n")
		for line := range strings.Lines(sockets) {
			for queue := range strings.SplitSeq(strings.Fields(line)[4], ":") {
				n, err := strconv.ParseInt(queue, 16, 64)
				harness.Must(t, err)
				sum += n
			}
		}
	}
	return int(sum >> 10)
}

func (s relayLoad) tokenLimit(t *testing.T) {
	const limit = 256
	token := s.logIn(t, "developer", "dana")
	conns := s.startRun(t, s.leader, token).open(t, limit)
	request := s.requestFor(t, token, relayedName)
	if status, text := s.send(t, s.leader, request); status != http.StatusTooManyRequests {
		t.Errorf("connection %d of a token = %d %q, want 429", limit+1, status, text)
	}
	s.startRun(t, s.leader, s.logIn(t, "developer", "dirk")).open(t, 1)[0].checkWorks(t)
	for _, c := range conns {
		c.checkWorks(t)
	}

	harness.Must(t, conns[0].client.Close())
	harness.Must(t, conns[0].app.Close())
	harness.Await(t, "the token can connect again", func() error {
		if status, text := s.send(t, s.leader, request); status != http.StatusOK {
			return fmt.Errorf("CONNECT = %d %q", status, text)
		}
		return nil
	})
}

// A new leader has no addresses until the controller's next report. Open connections stay, and new ones wait for it.
func (s relayLoad) newLeader(t *testing.T) {
	token := s.logIn(t, "developer", "dana")
	var runs []*relayRun
	var open []relayedConn
	for _, server := range s.Plane.Tasks() {
		run := s.startRun(t, server, token)
		runs = append(runs, run)
		open = append(open, run.open(t, 1)...)
	}

	before := s.term(t)
	_, err := s.direct.Operator().RaftLeaderTransfer("", nil)
	harness.Must(t, err)
	began := time.Now()
	for _, run := range runs {
		open = append(open, run.open(t, 1)...)
	}
	t.Logf("REPORT: new connections have waited %v after the change of the leader", time.Since(began).Round(100*time.Millisecond))
	for _, c := range open {
		c.checkWorks(t)
	}
	if s.term(t) == before {
		t.Errorf("raft's term is still %s", before)
	}
}
