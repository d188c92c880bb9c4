package fsm

import (
	"reflect"
	"time"
)

var (
	stringLayout = &layout{
		decode: func(in *input, to reflect.Value) { to.SetString(in.string()) },
		encode: func(o *output, v reflect.Value) { o.string(v.String()) },
		empty:  func(v reflect.Value) bool { return v.Len() == 0 },
	}
	boolLayout = &layout{
		decode: decodeBool,
		encode: func(o *output, v reflect.Value) {
			if v.Bool() {
				o.data = append(o.data, msgpackTrue)
			} else {
				o.data = append(o.data, msgpackFalse)
			}
		},
		empty: func(v reflect.Value) bool { return !v.Bool() },
	}
	intLayout = &layout{
		decode: decodeInt,
		encode: func(o *output, v reflect.Value) { o.int(v.Int()) },
		empty:  func(v reflect.Value) bool { return v.Int() == 0 },
	}
	uintLayout = &layout{
		decode: decodeUint,
		encode: func(o *output, v reflect.Value) { o.uint(v.Uint()) },
		empty:  func(v reflect.Value) bool { return v.Uint() == 0 },
	}
	bytesLayout = &layout{
		decode: decodeBytes,
		encode: encodeBytes,
		empty:  func(v reflect.Value) bool { return v.Len() == 0 },
	}
	timeLayout = &layout{
		decode: decodeTime,
		encode: func(o *output, v reflect.Value) { o.time(*v.Addr().Interface().(*time.Time)) },
		empty:  func(v reflect.Value) bool { return v.Addr().Interface().(*time.Time).IsZero() },
	}
)

func pointerLayout(to *layout) *layout {
	return &layout{
		decode: func(in *input, v reflect.Value) {
			target := reflect.New(v.Type().Elem())
			to.decode(in, target.Elem())
			v.Set(target)
		},
		encode: func(o *output, v reflect.Value) {
			if v.IsNil() {
				o.data = append(o.data, msgpackNil)
				return
			}
			to.encode(o, v.Elem())
		},
		empty: reflect.Value.IsNil,
	}
}

func sliceLayout(element *layout) *layout {
	return &layout{element.decodeList, element.encodeList, func(v reflect.Value) bool { return v.Len() == 0 }}
}

func mapLayout(element *layout) *layout {
	return &layout{element.decodeMap, element.encodeMap, func(v reflect.Value) bool { return v.Len() == 0 }}
}

func structLayout(fields []field) *layout {
	return &layout{
		decode: func(in *input, to reflect.Value) { decodeStruct(fields, in, to) },
		encode: func(o *output, v reflect.Value) { encodeStruct(fields, o, v) },
		empty:  func(reflect.Value) bool { return false }, // see fieldsOf
	}
}
