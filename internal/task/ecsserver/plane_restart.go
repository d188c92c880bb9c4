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
	"runtime/debug"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cluster/backup"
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
	if err := p.saveLog(ctx, backup.Survivor); err != nil {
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
		defer a.Close()
		// The isolated agent has added entries, which must not make a short log look like a long one.
		name := backup.SnapshotName{Time: p.disk.SyncedAt, Kind: kind}
		name.Position = backup.Position{Epoch: p.disk.Epoch, Term: p.disk.Log.Term, Index: p.disk.Log.Index}
		if kind == backup.Final {
			name.Term, name.Index, name.Time = a.Meta.Term, a.Meta.Index, time.Now()
		}
		return p.bucket.Upload(ctx, name, a)
	})
}

func (p *plane) takeSnapshot(ctx context.Context) (*backup.Archive, error) {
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
	return backup.ReadArchive(p.config.DataDir, content)
}

// prepared is a data directory that can start the next epoch.
type prepared struct {
	membership.Prepared
	data *backup.Data // whose Archive is closed
}

func (n *prepared) logStart(log *slog.Logger) {
	from := n.data.Snapshot.Key()
	switch {
	case n.IsRecovery && n.data.Complete:
		log.Warn("recovered the cluster with all acknowledged writes", "from", from, "journal_objects", n.data.Segments)
	case n.IsRecovery:
		log.Warn("recovered the cluster", "from", from, "journal_objects", n.data.Segments, "writes_may_be_missing_since", n.data.Time.UTC())
	case n.data.Snapshot.Epoch == 0:
		log.Info("started a new cluster")
	default:
		log.Info("restarted the cluster from its final snapshot", "from", from)
	}
}

// prepare restores the bucket's latest data into a new directory. epoch is the record's.
func (p *plane) prepare(ctx context.Context, epoch uint64) error {
	p.prepared = nil
	if err := errors.Join(p.loadSecrets(ctx, true), p.disk.deleteUnused()); err != nil {
		return err
	}
	data, err := p.bucket.Load(ctx, p.log)
	debug.FreeOSMemory() // a replay has held the whole state, and the agent needs that memory now
	switch {
	case errors.Is(err, backup.ErrEmpty) && epoch == 0:
		return p.saveInitialSnapshot(ctx)
	case errors.Is(err, backup.ErrEmpty), errors.Is(err, backup.ErrNoSnapshot):
		return fmt.Errorf("s3://%s records a cluster, but has no intact snapshot in %s: restore an earlier version of one; or, to "+
			"start empty or from restore_from, stop all tasks and delete %[2]s and %s", p.bucket.Name, backup.Prefix, recordKey)
	case errors.Is(err, backup.ErrUnsupported):
		return fmt.Errorf("%w: %w", errNotRestored, err)
	case err != nil:
		return err
	}
	defer data.Archive.Close()

	n, source := &prepared{data: data}, data.Snapshot
	n.Epoch, n.ID = max(epoch, data.Newest.Epoch)+1, p.disk.newID()
	n.IsRecovery = source.Kind != backup.Final || source.Position != data.Newest || source.Epoch < epoch
	index := data.Archive.Meta.Index + (n.Epoch-max(source.Epoch, 1))*epochIndexes
	err = p.runIsolated(ctx, object{"node_id": n.ID, "data_dir": p.disk.dataDir(n.ID), "bootstrap": true}, func(ctx context.Context) error {
		if err := p.restore(ctx, data.Archive, index); err != nil || !n.IsRecovery {
			return err
		}
		return retryDenied(ctx, func() error { return p.storeRecovery(ctx, data) })
	})
	if err == nil {
		p.prepared = n
	}
	return err
}

// saveInitialSnapshot uploads what a new cluster starts with, so that a recorded cluster always has a snapshot.
func (p *plane) saveInitialSnapshot(ctx context.Context) (err error) {
	var source *backup.Archive
	if from := p.config.RestoreFrom; from != "" {
		bucket, key := splitLocation(from, p.bucket.Name)
		if source, err = p.bucket.Download(ctx, bucket, key); err != nil {
			return fmt.Errorf("restore_from: %w", err)
		}
		defer source.Close()
	}
	id := p.disk.newID()
	return p.runIsolated(ctx, object{"node_id": id, "data_dir": p.disk.dataDir(id), "bootstrap": true}, func(ctx context.Context) error {
		if source != nil {
			if err := p.restore(ctx, source, source.Meta.Index+epochIndexes); err != nil {
				return fmt.Errorf("restore_from: %w", err)
			}
			p.log.Info("restored a backup", "from", p.config.RestoreFrom)
		}
		a, err := p.takeSnapshot(ctx)
		if err != nil {
			return err
		}
		defer a.Close()
		end := backup.Position{Term: a.Meta.Term, Index: a.Meta.Index}
		return p.bucket.Upload(ctx, backup.SnapshotName{Position: end, Time: time.Now(), Kind: backup.Final}, a)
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

func (p *plane) restore(ctx context.Context, a *backup.Archive, index uint64) error {
	content := a.WithIndex(index)
	defer content.Close()
	if err := p.client.Snapshot().Restore(new(api.WriteOptions).WithContext(ctx), content); err != nil {
		return fmt.Errorf("%w: %w", errNotRestored, err)
	}
	return p.awaitToken(ctx)
}

// storeRecovery keeps the loss of an earlier recovery whose record no operator has deleted.
func (p *plane) storeRecovery(ctx context.Context, data *backup.Data) error {
	r := recovery.Record{Time: time.Now().UTC().Truncate(time.Second), MissingSince: data.Time, Complete: data.Complete}
	switch {
	case data.Snapshot.Kind == backup.Survivor:
		r.From = recovery.FromSurvivor
	case data.Segments > 0:
		r.From = recovery.FromJournal
	default:
		r.From = recovery.FromSnapshot
	}
	pair, _, err := p.client.KV().Get(recovery.Key, new(api.QueryOptions).WithContext(ctx))
	if err != nil {
		return err
	}
	var earlier recovery.Record
	if pair != nil && json.Unmarshal(pair.Value, &earlier) == nil && !earlier.Time.IsZero() && !earlier.Complete {
		r.Complete = false
		if earlier.MissingSince.Before(r.MissingSince) {
			r.MissingSince = earlier.MissingSince
		}
	}
	value, err := json.Marshal(r)
	if err != nil {
		return err
	}
	_, err = p.client.KV().Put(&api.KVPair{Key: recovery.Key, Value: value}, new(api.WriteOptions).WithContext(ctx))
	return err
}
