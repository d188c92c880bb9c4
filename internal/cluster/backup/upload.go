package backup

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	// overlapAfter is the age of an upload from which later writes get one of their own. It limits S3's requests to ten a second
	// while several are under way.
	overlapAfter = 100 * time.Millisecond
	// repeatAfter is the age of an upload from which the same entries are sent again, as AWS advises for small objects.
	repeatAfter = 2 * time.Second
	maxUploads  = 4 // under way at once

	firstRetry = 50 * time.Millisecond
	lastRetry  = time.Second

	logInterval = 30 * time.Second // of lasting failures
	never       = time.Hour
)

// uploads is the state of Run. Journal.mu guards it.
//
// Each segment begins after the last one that S3 has confirmed. So whichever of the uploads under way arrive, the journal has no gap.
type uploads struct {
	running  int
	newest   *upload // of those that have not ended; nil for none
	retry    backoff.Backoff
	retryAt  time.Time
	loggedAt time.Time
}

type upload struct {
	began time.Time
	last  uint64 // index
	// isPartial means that the segment is full before it reaches the entries that are due.
	isPartial bool
}

// Run uploads the segments of the journal until ctx ends.
func (j *Journal) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	u := &uploads{retry: backoff.Backoff{First: firstRetry, Last: lastRetry}}
	for {
		j.mu.Lock()
		work, wait := j.work.Next(), j.untilUpload(u)
		j.mu.Unlock()
		if wait <= 0 {
			j.startUpload(ctx, u, &running)
		} else if !await(ctx, work, wait) {
			return nil
		}
	}
}

// untilUpload returns the time until the next upload begins. j.mu is held.
func (j *Journal) untilUpload(u *uploads) time.Duration {
	isResponsible := j.leads || j.waiting > 0 // otherwise the next leader is
	if !isResponsible || j.saved == 0 || j.due <= j.journaled || j.needsSnapshot || u.running == maxUploads {
		return never
	}

	at := u.retryAt
	switch n := u.newest; {
	case n == nil:
	case n.last < j.due && !n.isPartial:
		at = later(at, n.began.Add(overlapAfter))
	default:
		at = later(at, n.began.Add(repeatAfter))
	}
	return time.Until(at)
}

// startUpload reads the next segment, and uploads it in the background.
func (j *Journal) startUpload(ctx context.Context, u *uploads, running *sync.WaitGroup) {
	j.mu.Lock()
	journaled, saved, due := j.journaled, j.saved, j.due
	j.mu.Unlock()
	logs, err := j.Raft.CommittedEntries(journaled, segmentBytes)
	isMissing := errors.Is(err, raft.ErrLogNotFound)
	isPartial := err == nil && logs[len(logs)-1].Index < due

	j.update(func() {
		switch {
		case journaled < saved && (isMissing || isPartial): // no write waits for entries that a snapshot has
			j.journaled = max(j.journaled, saved)
		case isMissing:
			j.needsSnapshot = j.saved == saved
		case err != nil:
			j.failUpload(u, err)
		default:
			this := &upload{began: time.Now(), last: logs[len(logs)-1].Index, isPartial: isPartial}
			u.running++
			u.newest = this
			j.sent = max(j.sent, this.last)
			running.Go(func() {
				err := j.putSegment(ctx, logs)
				if ctx.Err() == nil {
					j.update(func() { j.endUpload(u, this, err) })
				}
			})
		}
	})
}

func (j *Journal) putSegment(ctx context.Context, logs []raft.Log) error {
	name, object, err := encodeSegment(j.Epoch, logs)
	if err != nil {
		return err
	}
	return j.Bucket.put(ctx, name.key(), bytes.NewReader(object), int64(len(object)), withoutRetries)
}

// endUpload records the result of an upload. j.mu is held.
func (j *Journal) endUpload(u *uploads, ended *upload, err error) {
	u.running--
	if u.newest == ended {
		u.newest = nil
	}

	switch {
	case err == nil:
		j.journaled = max(j.journaled, ended.last)
		j.confirm(ended.last)
		j.hasUploaded = true
		u.retry.Reset()
		u.retryAt = time.Time{}
	case ended.last > j.journaled: // otherwise a later upload has replaced it
		j.failUpload(u, err)
	}
}

// failUpload delays the next upload. j.mu is held.
func (j *Journal) failUpload(u *uploads, err error) {
	j.failure, u.retryAt = err, time.Now().Add(u.retry.Next())
	if j.isFailing() && time.Since(u.loggedAt) > logInterval {
		u.loggedAt = time.Now()
		j.Log.Error("cannot save writes in the bucket, so they are in force but not safe; retrying", logging.Err, err)
	}
}
