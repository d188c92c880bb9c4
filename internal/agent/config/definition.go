package config

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/strict"
)

// A definition is a service, a check or a watch: an object with the keys of a Go struct's fields, in any case and with
// or without underscores, so that the spellings of the API and of files are both accepted.

var (
	durationType = reflect.TypeFor[time.Duration]()
	secretType   = reflect.TypeFor[logging.Secret]()
	checkType    = reflect.TypeFor[check.Definition]()
)

// defined converts the objects in list to structs of f's type and returns pointers to them. name is the list's name in
// errors, which are added to d.
func (d *decoder) defined(f *field, name string, list []any) []any {
	all := make([]any, len(list))
	for i, v := range list {
		each := name
		if len(list) > 1 {
			each = fmt.Sprintf("%s[%d]", name, i)
		}
		to := reflect.New(f.defines)
		d.assign(to.Elem(), each, v)
		all[i] = to.Interface()
	}
	return all
}

func (d *decoder) assign(to reflect.Value, name string, v any) {
	switch {
	case v == nil: // JSON null counts as missing
	case to.Type() == durationType:
		d.duration(to, name, v)
	case to.Kind() == reflect.Pointer:
		if to.IsNil() {
			to.Set(reflect.New(to.Type().Elem()))
		}
		d.assign(to.Elem(), name, v)
	case to.Kind() == reflect.Struct:
		if o, ok := d.single(name, v); ok {
			d.assignStruct(to, name, o.(*object))
		}
	case to.Kind() == reflect.Slice:
		d.assignSlice(to, name, v)
	case to.Kind() == reflect.Map:
		d.assignMap(to, name, v)
	case to.Kind() == reflect.Interface:
		to.Set(reflect.ValueOf(strict.Plain(v)))
	default:
		d.assignScalar(to, name, v)
	}
}

func (d *decoder) assignStruct(to reflect.Value, name string, o *object) {
	fields := strict.GoFields(to.Type())
	seen := map[string]bool{}
	for _, key := range o.Keys {
		f, known := fields.Find(key)
		switch inner := join(name, key); {
		case !known:
			d.invalid(inner, key, slices.Values(fields.Names))
		case seen[f.Name]:
			d.unknown.add("duplicate config key %s", inner)
		default:
			seen[f.Name] = true
			d.assign(to.FieldByIndex(f.Index), inner, o.At[key])
		}
	}
	if c, ok := to.Addr().Interface().(*check.Definition); ok {
		c.CompleteH2Ping(seen["H2PingUseTLS"])
	}
}

func (d *decoder) assignSlice(to reflect.Value, name string, v any) {
	items, ok := v.([]any)
	if elem := to.Type().Elem().Kind(); elem == reflect.Struct || elem == reflect.Map || elem == reflect.Pointer {
		var list any
		if list, ok = d.objects(name, v); !ok {
			return
		}
		items = list.([]any)
	} else if !ok {
		d.wrong("'%s': source data must be an array or slice, got %s", name, typeName(v))
		return
	}
	list := reflect.MakeSlice(to.Type(), len(items), len(items))
	for i, item := range items {
		d.assign(list.Index(i), fmt.Sprintf("%s[%d]", name, i), item)
	}
	to.Set(list)
}

func (d *decoder) assignMap(to reflect.Value, name string, v any) {
	single, ok := d.single(name, v)
	if !ok {
		return
	}
	o := single.(*object)
	m := reflect.MakeMap(to.Type())
	for _, key := range slices.Sorted(slices.Values(o.Keys)) {
		if o.At[key] == nil {
			continue
		}
		value := reflect.New(to.Type().Elem()).Elem()
		d.assign(value, fmt.Sprintf("%s[%.200s]", name, key), o.At[key]) // errors in an element use the element's name
		m.SetMapIndex(reflect.ValueOf(key), value)
	}
	to.Set(m)
}

func (d *decoder) assignScalar(to reflect.Value, name string, v any) {
	f := &field{key: name}
	if to.Type() == secretType {
		f.key = "token" // hides the value in errors
	}
	switch to.Kind() {
	case reflect.String:
		if s, ok := scalar[string](d, f, name, "string", v); ok {
			to.SetString(s.(string))
		}
	case reflect.Bool:
		if b, ok := scalar[bool](d, f, name, "bool", v); ok {
			to.SetBool(b.(bool))
		}
	case reflect.Int, reflect.Int64:
		if x, ok := v.(float64); ok && x == math.Trunc(x) && math.Abs(x) < 1<<53 {
			v = int64(x)
		}
		if n, ok := scalar[int64](d, f, name, "int", v); ok {
			to.SetInt(n.(int64))
		}
	default:
		panic(fmt.Sprintf("bug: cannot decode field %s of a service or check definition: unsupported Go type %s", name, to.Type()))
	}
}

func (d *decoder) duration(to reflect.Value, name string, v any) {
	switch n := v.(type) {
	case int64:
		to.SetInt(int64(jsontype.FromNumber(n)))
		return
	case float64: // a number of JSON
		if n == math.Trunc(n) && math.Abs(n) < 1<<53 {
			to.SetInt(int64(jsontype.FromNumber(int64(n))))
			return
		}
	}
	s, ok := scalar[string](d, &field{key: name}, name, "string", v)
	if !ok || s == "" {
		return
	}
	got, err := jsontype.ParseDuration(s.(string))
	if err != nil {
		d.unknown.add("%s: invalid duration: %q: %v", name, s, err)
		return
	}
	to.SetInt(int64(got))
}
