package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
)

const (
	parallelDownloads = 32
	// downloadAttempts is high, since a replay needs each of up to thousands of segments.
	downloadAttempts = 8
)

// replay replaces data.Archive by the state after the segments, which continue it. The entries keep their indexes, on which
// check-and-set depends. It closes the former archive, and adds the keys of damaged segments to damaged.
func (b *Bucket) replay(ctx context.Context, data *Data, chain []segmentName, damaged map[string]bool) error {
	base := data.Archive
	defer base.Close()
	content := base.state()
	defer content.Close()
	store := state.New()
	if _, err := fsm.Load(store, content); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrUnsupported, data.Snapshot.Key(), err)
	}

	machine, meta := fsm.New(store), *base.Meta
	for some := range slices.Chunk(chain, parallelDownloads) {
		contents, err := b.downloadSegments(ctx, some, damaged)
		if err != nil {
			return err
		}

		var logs []*raft.Log
		for i, name := range some {
			for _, e := range contents[i] {
				if e.Index <= meta.Index { // segments overlap each other and the snapshot
					continue
				}
				if err := machine.Supports(e.Data); err != nil {
					return fmt.Errorf("%w: %s: %w", ErrUnsupported, name.key(), err)
				}
				logs = append(logs, &raft.Log{Index: e.Index, AppendedAt: e.Time, Data: e.Data})
				data.Time = later(data.Time, e.Time.Truncate(time.Second))
			}
			meta.Term, meta.Index = name.Term, name.Index
		}
		machine.ApplyAll(logs...)
	}

	var err error
	data.Archive, err = b.archiveOf(store.Read(), &meta)
	return err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// downloadSegments returns the entries of each segment, and adds the keys of damaged ones to damaged.
func (b *Bucket) downloadSegments(ctx context.Context, names []segmentName, damaged map[string]bool) ([][]entry, error) {
	contents, failures := make([][]entry, len(names)), make([]error, len(names))
	var downloads sync.WaitGroup
	for i, name := range names {
		downloads.Go(func() { contents[i], failures[i] = b.downloadSegment(ctx, name) })
	}
	downloads.Wait()

	for i, err := range failures {
		if errors.Is(err, errDamaged) {
			damaged[names[i].key()] = true
		}
		if err != nil {
			return nil, err
		}
	}
	return contents, nil
}

func (b *Bucket) downloadSegment(ctx context.Context, name segmentName) (entries []entry, err error) {
	read := func(content io.Reader) error {
		object, err := io.ReadAll(io.LimitReader(content, maxSegmentText))
		if err == nil {
			entries, err = decodeSegment(name, object)
		}
		return err
	}

	pause := backoff.Backoff{First: firstRetry, Last: lastRetry}
	for attempt := 1; ; attempt++ {
		err = b.get(ctx, b.Name, name.key(), read, withoutRetries)
		isSettled := err == nil || errors.Is(err, errDamaged) || errors.Is(err, ErrUnsupported)
		if isSettled || attempt == downloadAttempts || !pause.Wait(ctx) {
			return entries, err
		}
	}
}

// archiveOf returns a snapshot of tx, and sets meta.Size.
func (b *Bucket) archiveOf(tx *state.Tx, meta *raft.SnapshotMeta) (*Archive, error) {
	file, err := tempFile(b.TempDir)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	if err := fsm.WriteSnapshot(file, tx); err != nil {
		return nil, err
	}
	if meta.Size, err = file.Seek(0, io.SeekCurrent); err != nil {
		return nil, err
	}
	return writeArchive(b.TempDir, meta, io.NewSectionReader(file, 0, meta.Size))
}
