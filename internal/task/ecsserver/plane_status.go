package ecsserver

import (
	"context"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/recovery"
)

const (
	writeCheckKey = "lictor/control-plane/write-check"
	recoveredTime = 15 * time.Minute // for which the status line reports a recovery
)

// completeStatus adds the values of the control plane to a status line.
func (p *plane) completeStatus(ctx context.Context, line *status, leader bool) {
	if leader {
		line.SettingsFailed = new(p.failed.count())
		defer p.addSigning(ctx, line) // last, so that it takes no time from the write
	}
	line.WriteFailed, line.Recovered = new(1), new(0)
	if r := p.record.Load(); r != nil && time.Since(r.Recovered) < recoveredTime {
		line.Recovered = new(1)
	}
	var uploads recovery.Backup
	if leader && p.get(ctx, recovery.BackupPath, "", &uploads) == nil && !uploads.SnapshotTime.IsZero() {
		line.BackupAgeMinutes = new(int(time.Since(uploads.SnapshotTime).Minutes()))
	}
	if !p.hasJoined() { // a starting task has no clients
		line.WriteFailed = nil
		return
	}
	for range 2 { // a change of the leader fails a write under way
		pair := &api.KVPair{Key: writeCheckKey, Value: []byte(time.Now().UTC().Format(time.RFC3339))}
		err := retryDenied(ctx, func() error {
			_, err := p.client.KV().Put(pair, new(api.WriteOptions).WithContext(ctx))
			return err
		})
		if err == nil {
			line.HasLeader = 1
			if uploads.Error == "" { // this write does not wait for the bucket, but those of users do
				line.WriteFailed = new(0)
			}
			return
		}
	}
}
