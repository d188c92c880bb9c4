// Package ui is the web UI of an agent. Package frame has the login, the layout and the rendering of pages; packages
// objects and overview have the pages.
package ui

import (
	"net/http"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/agent/ui/overview"
)

// Config configures the UI.
type Config = frame.Config

// New returns the handler for all paths below Config.Path.
func New(cfg Config) http.Handler {
	return frame.New(cfg, overview.Pages, objects.Pages, overview.Enforcement, overview.Revocation)
}
