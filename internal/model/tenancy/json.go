package tenancy

import (
	"strconv"

	"github.com/lictor/lictor/internal/lib/jsonappend"
)

// AppendIndexes appends the end of a JSON object: the scope, unless default, and the indexes. For an imported object it is
// the importing scope.
func AppendIndexes(b []byte, s Scope, create, modify uint64) []byte {
	if name := OmitDefault(s.Namespace); name != "" {
		b = jsonappend.String(append(b, `,"Namespace":`...), name)
	}
	if name := OmitDefault(s.Importing().Partition); name != "" {
		b = jsonappend.String(append(b, `,"Partition":`...), name)
	}
	b = strconv.AppendUint(append(b, `,"CreateIndex":`...), create, 10)
	b = strconv.AppendUint(append(b, `,"ModifyIndex":`...), modify, 10)
	return append(b, '}')
}

// OmitDefault returns "" for the default partition or namespace, for JSON fields that are omitted then.
func OmitDefault(name string) string {
	if name == DefaultName {
		return ""
	}
	return name
}
