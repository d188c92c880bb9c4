package operatorapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"
	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/snapshot"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// restoreTime bounds how long the cluster may take to install a snapshot.
const restoreTime = 10 * time.Minute

// SnapshotNode takes and restores snapshots of the state (package raftnode).
type SnapshotNode interface {
	SaveSnapshot(ctx context.Context) (*raft.SnapshotMeta, io.ReadCloser, error)
	Restore(ctx context.Context, meta *raft.SnapshotMeta, content io.Reader) error
}

// Snapshots are the operations that save and restore the whole state of a cluster. A snapshot includes every secret, so
// both need acl:write by a rule: a default policy of allow is not sufficient.
type Snapshots struct {
	*operation.Backend
	Node SnapshotNode
	// TempDir is the directory of an archive during verification; "" is the system's default.
	TempDir string

	restoreMu sync.Mutex // held during a restore
}

// Snapshot is an open snapshot. The caller has to close it.
type Snapshot struct {
	meta    *raft.SnapshotMeta
	content io.ReadCloser
}

// Write writes the snapshot's archive to w.
func (s *Snapshot) Write(w io.Writer) error { return snapshot.Write(w, s.meta, s.content) }

// Close releases the snapshot.
func (s *Snapshot) Close() error { return s.content.Close() }

// Save takes a snapshot of this server's state, with the consistency in r. The index in Meta is the snapshot's. It
// needs acl:write.
func (e *Snapshots) Save(ctx context.Context, caller acl.Caller, r operation.Read) (*Snapshot, operation.Meta, error) {
	r.MinIndex = 0
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) {
		return 0, caller.Require(tenancy.Default, acl.ACLWrite, "")
	})
	if err != nil {
		return nil, meta, err
	}
	about, content, err := e.Node.SaveSnapshot(ctx)
	if err != nil {
		return nil, meta, err
	}
	meta.Index = max(about.Index, 1)
	return &Snapshot{about, content}, meta, nil
}

// Restore replaces the state of the whole cluster by an archive. Nothing changes before the complete archive was read
// and each row decoded. It returns errs.Invalid for an invalid archive, and errs.Conflict during another restore. It
// needs acl:write, checked again after the archive has arrived.
func (e *Snapshots) Restore(ctx context.Context, caller acl.Caller, archive io.Reader) error {
	if err := caller.Require(tenancy.Default, acl.ACLWrite, ""); err != nil {
		return err
	}
	if !e.restoreMu.TryLock() {
		return errs.New(errs.Conflict, "another snapshot is being restored")
	}
	defer e.restoreMu.Unlock()
	file, err := tempFile(e.TempDir)
	if err != nil {
		return err
	}
	defer file.Close()
	meta, err := snapshot.Read(archive, file)
	if err != nil {
		return err
	}
	if err := e.verify(file); err != nil {
		return err
	}
	if caller, err = e.Resolver.Refresh(e.Store.Read(), nil, caller); err != nil {
		return err
	}
	if err := caller.Require(tenancy.Default, acl.ACLWrite, ""); err != nil {
		return err
	}
	// the restore has to complete even if the client disconnects
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTime)
	defer cancel()
	revoked, err := e.Store.Read().Revocations(nil)
	if err != nil {
		return err
	}
	if err := e.Node.Restore(ctx, meta, file); err != nil || len(revoked) == 0 {
		return err
	}
	var again fsm.Revoke // an older snapshot must not make a stolen certificate or token valid
	for _, r := range revoked {
		again.Records = append(again.Records, *r)
	}
	if _, err := e.Raft.Propose(ctx, again); err != nil {
		return fmt.Errorf("the snapshot was restored, but newer revocations may be lost: repeat them with lictor revoke: %w", err)
	}
	return nil
}

// verify returns an error if the state machine of any server could not restore file, and seeks to the start.
func (e *Snapshots) verify(file *os.File) error {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	number, err := fsm.Verify(file)
	if err != nil {
		return errs.Errorf(errs.Invalid, "%w", err)
	}
	if number > 0 && e.CheckFormatVersion != nil {
		if err := e.CheckFormatVersion(number); err != nil {
			return err
		}
	}
	_, err = file.Seek(0, io.SeekStart)
	return err
}

// tempFile creates an unlinked file, which nobody else can open and which disappears when it is closed.
func tempFile(dir string) (*os.File, error) {
	file, err := os.CreateTemp(dir, "restore-*.tmp")
	if err != nil {
		return nil, fmt.Errorf("failed to store the snapshot: %w", err)
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(fmt.Errorf("failed to store the snapshot: %w", err), file.Close())
	}
	return file, nil
}
