package configdir

import (
	"context"
	"net/http"
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
)

// markShared finds the files of proxy-defaults that the token may write only if the entry keeps its owner: the operator of a
// namespace changes its own names and nothing else. Other errors are left to the dry run of the whole plan.
func (s *servers) markShared(ctx context.Context, files, stored []*entry, owner string) {
	for _, wanted := range files {
		if wanted.Kind != configentry.KindProxyDefaults {
			continue
		}
		change := step{verb: configentry.VerbSet, wanted: wanted}
		if i := slices.IndexFunc(stored, func(e *entry) bool { return e.id() == wanted.id() }); i >= 0 {
			change.stored = stored[i]
		}
		if change.stored != nil && change.stored.owner == owner || !hasCallerNames(wanted) && !hasCallerNames(change.stored) {
			continue
		}
		try := func(shared bool) error {
			wanted.shared = shared
			_, err := s.txn(ctx, (&plan{owner: owner}).operations([]step{change}), "dry-run", "authorize")
			return err
		}
		wanted.shared = status(try(false)) == http.StatusForbidden && try(true) == nil
	}
}

func hasCallerNames(e *entry) bool {
	return e != nil && e.ProxyDefaults != nil &&
		slices.ContainsFunc(e.ProxyDefaults.Names, func(n configentry.Name) bool { return n.CallerNamespace != "" })
}
