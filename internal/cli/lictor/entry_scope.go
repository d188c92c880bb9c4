package lictor

import (
	"cmp"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// CompleteScope completes the scope of a file's entry as the servers would: with the flags, then with the scope of the token.
func CompleteScope(e *configentry.Entry, flags, token tenancy.Scope) (err error) {
	partition, namespace := cmp.Or(e.Partition, flags.Partition, token.Partition), cmp.Or(e.Namespace, flags.Namespace)
	if strings.EqualFold(partition, token.Partition) {
		namespace = cmp.Or(namespace, token.Namespace)
	}
	if e.Kind == configentry.KindServiceIntentions {
		e.Scope, err = tenancy.ParseWildcard(partition, namespace)
	} else {
		e.Scope, err = tenancy.Parse(partition, namespace)
	}
	return err
}
