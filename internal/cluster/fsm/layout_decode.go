package fsm

import (
	"encoding/binary"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// First bytes of msgpack values.
const (
	msgpackNil    = 0xc0
	msgpackFalse  = 0xc2
	msgpackTrue   = 0xc3
	msgpackBin8   = 0xc4
	msgpackExt8   = 0xc7
	msgpackUint8  = 0xcc // and 16, 32 and 64 bits
	msgpackInt8   = 0xd0
	msgpackExt4   = 0xd6 // an extension of 4 bytes; then 8 bytes
	msgpackString = 0xd9
	msgpackArray  = 0xdc // with 16 bits for the length; then 32
	msgpackMap    = 0xde
)

// timeExtension is the type of a time.
const timeExtension = 0xff

// input is a msgpack value that is being decoded.
type input struct {
	data   []byte // the rest
	failed bool
	recent [256]string
}

var inputs = sync.Pool{New: func() any { return &input{} }}

// decodeFast decodes data into v, a pointer to an empty value. If the result is false, handle has to decode it.
func decodeFast(data []byte, v any) bool {
	to := reflect.ValueOf(v).Elem()
	in := inputs.Get().(*input)
	in.data, in.failed = data, false
	in.value(layoutOf(to.Type()), to)
	in.data = nil
	done := !in.failed
	inputs.Put(in)
	if !done {
		to.SetZero()
	}
	return done
}

// value decodes the next value. nil stands for the zero value of any type.
func (in *input) value(l *layout, to reflect.Value) {
	if len(in.data) == 0 {
		in.failed = true
		return
	}
	if !in.skipNil() {
		l.decode(in, to)
	}
}

func (in *input) skipNil() bool {
	if len(in.data) == 0 || in.data[0] != msgpackNil {
		return false
	}
	in.data = in.data[1:]
	return true
}

// next returns the next n bytes, and n zeros after a failure.
func (in *input) next(n int) []byte {
	if n > len(in.data) {
		in.failed, in.data = true, nil
		return make([]byte, min(n, 8))
	}
	out := in.data[:n:n]
	in.data = in.data[n:]
	return out
}

// number returns a number of 1, 2, 4 or 8 bytes, for a size from 0 to 3.
func (in *input) number(size byte) uint64 {
	switch b := in.next(1 << size); size {
	case 0:
		return uint64(b[0])
	case 1:
		return uint64(binary.BigEndian.Uint16(b))
	case 2:
		return uint64(binary.BigEndian.Uint32(b))
	default:
		return binary.BigEndian.Uint64(b)
	}
}

// maxElements bounds the memory for a damaged length. handle decodes longer lists and maps, and allocates while it reads.
const maxElements = 4096

// length returns the length of a list or map. Each element has at least one byte.
func (in *input) length(short, long byte) int {
	var n uint64
	switch b := in.next(1)[0]; {
	case b&0xf0 == short:
		n = uint64(b & 0x0f)
	case b == long || b == long+1:
		n = in.number(b - long + 1)
	default:
		in.failed = true
	}
	if n > uint64(min(len(in.data), maxElements)) {
		in.failed, n = true, 0
	}
	return int(n)
}

// text returns the content of a string, which is a part of data.
func (in *input) text() []byte {
	var n uint64
	switch b := in.next(1)[0]; {
	case b&0xe0 == 0xa0:
		n = uint64(b & 0x1f)
	case b >= msgpackString && b <= msgpackString+2:
		n = in.number(b - msgpackString)
	default:
		in.failed = true
	}
	if n > uint64(len(in.data)) {
		in.failed, n = true, 0
	}
	return in.next(int(n))
}

// maxShared is the length up to which equal strings share memory: names of services and nodes, tags and states.
const maxShared = 24

func (in *input) string() string {
	text := in.text()
	if len(text) == 0 || len(text) > maxShared {
		return string(text)
	}
	hash := uint32(2166136261)
	for _, b := range text {
		hash = (hash ^ uint32(b)) * 16777619
	}
	recent := &in.recent[(hash^hash>>16)%uint32(len(in.recent))]
	if *recent != string(text) {
		*recent = string(text)
	}
	return *recent
}

func (in *input) integer() (value int64, unsigned bool) {
	switch b := in.next(1)[0]; {
	case b < 0x80:
		return int64(b), false
	case b >= 0xe0:
		return int64(int8(b)), false
	case b >= msgpackUint8 && b < msgpackUint8+4:
		return int64(in.number(b - msgpackUint8)), true
	case b == msgpackInt8:
		return int64(int8(in.number(0))), false
	case b == msgpackInt8+1:
		return int64(int16(in.number(1))), false
	case b == msgpackInt8+2:
		return int64(int32(in.number(2))), false
	case b == msgpackInt8+3:
		return int64(in.number(3)), false
	default:
		in.failed = true
		return 0, false
	}
}

func decodeInt(in *input, to reflect.Value) {
	n, unsigned := in.integer()
	if (unsigned && n < 0) || to.OverflowInt(n) {
		in.failed = true
		return
	}
	to.SetInt(n)
}

func decodeUint(in *input, to reflect.Value) {
	n, unsigned := in.integer()
	if (!unsigned && n < 0) || to.OverflowUint(uint64(n)) {
		in.failed = true
		return
	}
	to.SetUint(uint64(n))
}

func decodeBool(in *input, to reflect.Value) {
	b := in.next(1)[0]
	in.failed = in.failed || (b != msgpackTrue && b != msgpackFalse)
	to.SetBool(b == msgpackTrue)
}

func decodeBytes(in *input, to reflect.Value) {
	b := in.next(1)[0]
	if b < msgpackBin8 || b > msgpackBin8+2 {
		in.failed = true
		return
	}
	n := in.number(b - msgpackBin8)
	if n > uint64(len(in.data)) {
		in.failed = true
		return
	}
	to.SetBytes(append(make([]byte, 0, n), in.next(int(n))...))
}

func decodeTime(in *input, to reflect.Value) {
	var t time.Time
	switch head := in.next(2); {
	case head[0] == msgpackExt4 && head[1] == timeExtension:
		t = time.Unix(int64(in.number(2)), 0)
	case head[0] == msgpackExt4+1 && head[1] == timeExtension:
		n := in.number(3)
		t = time.Unix(int64(n&(1<<34-1)), int64(n>>34))
	case head[0] == msgpackExt8 && head[1] == 12 && in.next(1)[0] == timeExtension:
		nanoseconds := in.number(2)
		t = time.Unix(int64(in.number(3)), int64(nanoseconds))
	default:
		in.failed = true
		return
	}
	*to.Addr().Interface().(*time.Time) = t.UTC()
}

func (l *layout) decodeList(in *input, to reflect.Value) {
	n := in.length(0x90, msgpackArray)
	if in.failed {
		return
	}
	list := reflect.MakeSlice(to.Type(), n, n)
	for i := 0; i < n && !in.failed; i++ {
		in.value(l, list.Index(i))
	}
	to.Set(list)
}

func (l *layout) decodeMap(in *input, to reflect.Value) {
	n := in.length(0x80, msgpackMap)
	if in.failed {
		return
	}
	m := reflect.MakeMapWithSize(to.Type(), n)
	key, value := reflect.New(to.Type().Key()).Elem(), reflect.New(to.Type().Elem()).Elem()
	for i := 0; i < n && !in.failed; i++ {
		last := key.String()
		key.SetString(in.string())
		in.failed = in.failed || (i > 0 && key.String() <= last) // handle merges values with the same key
		value.SetZero()
		in.value(l, value)
		m.SetMapIndex(key, value)
	}
	to.Set(m)
}

// decodeStruct decodes fields in the order in which handle writes them, and ignores those of newer versions.
func decodeStruct(fields []field, in *input, to reflect.Value) {
	rest := fields
	for n := in.length(0x80, msgpackMap); n > 0 && !in.failed; n-- {
		if i := nextField(rest, in.data); i >= 0 {
			f := &rest[i]
			in.data, rest = in.data[len(f.key):], rest[i+1:]
			if !in.skipNil() {
				in.value(f.layout, f.of(to))
			}
			continue
		}
		name := in.text()
		if len(name) == 0 || slices.ContainsFunc(fields, func(f field) bool { return f.name == string(name) }) {
			in.failed = true // another order, a repeated field or one without a name, which is an error of handle
			return
		}
		in.skip()
	}
}

// nextField returns the position of the field with which data begins, or -1.
func nextField(fields []field, data []byte) int {
	for i := range fields {
		if key := fields[i].key; len(key) <= len(data) && string(data[:len(key)]) == key {
			return i
		}
	}
	return -1
}

// skip skips a value of any type.
func (in *input) skip() {
	n, err := decodeSlow(in.data, new(codec.Raw))
	in.data, in.failed = in.data[n:], in.failed || err != nil
}
