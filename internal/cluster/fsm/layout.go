package fsm

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// layout encodes and decodes values of one type like handle, at a fraction of the cost, since a start decodes every row
// of the state. It supports only what handle writes for common values: everything else, such as a Config or a
// floating-point number, sets failed, and the caller has to use handle.
type layout struct {
	decode func(in *input, to reflect.Value)
	encode func(out *output, v reflect.Value)
	empty  func(v reflect.Value) bool // for omitempty
}

// layouts has a *layout for each reflect.Type that was encoded or decoded.
var layouts sync.Map

func layoutOf(t reflect.Type) *layout {
	if l, ok := layouts.Load(t); ok {
		return l.(*layout)
	}
	l, _ := layouts.LoadOrStore(t, newLayout(t, nil))
	return l.(*layout)
}

var (
	timeType      = reflect.TypeFor[time.Time]()
	numberType    = reflect.TypeFor[json.Number]()
	ownEncoding   = []reflect.Type{reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.BinaryUnmarshaler](), reflect.TypeFor[codec.Selfer](), reflect.TypeFor[codec.MissingFielder]()}
	nilableLayout = &layout{
		decode: func(in *input, _ reflect.Value) { in.failed = true }, // nil is decoded before
		encode: func(out *output, v reflect.Value) {
			if v.IsNil() {
				out.data = append(out.data, msgpackNil)
				return
			}
			out.failed = true
		},
		empty: reflect.Value.IsNil,
	}
	unsupportedLayout = &layout{
		decode: func(in *input, _ reflect.Value) { in.failed = true },
		encode: func(out *output, _ reflect.Value) { out.failed = true },
		empty:  func(reflect.Value) bool { return false },
	}
)

// newLayout returns the layout of t, which is a part of the types in outer.
func newLayout(t reflect.Type, outer []reflect.Type) *layout {
	if t == timeType {
		return timeLayout
	}
	custom := t == numberType || slices.ContainsFunc(ownEncoding, func(i reflect.Type) bool { return reflect.PointerTo(t).Implements(i) })
	if slices.Contains(outer, t) || (custom && t.Kind() != reflect.Pointer) {
		return unsupportedLayout
	}
	outer = append(slices.Clip(outer), t)
	switch t.Kind() {
	case reflect.String:
		return stringLayout
	case reflect.Bool:
		return boolLayout
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return intLayout
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return uintLayout
	case reflect.Struct:
		return newStruct(t, outer)
	case reflect.Pointer:
		if k := t.Elem().Kind(); k != reflect.Pointer && k != reflect.Interface {
			return pointerLayout(newLayout(t.Elem(), outer))
		}
		return nilableLayout
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return bytesLayout
		}
		return sliceLayout(newLayout(t.Elem(), outer))
	case reflect.Map:
		if t.Key().Kind() == reflect.String {
			return mapLayout(newLayout(t.Elem(), outer))
		}
		return nilableLayout
	case reflect.Interface:
		return nilableLayout
	}
	return unsupportedLayout
}

// field is an encoded field of a struct, or of an embedded one.
type field struct {
	*layout
	name      string
	key       string // the encoded name
	at        []int
	omitEmpty bool
}

func newStruct(t reflect.Type, outer []reflect.Type) *layout {
	fields := fieldsOf(t, nil, outer)
	slices.SortStableFunc(fields, func(a, b field) int {
		return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(len(a.at), len(b.at)))
	})
	for i, f := range fields[min(1, len(fields)):] {
		if f.name == fields[i].name && len(f.at) == len(fields[i].at) {
			return unsupportedLayout // no field has precedence
		}
	}
	return structLayout(slices.CompactFunc(fields, func(a, b field) bool { return a.name == b.name }))
}

// fieldsOf returns the fields of t, which is embedded at a position.
func fieldsOf(t reflect.Type, at []int, outer []reflect.Type) (fields []field) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("codec"), ",")
		here := append(slices.Clip(at), i)
		switch {
		case name == "-":
		case f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct:
			fields = append(fields, fieldsOf(f.Type, here, outer)...)
		case f.IsExported():
			l := newLayout(f.Type, outer)
			if options != "" && f.Type.Kind() == reflect.Struct && f.Type != timeType {
				l = unsupportedLayout // handle has rules of its own for empty structs
			}
			name = cmp.Or(name, f.Name)
			var key output
			key.string(name)
			fields = append(fields, field{l, name, string(key.data), here, options == "omitempty"})
		}
	}
	return fields
}

func (f *field) of(v reflect.Value) reflect.Value {
	for _, i := range f.at {
		v = v.Field(i)
	}
	return v
}
