package observed

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

// OldPath has the connections of a caller to the addresses that the names of a service have without the name table. Typically they are
// in a pool that was opened before the names were published. No proxy observes their calls.
type OldPath struct {
	Source, Destination configentry.Service // the calling and the called service
	Connections         int                 `json:",omitempty"` // that are open
	Unknown             int                 `json:",omitempty"` // number of tasks of Source that cannot report theirs
}

func oldPathWarnings(paths []OldPath) (all []string) {
	var unknown []string
	for _, p := range paths {
		if p.Connections > 0 {
			open := fmt.Sprintf("%d open connections to %s that bypass", p.Connections, p.Destination)
			if p.Connections == 1 {
				open = fmt.Sprintf("1 open connection to %s that bypasses", p.Destination)
			}
			all = append(all, fmt.Sprintf("%s has %s the mesh: redeploy %[1]s, so that its calls are observed.", p.Source, open))
		}
		if p.Unknown > 0 {
			unknown = append(unknown, p.Source.String())
		}
	}
	if slices.Sort(unknown); len(unknown) > 0 {
		all = append(all, fmt.Sprintf("Tasks of %s cannot report whether their connections bypass the mesh: "+
			"redeploy those that started before the names were published.", strings.Join(slices.Compact(unknown), ", ")))
	}
	return all
}
