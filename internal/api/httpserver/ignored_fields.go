package httpserver

import (
	"slices"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// anyBody accepts the structure of every route's body. The deepest one is a config entry inside a transaction.
var anyBody = strict.JSON{Depth: 34}

// Ignoring returns the route with fields of its body that may have any value, because the handler does not use them. Clients send
// back read-only fields, and write their unset values in their own way: .NET has times without a zone. The body's type still has
// to declare these fields. Each argument has the paths of strict.JSON.NullFields, as Fields returns them.
func (r Route) Ignoring(paths ...[]string) Route {
	r.ignored = slices.Concat(paths...)
	return r
}

// Fields returns the paths to fields of the object at a path. The path "" is the body itself.
func Fields(object string, names ...string) []string {
	if object == "" {
		return names
	}
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = object + "." + name
	}
	return paths
}

// Indexes returns the paths to the raft indexes of the object at a path, and to its other fields in names.
func Indexes(object string, names ...string) []string {
	return Fields(object, append(names, "CreateIndex", "ModifyIndex")...)
}

// parse calls parseText with the text of a body, and after an error once more without the values of ignored fields. Most bodies are
// valid as they are, and are parsed only once.
func (r *Request) parse(body []byte, parseText func([]byte) error) error {
	text, err := textfile.Decode(body) // encoding/json would replace invalid UTF-8 silently
	if err != nil {
		return errs.Errorf(errs.Invalid, "%s: %w", DecodeFailed, err)
	}

	err = parseText(text)
	if err == nil || len(r.row.ignored) == 0 {
		return withBodyHint(text, err)
	}

	if rest, changed := anyBody.NullFields(text, r.row.ignored); changed {
		return parseText(rest)
	}
	return withBodyHint(text, err)
}
