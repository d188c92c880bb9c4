package agent

import (
	"path/filepath"
	"strconv"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/lib/logging"
)

// openAudit opens the audit log, nil if disabled.
func openAudit(cfg config.Config, opts Options) (*audit.Log, error) {
	if !cfg.Audit.Enabled {
		return nil, nil
	}
	c := audit.Config{Host: cfg.NodeName, Log: logging.Named(opts.Log, "audit")}
	if cfg.DataDir != "" {
		c.KeyFile = filepath.Join(cfg.DataDir, "audit.key")
	}
	for _, s := range cfg.Audit.Sinks {
		c.Sinks = append(c.Sinks, s.Sink())
	}
	return audit.Open(c)
}

// reopenAudit reopens the files of the audit log after an external rotation.
func (b *base) reopenAudit() error {
	if b.audit == nil {
		return nil
	}
	return b.audit.Reopen()
}

// closeAudit closes the audit log after the last operation.
func (b *base) closeAudit() {
	if b.audit != nil {
		b.audit.Close()
	}
}

// auditStats returns the audit section of consul info.
func (b *base) auditStats() map[string]string {
	if b.audit == nil {
		return map[string]string{"enabled": "false"}
	}
	counts := b.audit.Stats()
	return map[string]string{
		"enabled": "true",
		"written": strconv.FormatUint(counts.Written, 10),
		"lost":    strconv.FormatUint(counts.Lost, 10),
	}
}
