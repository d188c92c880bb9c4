package config

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/strict"
)

// values are settings by their dotted key with labels: acl.enabled, audit.sink[stdout].type.
type values map[string]setting

// setting is a value with the Go type of the field's kind: string for text and duration, bool, int64, float64,
// []string, map[string]string, []any, *object.
type setting struct {
	field *field
	value any
}

// schema is the table of fields as a tree of levels.
type schema struct {
	field *field
	child map[string]*schema
	each  *schema // schema of each block, for labeled blocks
}

// newSchema builds the tree of keys. A key with a trailing * accepts every name with the prefix.
func newSchema(fields []field) *schema {
	root := &schema{}
	for i := range fields {
		at := root
		for _, part := range splitKey(fields[i].key) {
			name, labelled := strings.CutSuffix(part, "[*]")
			at = at.descend(name)
			if labelled {
				if at.each == nil {
					at.each = &schema{}
				}
				at = at.each
			}
		}
		at.field = &fields[i]
	}
	return root
}

// splitKey splits a dotted key; a dot before a digit belongs to the name (disable_compat_1.9).
func splitKey(key string) []string {
	var parts []string
	start := 0
	for i := range len(key) - 1 {
		if key[i] == '.' && (key[i+1] < '0' || key[i+1] > '9') {
			parts = append(parts, key[start:i])
			start = i + 1
		}
	}
	return append(parts, key[start:])
}

func (s *schema) descend(name string) *schema {
	if s.child == nil {
		s.child = map[string]*schema{}
	}
	if s.child[name] == nil {
		s.child[name] = &schema{}
	}
	return s.child[name]
}

// find returns the schema of a key in any case, nil for an unknown key, and the key's spelling in the schema.
func (s *schema) find(key string) (*schema, string) {
	if c, ok := s.child[key]; ok {
		return c, key
	}
	for known, c := range s.child {
		if p, ok := strings.CutSuffix(known, "*"); ok && strings.HasPrefix(key, p) {
			return c, key
		}
		if strings.EqualFold(known, key) {
			return c, known
		}
	}
	return nil, key
}

// decoder converts a parsed file to values, and collects errors.
type decoder struct {
	out        values
	old        values   // values of deprecated keys, under the new keys
	warnings   []string // about deprecated keys
	unknown    problems // unknown or repeated keys
	wrongTypes wrongTypes
}

// decode checks obj against the schema. It returns wrongTypes or problems as its error.
func (s *schema) decode(obj *object) (values, []string, error) {
	d := &decoder{out: values{}, old: values{}}
	d.level(s, "", obj)
	if len(d.wrongTypes) > 0 {
		return nil, nil, d.wrongTypes
	}
	if err := d.unknown.err(); err != nil {
		return nil, nil, err
	}
	d.old.merge(d.out)
	return d.old, d.warnings, nil
}

func (d *decoder) level(s *schema, prefix string, obj *object) {
	seen := map[string]bool{}
	for _, key := range obj.Keys {
		v := obj.At[key]
		c, key := s.find(key)
		name := join(prefix, key)
		twice := seen[key]
		seen[key] = true
		switch {
		case twice:
			d.unknown.add("duplicate config key %s", name)
		case c == nil:
			d.invalid(name, key, maps.Keys(s.child))
		case v == nil: // JSON null counts as missing
		case c.field != nil:
			d.leaf(c.field, name, v)
		case c.each != nil:
			d.labelled(c.each, name, v)
		default:
			d.object(c, name, v)
		}
	}
}

// maxSuggestions is the maximum number of unknown keys with a suggested correction. A file with more errors is probably no
// configuration.
const maxSuggestions = 20

// invalid reports a key that is not in names.
func (d *decoder) invalid(name, key string, names iter.Seq[string]) {
	meant := ""
	if len(d.unknown) < maxSuggestions {
		meant = strict.Suggest(key, slices.Sorted(names)...)
	}
	if strings.EqualFold(name, "kind") {
		meant = ": if the file is a config entry, use consul config write or lictor apply"
	}
	d.unknown.add("invalid config key %s%s", name, meant)
}

// object decodes v, which must be a single object.
func (d *decoder) object(s *schema, name string, v any) {
	if o, ok := d.single(name, v); ok {
		d.level(s, name, o.(*object))
	}
}

// labelled decodes each object in v by its label.
func (d *decoder) labelled(s *schema, name string, v any) {
	var all blocks
	switch v := v.(type) {
	case *object:
		all = blocks{v}
	case blocks:
		all = v
	case []any: // blocks in JSON written by templates
		for _, e := range v {
			o, ok := e.(*object)
			if !ok {
				d.wrong("'%s' expected a map, got '%s'", name, typeName(e))
				return
			}
			all = append(all, o)
		}
	default:
		d.wrong("'%s' expected a map, got '%s'", name, typeName(v))
		return
	}
	seen := map[string]bool{}
	for _, o := range all {
		for _, label := range o.Keys {
			inner := fmt.Sprintf("%s[%s]", name, label)
			if seen[label] {
				d.unknown.add("duplicate config key %s", inner)
				continue
			}
			seen[label] = true
			d.object(s, inner, o.At[label])
		}
	}
}

func (d *decoder) leaf(f *field, name string, v any) {
	got, ok := d.value(f, name, v)
	if !ok {
		return
	}
	switch {
	case f.replacement == "":
		d.out[name] = setting{f, got}
	case f.replacement == "-":
		d.warnings = append(d.warnings, fmt.Sprintf("config key %q is deprecated and should be removed", name))
	default:
		d.warnings = append(d.warnings, fmt.Sprintf("The '%s' field is deprecated. Use the '%s' field instead.", name, f.replacement))
		if s, isText := got.(string); isText && f.convert != nil {
			got = f.convert(s)
		}
		d.old[f.replacement] = setting{byKey[f.replacement], got}
	}
}

// value checks that v has the type of f.
func (d *decoder) value(f *field, name string, v any) (any, bool) {
	switch f.kind {
	case text, duration:
		return scalar[string](d, f, name, "string", v)
	case boolean:
		return scalar[bool](d, f, name, "bool", v)
	case integer:
		if x, ok := v.(float64); ok && x == math.Trunc(x) && math.Abs(x) < 1<<53 {
			v = int64(x)
		}
		return scalar[int64](d, f, name, "int", v)
	case number:
		if x, ok := v.(int64); ok {
			v = float64(x)
		}
		return scalar[float64](d, f, name, "float64", v)
	case list:
		return d.strings(f, name, v)
	case table:
		return d.table(f, name, v)
	case objects:
		list, ok := d.objects(name, v)
		if ok && f.defines != nil {
			return d.defined(f, name, list.([]any)), true
		}
		return list, ok
	}
	return d.single(name, v)
}

// single returns a single object: a block without repetition, or a map. Templates write a block in JSON as a list with
// one element.
func (d *decoder) single(name string, v any) (any, bool) {
	if list, ok := v.([]any); ok && len(list) == 1 {
		if o, ok := list[0].(*object); ok {
			return o, true
		}
	}
	switch v := v.(type) {
	case *object:
		return v, true
	case blocks:
		d.unknown.add("duplicate config key %s", name)
	default:
		d.wrong("'%s' expected a map, got '%s'", name, typeName(v))
	}
	return nil, false
}

// objects returns a list of objects, or the repeated blocks of a key.
func (d *decoder) objects(name string, v any) (any, bool) {
	switch v := v.(type) {
	case *object:
		return []any{v}, true
	case blocks:
		all := make([]any, len(v))
		for i := range v {
			all[i] = v[i]
		}
		return all, true
	case []any:
		for i, e := range v {
			if _, ok := e.(*object); !ok {
				d.wrong("'%s[%d]' expected a map, got '%s'", name, i, typeName(e))
				return nil, false
			}
		}
		return v, true
	}
	d.wrong("'%s': source data must be an array or slice, got %s", name, typeName(v))
	return nil, false
}

func (d *decoder) wrong(format string, args ...any) {
	d.wrongTypes = append(d.wrongTypes, fmt.Sprintf(format, args...))
}

func scalar[T any](d *decoder, f *field, name, want string, v any) (any, bool) {
	if x, ok := v.(T); ok {
		return x, true
	}
	shown := "…"
	switch v.(type) {
	case string, bool, int64, float64:
		if shown = fmt.Sprint(v); f.secret() {
			shown = "<hidden>"
		}
	}
	d.wrong("'%s' expected type '%s', got unconvertible type '%s', value: '%s'", name, want, typeName(v), shown)
	return nil, false
}

func (d *decoder) strings(f *field, name string, v any) (any, bool) {
	items, ok := v.([]any)
	if !ok {
		d.wrong("'%s': source data must be an array or slice, got %s", name, typeName(v))
		return nil, false
	}
	out := make([]string, 0, len(items))
	for i, item := range items {
		s, ok := scalar[string](d, f, fmt.Sprintf("%s[%d]", name, i), "string", item)
		if !ok {
			return nil, false
		}
		out = append(out, s.(string))
	}
	return out, true
}

func (d *decoder) table(f *field, name string, v any) (any, bool) {
	single, ok := d.single(name, v)
	if !ok {
		return nil, false
	}
	o := single.(*object)
	out := make(map[string]string, len(o.Keys))
	for _, key := range slices.Sorted(slices.Values(o.Keys)) {
		s, ok := scalar[string](d, f, fmt.Sprintf("%s[%s]", name, key), "string", o.At[key])
		if !ok {
			return nil, false
		}
		out[key] = s.(string)
	}
	return out, true
}

// typeName names the type of a parsed value as the messages about wrong types do.
func typeName(v any) string {
	switch v.(type) {
	case *object, blocks:
		return "map[string]interface {}"
	case []any:
		return "[]interface {}"
	case int64:
		return "int"
	case nil:
		return "nil"
	}
	return fmt.Sprintf("%T", v)
}
