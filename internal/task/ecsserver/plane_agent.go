package ecsserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

// An agent that stops maxCrashes times in a row, each within stableTime, ends its task: ECS then starts one with a new disk.
const (
	maxCrashes = 5
	stableTime = time.Minute
)

// process is the agent that serves the cluster, and the work that needs it.
type process struct {
	stopWork, stop func() // both wait
	dataDir        string
}

// start runs functions until stop is called.
func start(ctx context.Context, functions ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, f := range functions {
		running.Go(func() { f(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// startAgent starts the agent, which outlives ctx so that it can leave.
func (p *plane) startAgent(ctx context.Context) {
	id := p.disk.ID
	bucket := object{"name": p.bucket.Name, "region": p.bucket.Client.Options().Region, "epoch": p.disk.Epoch, "days": p.config.BackupDays}
	if n := p.config.Timers.SnapshotSeconds; n > 0 {
		bucket["snapshot_interval"] = strconv.Itoa(n) + "s"
	}
	settings := object{"node_id": id, "data_dir": p.disk.dataDir(id), "control_plane_bucket": bucket}
	if err := p.writeAuditKey(p.disk.dataDir(id)); err != nil {
		p.log.Warn("cannot write the key for the audit log's hashes; this server's will differ from the others'", "err", err)
	}
	p.moveHistory(p.disk.dir, p.disk.dataDir(id))
	p.serving.Store(true)
	p.process = &process{
		dataDir: p.disk.dataDir(id),
		stop: start(context.WithoutCancel(ctx), func(ctx context.Context) {
			for {
				err := p.runAgent(ctx, settings)
				if !pause(ctx, time.Second) {
					return
				}
				p.log.Error("the agent has stopped; restarting it", "err", err)
			}
		}),
		stopWork: start(ctx, p.joinMembers, func(ctx context.Context) { p.watchAgent(ctx, id) }),
	}
}

func (p *plane) stopAgent() {
	if p.process != nil {
		p.serving.Store(false)
		p.process.stopWork()
		p.process.stop()
		p.moveHistory(p.process.dataDir, p.disk.dir)
		p.process = nil
	}
}

// moveHistory hands the history of problems from one agent to the next, which has a new data directory after a recovery.
func (p *plane) moveHistory(from, to string) {
	err := os.Rename(filepath.Join(from, lasting.HistoryFile), filepath.Join(to, lasting.HistoryFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.log.Warn("cannot keep the history of problems; alarms may count from zero", "err", err)
	}
}

// runAgent runs the agent with further settings, and returns why it has stopped.
func (p *plane) runAgent(ctx context.Context, settings object) error {
	file := filepath.Join(p.filesDir, "run.json")
	text, err := json.Marshal(settings)
	if err == nil {
		err = atomicfile.Write(file, 0o600, false, bytes.NewReader(text))
	}
	args := []string{"agent"}
	for _, config := range append(slices.Clone(p.configs), file) {
		args = append(args, "-config-file", config)
	}
	started := time.Now()
	if err == nil {
		err = p.consul(ctx, args...).Run()
	}
	err = errors.Join(errors.New("the agent has stopped"), err)
	if ctx.Err() != nil || time.Since(started) > stableTime {
		p.crashes.Store(0)
	} else if p.crashes.Add(1) >= maxCrashes {
		p.fail(fmt.Errorf("%d times in a row: %w", maxCrashes, err))
	}
	return err
}

// runIsolated runs an agent that nobody outside the task can reach, and calls work once it leads a cluster of its own.
func (p *plane) runIsolated(ctx context.Context, settings object, work func(context.Context) error) error {
	const loopback = "127.0.0.1"
	settings["bind_addr"], settings["serf_lan"], settings["client_addr"] = loopback, loopback, loopback
	settings["addresses"] = object{"http": loopback, "https": loopback, "grpc": loopback, "grpc_tls": loopback, "dns": loopback}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer start(ctx, func(ctx context.Context) { cancel(p.runAgent(ctx, settings)) })()
	err := p.awaitToken(ctx)
	if err == nil {
		err = work(ctx)
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// awaitToken returns once a new leader has created the control plane's token, if its data lacked it.
func (p *plane) awaitToken(ctx context.Context) (err error) {
	for deadline := time.Now().Add(10 * time.Minute); time.Now().Before(deadline) && pause(ctx, pollInterval/5); {
		if _, _, err = p.client.ACL().TokenReadSelf(new(api.QueryOptions).WithContext(ctx)); err == nil {
			return nil
		}
	}
	return errors.Join(err, ctx.Err())
}

// observation is the state of the local agent.
type observation struct {
	log                 membership.Log
	hasLeader, isLeader bool
	syncedAt            time.Time // the log has all writes that were acknowledged before
}

// raftServer matches a server in the statistic latest_configuration, the only source that needs neither a leader nor a stored token.
var raftServer = regexp.MustCompile(`Suffrage:(\w+) ID:(\S+)`)

// observe requests the state of the local agent, and stores it.
func (p *plane) observe(ctx context.Context) (*observation, error) {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	options := (&api.QueryOptions{Token: string(p.recoveryToken)}).WithContext(ctx)
	o, last := &observation{}, p.observed.Load()
	if last != nil {
		o.syncedAt = last.syncedAt
	}
	var self struct{ Stats map[string]map[string]string }
	if _, err := p.client.Raw().Query("/v1/agent/self", &self, options); err != nil {
		if last != nil {
			p.observed.Store(&observation{log: last.log, syncedAt: last.syncedAt})
		}
		return nil, err
	}
	o.log, o.isLeader = parseLog(self.Stats["raft"]), self.Stats["consul"]["leader"] == "true"
	if self.Stats["consul"]["leader_addr"] != "" {
		began := time.Now()
		if _, err := p.client.Raw().Query("/v1/catalog/node/"+p.node, new(any), options); err == nil { // waits until this server has caught up
			o.hasLeader, o.syncedAt = true, began
		}
	}
	p.observed.Store(o)
	return o, nil
}

func parseLog(stats map[string]string) (log membership.Log) {
	for _, source := range []string{"last_log", "last_snapshot"} { // the log is empty after a snapshot was installed
		index, _ := strconv.ParseUint(stats[source+"_index"], 10, 64)
		if term, _ := strconv.ParseUint(stats[source+"_term"], 10, 64); index > log.Index {
			log.Term, log.Index = term, index
		}
	}
	for _, server := range raftServer.FindAllStringSubmatch(stats["latest_configuration"], -1) {
		if server[1] == "Voter" {
			log.Voters = append(log.Voters, server[2])
		} else {
			log.Nonvoters = append(log.Nonvoters, server[2])
		}
	}
	return log
}

// watchAgent observes the agent until ctx ends, and runs the leader's work while it leads.
func (p *plane) watchAgent(ctx context.Context, id string) {
	var stopLeading func()
	var warned time.Time
	var signing signingCheck
	for joined, wait := false, pollInterval; pause(ctx, wait); {
		o, err := p.observe(ctx)
		if wait = pollInterval; err != nil { // a busy leader continues its work
			continue
		}
		if !joined && o.hasLeader && slices.Contains(o.log.Voters, id) {
			if joined = p.join(ctx, &warned, &signing); joined {
				p.log.Info("the server has joined its cluster", "node", p.node)
			}
		}
		if joined && o.hasLeader {
			wait = 4 * pollInterval
		}
		if stopLeading != nil && !o.isLeader {
			stopLeading()
			stopLeading = nil
		}
		if o.isLeader && stopLeading == nil {
			stopLeading = start(ctx, p.removeEnded, p.runControllers)
		}
	}
	if stopLeading != nil {
		stopLeading()
	}
}

// join makes the task healthy, unless its management token or the mesh CA's provider does not work: ECS then keeps the previous tasks.
// The server votes either way.
func (p *plane) join(ctx context.Context, warned *time.Time, signing *signingCheck) bool {
	warn := func(message string, err error) {
		if time.Since(*warned) > warningInterval && ctx.Err() == nil {
			*warned = time.Now()
			p.log.Warn(message, "err", err)
		}
	}
	if err := p.storeManagementToken(ctx, p.credentials.Load().token); err != nil {
		warn("this server is not healthy until the value in the management token's secret works", err)
		return false
	}
	if err := p.checkSigning(ctx, signing); err != nil {
		if signing.last != nil {
			warn("this server is not healthy until it can sign the mesh's certificates, so that ECS keeps those that can", err)
			pause(ctx, time.Second) // each check is a request to ECS
		}
		return false
	}
	if err := p.markJoined(); err != nil {
		p.fail(err)
	}
	return true
}

// joinMembers contacts the other tasks in the record for as long as the agent has no leader. Unlike DNS, the record has those that
// are not healthy yet.
func (p *plane) joinMembers(ctx context.Context) {
	for wait := pollInterval; pause(ctx, wait); wait = min(wait+pollInterval/2, 4*pollInterval) {
		record := p.record.Load()
		if record == nil {
			continue
		}
		var addresses []string
		for _, m := range record.Members {
			if m.Task != p.tasks.self && m.Address != "" && !m.Halted {
				addresses = append(addresses, m.Address)
			}
		}
		rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] })
		for _, address := range addresses {
			if o := p.observed.Load(); o == nil || !o.hasLeader {
				_ = p.putLocal(ctx, "/v1/agent/join/"+url.PathEscape(address)) // explainWait reports a lasting failure
			}
		}
	}
}

// putLocal sends a request that needs only the agent's recovery token.
func (p *plane) putLocal(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	_, err := p.client.Raw().Write(path, nil, nil, (&api.WriteOptions{Token: string(p.recoveryToken)}).WithContext(ctx))
	return err
}
