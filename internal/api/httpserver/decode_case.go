package httpserver

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/strict"
)

// DecodeAnyCase is Decode with support for keys in snake_case, as in configuration files.
func (r *Request) DecodeAnyCase(what string, v any) error {
	return r.ParseBody(func(text []byte) error {
		text, err := camelCase(text, v)
		if err != nil {
			return errs.Errorf(errs.Invalid, "%s: %w", what, err)
		}
		return DecodeJSON(what, text, v)
	})
}

// camelCase converts keys in snake_case to the field names of v. Keys of free-form data are unchanged, as is invalid
// JSON.
func camelCase(data []byte, v any) ([]byte, error) {
	var tree any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	if shape.Check(data) != nil || dec.Decode(&tree) != nil {
		return data, nil // DecodeJSON returns the error
	}
	tree, err := matchKeys(tree, reflect.TypeOf(v))
	if err != nil {
		return nil, err
	}
	return json.Marshal(tree)
}

var unmarshaler = reflect.TypeFor[json.Unmarshaler]()

// matchKeys converts the keys of a decoded value for the type t. shape limits the depth.
func matchKeys(value any, t reflect.Type) (any, error) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var err error
	switch value := value.(type) {
	case []any:
		if t.Kind() == reflect.Slice {
			for n := range value {
				if value[n], err = matchKeys(value[n], t.Elem()); err != nil {
					return nil, err
				}
			}
		}
	case map[string]any:
		switch {
		case t.Kind() == reflect.Map:
			for key := range value {
				if value[key], err = matchKeys(value[key], t.Elem()); err != nil {
					return nil, err
				}
			}
		case t.Kind() == reflect.Struct && !reflect.PointerTo(t).Implements(unmarshaler):
			return matchStructKeys(value, t)
		}
	}
	return value, nil
}

func matchStructKeys(object map[string]any, t reflect.Type) (any, error) {
	fields := map[string]reflect.StructField{}
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && !f.Anonymous {
			fields[strict.Fold(f.Name)] = f
		}
	}
	out := make(map[string]any, len(object))
	for key, value := range object {
		name := key
		if f, known := fields[strict.Fold(strings.ReplaceAll(key, "_", ""))]; known {
			name = f.Name
			var err error
			if value, err = matchKeys(value, f.Type); err != nil {
				return nil, err
			}
		}
		if _, twice := out[name]; twice {
			return nil, fmt.Errorf("json: duplicate key %q", key)
		}
		out[name] = value
	}
	return out, nil
}
