package strict

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Decode decodes the first JSON value in text into v, like encoding/json, but returns an error for unknown keys. The
// error has the path of the key and the most similar field.
func Decode(text []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	err := dec.Decode(v)
	var kind *json.UnmarshalTypeError // contains the field name
	var tree any
	if err == nil || errors.As(err, &kind) || json.Unmarshal(text, &tree) != nil {
		return err
	}
	if found := unknownKey("", tree, reflect.TypeOf(v)); found != nil {
		return found
	}
	return err
}

var (
	ownJSON = reflect.TypeFor[json.Unmarshaler]()
	ownText = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// unknownKey returns the error for the first part of a value that does not fit type t: an unknown key, or the error of
// an UnmarshalJSON method.
func unknownKey(at string, value any, t reflect.Type) error {
	for t.Kind() == reflect.Pointer && !t.Implements(ownJSON) {
		t = t.Elem()
	}
	switch own := reflect.PointerTo(t); {
	case t.Implements(ownJSON), own.Implements(ownJSON), own.Implements(ownText):
		text, err := json.Marshal(value)
		if err == nil {
			err = json.Unmarshal(text, reflect.New(t).Interface())
		}
		if err != nil && at != "" {
			err = fmt.Errorf("%s: %w", at, err)
		}
		return err
	case t.Kind() == reflect.Slice:
		list, _ := value.([]any)
		for i := range list {
			if err := unknownKey(fmt.Sprintf("%s[%d]", at, i), list[i], t.Elem()); err != nil {
				return err
			}
		}
	case t.Kind() == reflect.Map, t.Kind() == reflect.Struct:
		object, _ := value.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(object)) {
			inner, err := partOf(t, at, key)
			if err == nil {
				err = unknownKey(strings.TrimPrefix(fmt.Sprintf("%s.%.200s", at, key), "."), object[key], inner) // the path of all errors in this object
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// partOf returns the type of the value under a key in type t.
func partOf(t reflect.Type, at, key string) (reflect.Type, error) {
	if t.Kind() == reflect.Map {
		return t.Elem(), nil
	}
	var names []string
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || !f.IsExported() || f.Anonymous && name == "" {
			continue
		}
		if name == "" {
			name = f.Name
		}
		if Fold(name) == Fold(key) {
			return f.Type, nil
		}
		names = append(names, name)
	}
	if at != "" {
		at = " in " + at
	}
	return nil, fmt.Errorf("json: unknown field %.200q%.200s%s", key, at, Suggest(key, names...))
}
