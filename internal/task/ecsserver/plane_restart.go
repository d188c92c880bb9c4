package ecsserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

// epochIndexes is added to the raft index for each epoch. It is more than the writes that a snapshot can lack, so no index that a
// client has seen gets a second meaning.
const epochIndexes = 1_000_000_000

// halt stops the agent and uploads its log.
func (p *plane) halt(ctx context.Context) error {
	if p.disk.Phase == membership.Running {
		o, err := p.observe(ctx)
		if err != nil || o.hasLeader {
			return err
		}
		p.log.Warn("stopping the agent for a recovery: the remaining servers cannot elect a leader")
		if err := p.stopAt(o); err != nil {
			return err
		}
	}
	if err := p.saveLog(ctx, survivor); err != nil {
		return err
	}
	return p.disk.update(func(s *diskState) { s.Phase = membership.Halted })
}

// stopAt stops the agent, whose last state was o.
func (p *plane) stopAt(o *observation) error {
	err := p.disk.update(func(s *diskState) { s.Phase, s.Log, s.SyncedAt = membership.Stopped, o.log, o.syncedAt })
	if err == nil {
		p.stopAgent()
	}
	return err
}

// saveLog uploads a snapshot of the stopped agent's whole log, including what it did not know to be committed. It uses a copy, since
// the agent may have to continue.
func (p *plane) saveLog(ctx context.Context, kind string) error {
	if len(p.disk.Log.Voters) == 0 {
		return nil
	}
	if err := errors.Join(p.loadSecrets(ctx, false), p.disk.deleteUnused()); err != nil {
		return err
	}
	dir := p.disk.dataDir("copy")
	defer os.RemoveAll(dir)
	if err := os.CopyFS(filepath.Join(dir, "raft"), os.DirFS(filepath.Join(p.disk.dataDir(p.disk.ID), "raft"))); err != nil {
		return fmt.Errorf("cannot copy the Raft log: %w", err)
	}
	peers, err := json.Marshal([]object{{"id": p.disk.ID, "address": net.JoinHostPort(p.address, "8300")}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "raft", "peers.json"), peers, 0o600); err != nil {
		return err
	}
	return p.runIsolated(ctx, object{"node_id": p.disk.ID, "data_dir": dir}, func(ctx context.Context) error {
		a, err := p.takeSnapshot(ctx)
		if err != nil {
			return err
		}
		defer a.close()
		// The isolated agent has added entries, which must not make a short log look like a long one.
		name := snapshotName{epoch: p.disk.Epoch, term: p.disk.Log.Term, index: p.disk.Log.Index, time: p.disk.SyncedAt, kind: kind}
		if kind == final {
			name.term, name.index, name.time = a.meta.Term, a.meta.Index, time.Now()
		}
		return p.bucket.upload(ctx, name, a)
	})
}

func (p *plane) takeSnapshot(ctx context.Context) (*archive, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	var content io.ReadCloser
	err := retryDenied(ctx, func() (err error) {
		content, _, err = p.client.Snapshot().Save(new(api.QueryOptions).WithContext(ctx))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("cannot take a snapshot: %w", err)
	}
	defer content.Close()
	return readArchive(p.config.DataDir, content)
}

// prepared is a data directory that can start the next epoch.
type prepared struct {
	membership.Prepared
	newest, source snapshotName // they differ if the newest is damaged
	missingSince   time.Time
}

func (n *prepared) logStart(log *slog.Logger) {
	switch {
	case n.IsRecovery:
		log.Warn("recovered the cluster", "from", n.source.key(), "writes_may_be_missing_since", n.missingSince.UTC())
	case n.source.epoch == 0:
		log.Info("started a new cluster")
	default:
		log.Info("restarted the cluster from its final snapshot", "from", n.source.key())
	}
}

// prepare restores the newest snapshot into a new directory. epoch is the record's.
func (p *plane) prepare(ctx context.Context, epoch uint64) error {
	p.prepared = nil
	all, err := p.bucket.snapshots(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(p.loadSecrets(ctx, true), p.disk.deleteUnused()); err != nil {
		return err
	}
	if len(all) == 0 && epoch == 0 {
		return p.saveInitialSnapshot(ctx)
	}
	a, older, err := p.newestIntact(ctx, all)
	if err != nil {
		return err
	}
	defer a.close()
	n := &prepared{newest: all[0], source: older[0]}
	n.Epoch, n.ID = max(epoch, n.newest.epoch)+1, p.disk.newID()
	n.IsRecovery = n.source != n.newest || n.source.kind != final || n.source.epoch < epoch
	for _, name := range older { // a survivor may not know when it last had a leader
		if name.time.After(n.missingSince) {
			n.missingSince = name.time
		}
	}
	index := a.meta.Index + (n.Epoch-max(n.source.epoch, 1))*epochIndexes
	err = p.runIsolated(ctx, object{"node_id": n.ID, "data_dir": p.disk.dataDir(n.ID), "bootstrap": true}, func(ctx context.Context) error {
		if err := p.restore(ctx, a, index); err != nil || !n.IsRecovery {
			return err
		}
		return retryDenied(ctx, func() error { return p.storeRecovery(ctx, n) })
	})
	if err == nil {
		p.prepared = n
	}
	return err
}

// newestIntact returns the newest snapshot that is not damaged, and the names from it on.
func (p *plane) newestIntact(ctx context.Context, all []snapshotName) (*archive, []snapshotName, error) {
	for i, name := range all {
		if name.epoch < min(1, all[0].epoch) { // the empty beginning of a cluster that has had data since
			break
		}
		a, err := p.bucket.download(ctx, p.bucket.name, name.key())
		if !errors.Is(err, errDamaged) {
			return a, all[i:], err
		}
		p.log.Error("skipping a damaged snapshot", "err", err)
	}
	return nil, nil, fmt.Errorf("s3://%s records a cluster, but has no intact snapshot in %s: restore an earlier version of one; or, to "+
		"start empty or from restore_from, stop all tasks and delete %[2]s and %s", p.bucket.name, snapshotPrefix, recordKey)
}

// saveInitialSnapshot uploads what a new cluster starts with, so that a recorded cluster always has a snapshot.
func (p *plane) saveInitialSnapshot(ctx context.Context) (err error) {
	var source *archive
	if from := p.config.RestoreFrom; from != "" {
		bucket, key := splitLocation(from, p.bucket.name)
		if source, err = p.bucket.download(ctx, bucket, key); err != nil {
			return fmt.Errorf("restore_from: %w", err)
		}
		defer source.close()
	}
	id := p.disk.newID()
	return p.runIsolated(ctx, object{"node_id": id, "data_dir": p.disk.dataDir(id), "bootstrap": true}, func(ctx context.Context) error {
		if source != nil {
			if err := p.restore(ctx, source, source.meta.Index+epochIndexes); err != nil {
				return fmt.Errorf("restore_from: %w", err)
			}
			p.log.Info("restored a backup", "from", p.config.RestoreFrom)
		}
		a, err := p.takeSnapshot(ctx)
		if err != nil {
			return err
		}
		defer a.close()
		return p.bucket.upload(ctx, snapshotName{term: a.meta.Term, index: a.meta.Index, time: time.Now(), kind: final}, a)
	})
}

// splitLocation splits s3://BUCKET/KEY. Anything else is a key in the given bucket.
func splitLocation(location, otherwise string) (bucket, key string) {
	rest, ok := strings.CutPrefix(location, "s3://")
	if !ok {
		return otherwise, location
	}
	bucket, key, _ = strings.Cut(rest, "/")
	return bucket, key
}

// errNotRestored ends a task after some attempts, so that another one tries: its release may be too old for the snapshot.
var errNotRestored = errors.New("cannot restore the snapshot")

func (p *plane) restore(ctx context.Context, a *archive, index uint64) error {
	content := a.withIndex(index)
	defer content.Close()
	if err := p.client.Snapshot().Restore(new(api.WriteOptions).WithContext(ctx), content); err != nil {
		return fmt.Errorf("%w: %w", errNotRestored, err)
	}
	return p.awaitToken(ctx)
}

// storeRecovery keeps the MissingSince of an earlier recovery whose record no operator has deleted.
func (p *plane) storeRecovery(ctx context.Context, n *prepared) error {
	r := recovery.Record{Time: time.Now().UTC().Truncate(time.Second), MissingSince: n.missingSince, From: recovery.FromSnapshot}
	if n.source.kind == survivor {
		r.From = recovery.FromSurvivor
	}
	pair, _, err := p.client.KV().Get(recovery.Key, new(api.QueryOptions).WithContext(ctx))
	if err != nil {
		return err
	}
	var earlier recovery.Record
	if pair != nil && json.Unmarshal(pair.Value, &earlier) == nil && !earlier.Time.IsZero() && earlier.MissingSince.Before(r.MissingSince) {
		r.MissingSince = earlier.MissingSince
	}
	value, err := json.Marshal(r)
	if err != nil {
		return err
	}
	_, err = p.client.KV().Put(&api.KVPair{Key: recovery.Key, Value: value}, new(api.WriteOptions).WithContext(ctx))
	return err
}
