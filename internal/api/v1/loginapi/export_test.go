package loginapi

import (
	"context"

	"github.com/hashicorp/go-memdb"
)

// Opened returns how many verifiers are open.
func (v *Verifiers) Opened() int { return len(v.open) }

// Unexported names for the tests.
const CachedVerifiers = cachedVerifiers
const MaxDenied = maxDenied
const DeniedLifetime = deniedLifetime
const ShownRules = maxRules
const ShownText = maxText

// RefreshKeys is one round of Run.
func (e *AuthMethods) RefreshKeys(ctx context.Context, changed memdb.WatchSet) error {
	return e.refreshKeys(ctx, changed)
}
