package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() { register(commands{143: IntentionModeSet{}}) }

// IntentionModeSet switches a destination to audit mode or back. Enforcing a wildcard also ends audit mode for all services that it
// covers.
type IntentionModeSet struct {
	Destination configentry.Service
	Audit       bool
	// Explicit stores the mode enforce, and leaves it in the entries that a wildcard covers. Without it, as in the log of earlier
	// releases, the mode is stored only where the destination would inherit audit mode.
	Explicit bool        `codec:",omitempty"`
	Author   *acl.Author `codec:",omitempty"`
	KeepJWT  bool        `codec:",omitempty"` // as in IntentionDelete
}

func (c IntentionModeSet) precheck(tx *state.Tx) error {
	d := c.Destination
	return checkEntryName(tx, &configentry.Entry{Kind: configentry.KindServiceIntentions, Name: d.Name, Scope: d.Scope})
}

// Apply implements Command and returns errs.Invalid if the scope does not exist.
func (c IntentionModeSet) Apply(tx *state.Tx) error {
	d := c.Destination
	if err := checkEntryScope(tx, d.Scope); err != nil {
		return err
	}
	if c.Audit {
		return c.put(tx, d, configentry.Audit)
	}
	if d.Name == tenancy.Wildcard {
		covered, err := tx.ConfigEntries(nil, configentry.KindServiceIntentions, d.Scope)
		for _, e := range covered {
			if m := e.ServiceIntentions.Mode; err == nil && (m == configentry.Audit || m != "" && !c.Explicit) {
				err = c.put(tx, e.Destination(), "")
			}
		}
		if err != nil {
			return err
		}
	}
	inherits, err := InheritsAudit(tx, d)
	if err != nil {
		return err
	}
	if inherits || c.Explicit {
		return c.put(tx, d, configentry.Enforce)
	}
	return c.put(tx, d, "")
}

func (c IntentionModeSet) put(tx *state.Tx, d configentry.Service, m configentry.Mode) error {
	old, _, err := tx.ConfigEntry(nil, configentry.KindServiceIntentions, d.Scope, d.Name)
	if err != nil {
		return err
	}
	tx.NoteAuthor(c.Author, configentry.KindServiceIntentions, d.Scope, d.Name)
	if e := old.WithMode(d, m); e != nil && (c.KeepJWT || !hasOnlyJWT(e)) {
		return tx.PutConfigEntry(*e)
	}
	return tx.DeleteConfigEntry(configentry.KindServiceIntentions, d.Scope, d.Name)
}

// InheritsAudit reports whether a destination is in audit mode unless it has a mode of its own.
func InheritsAudit(tx *state.Tx, d configentry.Service) (bool, error) {
	wider, ok := d.Wider()
	if !ok {
		return false, nil
	}
	entries, _, err := tx.IntentionsTo(nil, wider.Scope, wider.Name)
	return configentry.Audits(entries, wider), err
}

// keepEnforce keeps the mode "enforce" of old if e has no mode and would inherit audit mode. The log of earlier releases relies
// on it.
func keepEnforce(tx *state.Tx, e, old *configentry.Entry) error {
	if old == nil || old.ServiceIntentions.Mode != configentry.Enforce || e.ServiceIntentions.Mode != "" {
		return nil
	}
	inherits, err := InheritsAudit(tx, e.Destination())
	if inherits {
		*e = *e.WithMode(e.Destination(), configentry.Enforce)
	}
	return err
}
