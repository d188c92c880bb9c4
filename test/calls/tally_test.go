//go:build linux && (ci || release)

package calls

import (
	"fmt"

	"github.com/lictor/lictor/test/support/workload"
)

// tally compares calls through the mesh with direct ones.
type tally struct{ mesh, direct workload.Count }

func (t tally) plus(other tally) tally {
	t.mesh.Failed += other.mesh.Failed
	t.mesh.Calls += other.mesh.Calls
	t.direct.Failed += other.direct.Failed
	t.direct.Calls += other.direct.Calls
	return t
}

func (t tally) String() string {
	return fmt.Sprintf("%s calls fail through the mesh, %s directly", t.mesh, t.direct)
}

// worse reports whether more calls fail through the mesh than chance explains.
func (t tally) worse() bool { return t.mesh.WorseThan(t.direct) }
