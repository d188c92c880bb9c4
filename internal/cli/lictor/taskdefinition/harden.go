package taskdefinition

import (
	"errors"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// imageUser is the user of the images. AWS Config takes a container without a user for root.
const imageUser = "65532"

// hardens reports whether the containers of a sidecar are read-only and not root where they can be.
func (d *decorator) hardens() bool { return d.Harden == nil || *d.Harden }

func (d *decorator) checkHarden() error {
	if d.Harden != nil && *d.Harden && d.Kind != sidecarKind {
		return errors.New("harden: only a sidecar supports it: use -kind sidecar, or remove the setting")
	}
	return nil
}

// noteNewlyReadOnly notes the containers that were writable in the input. A run cannot inherit harden = false, since that leaves no
// mark.
func (d *decorator) noteNewlyReadOnly(added []container) {
	var names []string
	for _, c := range added {
		wasWritable := func(old taskdef.Container) bool { return old.Name == c.Name && !old.ReadonlyRootFilesystem }
		if c.ReadOnly && slices.ContainsFunc(d.earlierHelpers, wasWritable) {
			names = append(names, c.Name)
		}
	}
	if len(names) > 0 && d.Harden == nil {
		d.note("unlike in the input, the root file system of %s is read-only; -harden=false keeps it writable", strings.Join(names, " and "))
	}
}
