package fsm

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/kv"
)

// maxSharedRowBytes bounds rows with contributions of many requests: the tags of a service, the intentions of a
// destination. The size of a single request is bounded elsewhere.
const maxSharedRowBytes = 8 << 20

// prechecked commands can be rejected before they are proposed: because a shared row would become too large, or because
// the result would be invalid although earlier releases stored it. precheck returns errs.Invalid in both cases.
type prechecked interface {
	precheck(tx *state.Tx) error
}

// Precheck validates a command before it is proposed. It returns errs.Invalid if a shared row would become too large or
// a stored object would be unusable, and the error of CheckFormatVersion if a server of the cluster is too old to
// apply the command, which would stop that server or make its state differ. These checks are no part of Apply, which
// must give the same result on servers of all versions.
func (f *FSM) Precheck(c Command) error {
	if err := f.CheckCondition(c); err != nil {
		return err
	}
	c = withoutCondition(c)
	if n := minVersion(c); n > 0 && f.CheckFormatVersion != nil {
		if err := f.CheckFormatVersion(n); err != nil {
			return err
		}
	}
	if g, ok := c.(prechecked); ok {
		return g.precheck(f.store.Latest())
	}
	return nil
}

func (c Register) precheck(tx *state.Tx) error {
	if c.Instance == nil {
		return nil
	}
	if err := checkInstanceName(tx, c.Instance); err != nil {
		return err
	}
	return checkTagsSize(tx, c.Instance)
}

func (c Txn) precheck(tx *state.Tx) error {
	for _, op := range c.Ops {
		if op.Service == nil || op.Service.Verb != kv.Set && op.Service.Verb != kv.CAS {
			continue
		}
		if err := checkInstanceName(tx, &op.Service.Service); err != nil {
			return err
		}
		if err := checkTagsSize(tx, &op.Service.Service); err != nil {
			return err
		}
	}
	return nil
}

// checkTagsSize bounds the tags of a service, which are stored together for all instances.
func checkTagsSize(tx *state.Tx, i *catalog.Instance) error {
	name, err := tx.ServiceName(i.Scope, i.Service.Service)
	if err != nil || name == nil {
		return err
	}
	added := slices.DeleteFunc(slices.Clone(i.Tags), func(tag string) bool {
		_, found := slices.BinarySearch(name.Tags, tag)
		return found
	})
	if len(added) > 0 && tagsSize(name.Tags)+tagsSize(added) > maxSharedRowBytes {
		return errs.Errorf(errs.Invalid, "the instances of service %q have too many tags: more than %d bytes together", name.Name, maxSharedRowBytes)
	}
	return nil
}

func tagsSize(tags []string) (sum int) {
	for _, tag := range tags {
		sum += len(tag) + 1
	}
	return sum
}

func (c IntentionSet) precheck(tx *state.Tx) error {
	if err := c.Source.CheckPermissions(); err != nil {
		return err
	}
	d := c.Destination
	if err := checkProvidersExist(tx, d.Scope, c.Source.JWTProviders()); err != nil {
		return err
	}
	old, _, err := tx.ConfigEntry(nil, configentry.KindServiceIntentions, d.Scope, d.Name)
	if err == nil && old == nil {
		err = checkEntryName(tx, &configentry.Entry{Kind: configentry.KindServiceIntentions, Name: d.Name, Scope: d.Scope})
	}
	if err != nil || old == nil {
		return err
	}
	was := old.Source(c.Source.Service())
	if c.IfID != "" {
		was = old.SourceByID(c.IfID)
	}
	var sizes [3]int
	for i, v := range []any{old, was, c.Source} {
		data, err := marshal(v)
		if err != nil {
			return err
		}
		sizes[i] = len(data)
	}
	if added := sizes[2] - sizes[1]; added > 0 && sizes[0]+added > maxSharedRowBytes {
		return errs.Errorf(errs.Invalid, "service %q has too many intentions: more than %d bytes together", d.Name, maxSharedRowBytes)
	}
	return nil
}
