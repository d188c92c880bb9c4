package agent

import (
	"cmp"
	"net/http"

	"github.com/lictor/lictor/internal/agent/ui"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/inprocess"
)

// ui returns the web UI if enabled.
func (b *base) ui() httpserver.UI {
	if !b.cfg.UIEnabled {
		return httpserver.UI{}
	}
	path := cmp.Or(b.cfg.UIPath, "/ui/")
	return httpserver.UI{Path: path, Serve: func(api http.Handler) http.Handler {
		return ui.New(ui.Config{
			Path: path, API: &inprocess.Transport{Handler: api}, ACLs: b.cfg.ACL.Enabled, Datacenter: b.cfg.Datacenter, NodeName: b.cfg.NodeName,
			Dashboard: b.cfg.UIDashboards["service"],
			MaxForm:   8 * b.cfg.Limits.KVMaxValueSize, // a line break needs six bytes in a form
		})
	}}
}
