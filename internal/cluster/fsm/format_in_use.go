package fsm

import (
	"fmt"

	"github.com/lictor/lictor/internal/cluster/state"
)

// versionFormatInUse is the first format version that the state records. It is also the kind of a snapshot's state.Meta from then
// on.
const versionFormatInUse = 140

func init() { register(commands{versionFormatInUse: FormatRaise{}}) }

// FormatRaise records that every server supports a format version. From then on an older release can neither apply the log nor
// restore a snapshot.
type FormatRaise struct {
	Version uint64
	Upgrade bool // the state has content, which an older release may have written
}

// Apply implements Command.
func (c FormatRaise) Apply(tx *state.Tx) error { return tx.RaiseFormat(c.Version) }

// minVersion implements versioned, also up to FormatFloor: a stopped server of any release can still be in the raft configuration.
func (c FormatRaise) minVersion() uint64 { return c.Version }

// checkFormat returns an error for a format version of a later release.
func checkFormat(version uint64) error {
	if version > FormatVersion() {
		return fmt.Errorf("the cluster uses data format %d, and this release supports at most %d: upgrade this server", version, FormatVersion())
	}
	return nil
}

// noteFormat is called before cmds are applied. It returns an error if they raise the format above that of this release.
func (f *FSM) noteFormat(cmds []Command) error {
	for _, c := range cmds {
		if raise, ok := c.(FormatRaise); ok {
			if err := checkFormat(raise.Version); err != nil {
				return err
			}
			if raise.Upgrade {
				f.Inherited.Store(true)
			}
		}
	}
	return nil
}
