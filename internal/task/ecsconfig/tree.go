package ecsconfig

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/lictor/lictor/internal/lib/textfile"
)

// tree is a decoded JSON configuration. Its methods accept paths such as service.port.
type tree map[string]any

func decodeTree(text []byte) (tree, error) {
	text, err := textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	if text, err = normalizeJSON(text); err != nil {
		return nil, err
	}
	var t tree
	if json.Unmarshal(text, &t) != nil || t == nil {
		return nil, errors.New("must be a JSON object")
	}
	return t, nil
}

func (t tree) get(path string) any {
	key, rest, nested := strings.Cut(path, ".")
	if !nested {
		return t[key]
	}
	section, _ := t[key].(map[string]any)
	return tree(section).get(rest)
}

// set stores a value. It leaves a section that is not an object for the schema to reject.
func (t tree) set(path string, value any) {
	key, rest, nested := strings.Cut(path, ".")
	if !nested {
		t[key] = value
		return
	}
	if t[key] == nil {
		t[key] = map[string]any{}
	}
	if section, ok := t[key].(map[string]any); ok {
		tree(section).set(rest, value)
	}
}

func (t tree) setDefault(path string, value any) {
	if t.get(path) == nil {
		t.set(path, value)
	}
}

// remove deletes values, and the sections that become empty.
func (t tree) remove(paths ...string) {
	for _, path := range paths {
		key, rest, nested := strings.Cut(path, ".")
		section, _ := t[key].(map[string]any)
		if nested {
			tree(section).remove(rest)
		}
		if !nested || t[key] == nil || section != nil && len(section) == 0 {
			delete(t, key)
		}
	}
}
