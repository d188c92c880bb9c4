package strict

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

// Decode decodes the first JSON value in text into v, like encoding/json, but returns an error for unknown keys. The
// error has the path of the key and the most similar field.
func Decode(text []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	err := dec.Decode(v)
	if err == nil || isTypeError(err) {
		return err
	}
	if tree, ok := readTree(text); ok {
		return cmp.Or(checker{}.value("", tree, reflect.TypeOf(v)), err)
	}
	return err
}

// CamelCase replaces keys in snake_case by the names of v's fields, and returns the errors of Decode for unknown keys.
// Keys of maps are unchanged, as is invalid JSON.
func CamelCase(text []byte, v any) ([]byte, error) {
	tree, ok := readTree(text)
	if !ok {
		return text, nil
	}
	if err := (checker{renameKeys: true}).value("", tree, reflect.TypeOf(v)); err != nil {
		return nil, err
	}
	return json.Marshal(tree)
}

func readTree(text []byte) (tree any, ok bool) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	err := dec.Decode(&tree)
	return tree, err == nil
}

// isTypeError reports whether err is about a value of another type. Those of encoding/json have the name of the field.
func isTypeError(err error) bool {
	var wrong *json.UnmarshalTypeError
	return errors.As(err, &wrong)
}

var (
	ownJSON = reflect.TypeFor[json.Unmarshaler]()
	ownText = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// checker compares a decoded value with a Go type.
type checker struct {
	renameKeys bool // replace other spellings of a field's name, in place
}

// value returns the error for the first part of a value that does not fit type t: an unknown key, or the error of an
// UnmarshalJSON method. Type errors are left to encoding/json.
func (c checker) value(at string, value any, t reflect.Type) error {
	for t.Kind() == reflect.Pointer && !t.Implements(ownJSON) {
		t = t.Elem()
	}
	list, _ := value.([]any)
	object, isObject := value.(map[string]any)
	switch own := reflect.PointerTo(t); {
	case t.Implements(ownJSON), own.Implements(ownJSON), own.Implements(ownText):
		err := jsontype.Convert(value, reflect.New(t).Interface())
		if err == nil || isTypeError(err) {
			return nil
		}
		if at != "" {
			err = fmt.Errorf("%s: %w", at, err)
		}
		return err
	case t.Kind() == reflect.Slice:
		for i := range list {
			if err := c.value(fmt.Sprintf("%s[%d]", at, i), list[i], t.Elem()); err != nil {
				return err
			}
		}
	case t.Kind() == reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(object)) {
			if err := c.value(childPath(at, key), object[key], t.Elem()); err != nil {
				return err
			}
		}
	case t.Kind() == reflect.Struct && isObject:
		return c.object(at, object, JSONFields(t))
	}
	return nil
}

func (c checker) object(at string, object map[string]any, fields Fields) error {
	for _, key := range slices.Sorted(maps.Keys(object)) {
		f, known := fields.Find(key)
		if !known || !c.renameKeys && Fold(key) != Fold(f.Name) {
			if at != "" {
				at = " in " + at
			}
			hint := Suggest(key, fields.Names...)
			if config, ok := fields.Find("Config"); hint == "" && at == "" && ok && config.Type.Kind() == reflect.Map {
				hint = `: the settings of a provider or a type belong in "Config": {…}`
			}
			return fmt.Errorf("json: unknown field %.200q%.200s%s", key, at, hint)
		}
		if c.renameKeys && key != f.Name {
			if _, twice := object[f.Name]; twice {
				return fmt.Errorf("json: duplicate key %.200q", key)
			}
			object[f.Name] = object[key]
			delete(object, key)
			key = f.Name
		}
		if err := c.value(childPath(at, key), object[key], f.Type); err != nil {
			return err
		}
	}
	return nil
}

// childPath shortens the key, since the result is part of the path of everything below it.
func childPath(at, key string) string {
	return strings.TrimPrefix(fmt.Sprintf("%s.%.200s", at, key), ".")
}
