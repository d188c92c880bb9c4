//go:build ci || release

package reference

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
)

// fieldValues are some of each type: a field takes at least one of them.
var fieldValues = []string{`"http"`, `"default"`, `"2030-01-01T00:00:00Z"`, `true`, `7`, `0`, `["http"]`, `[503]`, `{"protocol": "http"}`}

// needsOtherField matches the warnings about a field that works together with another one.
var needsOtherField = regexp.MustCompile(`only with Mode|listener's protocol is tcp|does not use TLS`)

// entryTables compares the kinds of config entries and their fields with what a write of an entry accepts. A field
// exists if it has a value without the warning that nothing uses the field.
func entryTables(t *testing.T) (kinds, fields *table) {
	t.Helper()
	kinds, fields = newTable("kind"), newTable("entry field")
	for _, line := range lines(t, "kinds.txt") {
		kind := line[0]
		known := slices.Contains(configentry.Kinds(), configentry.Kind(kind))
		kinds.add(kind, known)
		if !known {
			continue
		}
		for name := range strings.FieldsSeq(line[1]) {
			fields.add(kind+" "+name, slices.ContainsFunc(fieldValues, func(value string) bool {
				e, err := configentry.DecodeJSON([]byte(entryText(kind, name, value)))
				return err == nil && !slices.ContainsFunc(configentry.Warnings(e), func(w string) bool { return !needsOtherField.MatchString(w) })
			}))
		}
	}
	return kinds, fields
}

// entryText returns an entry with a single field, such as Listeners.Port. A list may have one element without brackets.
func entryText(kind, field, value string) string {
	for _, name := range slices.Backward(strings.Split(field, ".")) {
		value = `{"` + name + `": ` + value + `}`
	}
	return `{"Kind": "` + kind + `", ` + value[1:]
}
