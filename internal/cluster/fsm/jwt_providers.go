package fsm

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checkProvidersExist returns errs.Invalid if a named jwt-provider does not exist. s is the scope of the referring
// entry.
func checkProvidersExist(tx *state.Tx, s tenancy.Scope, names []string) error {
	for _, name := range names {
		if name == tenancy.Wildcard {
			continue
		}
		if e, _, err := tx.ConfigEntry(nil, configentry.KindJWTProvider, s, name); err != nil || e == nil {
			return errs.Errorf(errs.Invalid, "JWT: there is no jwt-provider %q: write that config entry first", name)
		}
	}
	return nil
}

// checkProviderUnused returns errs.Invalid if an entry in the partition of a jwt-provider refers to the provider.
func checkProviderUnused(tx *state.Tx, s tenancy.Scope, name string) error {
	for _, k := range configentry.TokenKinds {
		all, err := tx.ConfigEntries(nil, k, tenancy.Scope{Partition: s.Partition, Namespace: tenancy.Wildcard})
		if err != nil {
			return err
		}
		for _, e := range all {
			if slices.Contains(e.JWTProviders(), tenancy.Fold(name)) {
				return errs.Errorf(errs.Invalid, "the jwt-provider %q cannot be deleted: the %s entry %q refers to it", name, k, e.Destination())
			}
		}
	}
	return nil
}
