package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/silence"
)

func init() { register(commands{state.VersionSilences: SilenceSet{}}) }

// SilenceSet creates or replaces the silence of a service. One that has expired ends it.
type SilenceSet struct {
	Silence silence.Silence
	Prune   time.Time // the silences of the namespace that have expired before are removed
}

// Apply implements Command. It returns errs.Invalid if the scope does not exist, or has too many silences.
func (c SilenceSet) Apply(tx *state.Tx) error {
	if err := tx.CheckScope(c.Silence.Scope); err != nil {
		return err
	}
	all, err := tx.Silences(nil, c.Silence.Scope)
	if err != nil {
		return err
	}

	others := 0
	for _, s := range all {
		if s.Expires.Before(c.Prune) {
			if err := tx.DeleteSilence(s.Scope, s.Service); err != nil {
				return err
			}
		} else if s.Service != c.Silence.Service {
			others++
		}
	}
	if others >= silence.MaxSilences {
		return errs.Errorf(errs.Invalid, "the namespace has %d silences, which is the limit", others)
	}
	return tx.PutSilence(c.Silence)
}
