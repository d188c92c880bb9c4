package fsm

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checkGroups returns errs.Invalid if e names a sameness group that does not exist in its partition, or is a second group
// there, or if an intention would have too many sources. Unlike most rules it is part of Apply, so that it holds for
// commands of one batch too.
func checkGroups(tx *state.Tx, e *configentry.Entry) error {
	if e.SamenessGroup != nil {
		return checkGroup(tx, e)
	}
	for _, name := range requiredGroups(e) {
		g, _, err := tx.ConfigEntry(nil, configentry.KindSamenessGroup, e.Scope, name)
		if err != nil || g == nil {
			return errs.Errorf(errs.Invalid, "there is no sameness-group %q in partition %q: write that config entry first", name, e.Partition)
		}
		if err := checkSources(e, g); err != nil {
			return err
		}
	}
	return nil
}

// checkGroup returns errs.Invalid if the partition of the sameness group e has another group. Each has to include the
// partition itself, and a partition or peer can be a member of one group.
func checkGroup(tx *state.Tx, e *configentry.Entry) error {
	all, err := tx.ConfigEntries(nil, configentry.KindSamenessGroup, e.Scope)
	for _, other := range all {
		if !tenancy.SameName(other.Name, e.Name) {
			return errs.Errorf(errs.Invalid,
				"partition %q belongs to the sameness-group %q already: a partition or peer can be a member of only one group", e.Partition, other.Name)
		}
	}
	if err != nil {
		return err
	}
	intentions, err := tx.ConfigEntries(nil, configentry.KindServiceIntentions, tenancy.Scope{Partition: e.Partition, Namespace: tenancy.Wildcard})
	for _, i := range intentions {
		if err := checkSources(i, e); err != nil {
			return err
		}
	}
	return err
}

// checkSources returns errs.Invalid if the service-intentions e have more than configentry.MaxSources with the members of
// their sameness group g in its place: proxies get a rule for each. Other kinds have no sources.
func checkSources(e, g *configentry.Entry) error {
	if e.ServiceIntentions == nil {
		return nil
	}
	count, members := len(e.ServiceIntentions.Sources), len(g.SamenessGroup.InOrder(g.Partition))
	for i := range e.ServiceIntentions.Sources {
		if e.ServiceIntentions.Sources[i].SamenessGroup != "" {
			count += members - 1
		}
	}
	if count > configentry.MaxSources {
		return errs.Errorf(errs.Invalid, "the intentions of %q would have %d sources, because each member of "+
			"the sameness-group %q counts as one source: the limit is %d",
			e.Destination(), count, g.Name, configentry.MaxSources)
	}
	return nil
}

// checkGroupUnused returns errs.Invalid if an entry of the partition names a sameness group.
func checkGroupUnused(tx *state.Tx, s tenancy.Scope, name string) error {
	for _, k := range []configentry.Kind{configentry.KindServiceResolver, configentry.KindServiceIntentions, configentry.KindExportedServices} {
		all, err := tx.ConfigEntries(nil, k, tenancy.Scope{Partition: s.Partition, Namespace: tenancy.Wildcard})
		if err != nil {
			return err
		}
		for _, e := range all {
			if slices.Contains(e.SamenessGroups(), tenancy.Fold(name)) {
				return errs.Errorf(errs.Invalid, "the sameness-group %q cannot be deleted: the %s entry %q refers to it", name, k, e.Destination())
			}
		}
	}
	return nil
}

// dropGroup deletes a sameness group that entries may still name. The transaction has to call checkGroupUnused later.
func dropGroup(tx *state.Tx, c *ConfigEntryDelete) error {
	old, _, err := tx.ConfigEntry(nil, c.Kind, c.Scope, c.Name)
	if err != nil {
		return err
	}
	if c.Compare && (old == nil || old.ModifyIndex != c.IfIndex) {
		return ErrChanged
	}
	tx.NoteAuthor(c.Author, c.Kind, c.Scope, c.Name)
	return tx.DeleteConfigEntry(c.Kind, c.Scope, c.Name)
}

// requiredGroups returns the sameness groups that have to exist before e. Exported services may be written before the
// group, as before a peering.
func requiredGroups(e *configentry.Entry) []string {
	if e.Kind == configentry.KindExportedServices {
		return nil
	}
	return e.SamenessGroups()
}
