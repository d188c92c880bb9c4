package discoverychain

import (
	"github.com/lictor/lictor/internal/lib/filter"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// CheckSubsets returns errs.Invalid if the filter of a subset is not valid for instances.
func CheckSubsets(r *configentry.ServiceResolver) error {
	for name, subset := range r.Subsets {
		if _, err := filter.Parse(subset.Filter, catalog.ServiceHealth{}); err != nil {
			return invalid("Filter for subset %q is not a valid expression: %v", name, err)
		}
	}
	return nil
}
