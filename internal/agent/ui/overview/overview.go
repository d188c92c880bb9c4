// Package overview has the start page with the state of the cluster, and the service map: allowed calls and actual
// calls.
package overview

import (
	"embed"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

//go:embed *.html
var templates embed.FS

// Pages of this package.
var Pages = frame.Set{Templates: templates, Pages: []frame.Page{
	{Path: "", Title: "Overview", Group: "Mesh", Show: showStart, Do: changeFault, Shared: true},
	{Path: "map", Title: "Map", Group: "Mesh", Show: showMap, Shared: true},
	{Path: "call", Title: "Calls", Parent: "map", Show: showCall, Do: changeCall},
	{Path: "finding", Title: "Finding", Show: showFinding},
	{Path: "security", Title: "Security review", Show: showSecurityReview},
	{Path: "refused", Title: "Refused login", Show: showRefused, Do: addRule},
}}
