package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/backup"
	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
)

// openJournal implements the settings control_plane_bucket. It sends no request.
func (s *server) openJournal() error {
	settings := s.cfg.Bucket
	if settings.Name == "" {
		return nil
	}
	bucket, err := backup.OpenBucket(context.Background(), settings.Region, settings.Name, s.cfg.DataDir)
	if err != nil {
		return fmt.Errorf("control_plane_bucket: %w", err)
	}

	s.journal = &backup.Journal{
		Bucket: bucket, Raft: s.raft, Log: logging.Named(s.log, "backup"),
		Epoch: settings.Epoch, Days: settings.Days, SnapshotInterval: settings.SnapshotInterval, OnSnapshot: s.countSnapshot,
	}
	return nil
}

// countSnapshot records a snapshot in the bucket like one that a client has saved, since the alert LictorNoRecentBackup counts those.
func (s *server) countSnapshot(began time.Time) {
	s.metrics.Since("http.operation", began,
		telemetry.Label{Name: "operation", Value: "snapshot.save"}, telemetry.Label{Name: "outcome", Value: "ok"})
}

// useJournal makes the writes of a managed server wait for its bucket.
func (s *server) useJournal(all *routes.All, api *httpserver.API) {
	if s.journal == nil {
		return
	}
	api.Bucket, api.OwnAccessor = s.journal, leader.ControlPlaneAccessor
	all.Keys.KVs.Bucket, all.Keys.Txns.Bucket = s.journal, s.journal
	all.Keys.Own = s.own
	all.Cluster.Backup, all.Attention.Backup = s.journal.Status, s.journal.Status
	s.leader.Backups = s.journal.Lead
}

func (s *server) runJournal(ctx context.Context) error {
	if s.journal == nil {
		return nil
	}
	return s.journal.Run(ctx)
}
