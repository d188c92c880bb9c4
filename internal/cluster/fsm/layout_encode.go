package fsm

import (
	"encoding/binary"
	"math"
	"reflect"
	"slices"
	"time"
)

// output is a msgpack value that is being encoded.
type output struct {
	data   []byte
	failed bool
}

// encodeFast appends v to out. If the result is false, handle has to encode it.
func encodeFast(out []byte, v any) ([]byte, bool) {
	from := reflect.ValueOf(v)
	if from.Kind() == reflect.Pointer && !from.IsNil() {
		from = from.Elem()
	} else {
		copied := reflect.New(from.Type()).Elem() // fields are addressable, which times need
		copied.Set(from)
		from = copied
	}
	o := output{data: out}
	layoutOf(from.Type()).encode(&o, from)
	return o.data, !o.failed
}

// number appends the last 1, 2, 4 or 8 bytes of n after a first byte, for a size from 0 to 3.
func (o *output) number(first byte, size int, n uint64) {
	o.data = append(o.data, first)
	switch size {
	case 0:
		o.data = append(o.data, byte(n))
	case 1:
		o.data = binary.BigEndian.AppendUint16(o.data, uint16(n))
	case 2:
		o.data = binary.BigEndian.AppendUint32(o.data, uint32(n))
	default:
		o.data = binary.BigEndian.AppendUint64(o.data, n)
	}
}

// length appends the length of a list or map.
func (o *output) length(short, long byte, n int) {
	switch {
	case n < 16:
		o.data = append(o.data, short|byte(n))
	case n <= math.MaxUint16:
		o.number(long, 1, uint64(n))
	default:
		o.number(long+1, 2, uint64(n))
	}
}

func (o *output) string(s string) {
	if len(s) < 32 {
		o.data = append(o.data, 0xa0|byte(len(s)))
	} else {
		o.size(msgpackString, len(s))
	}
	o.data = append(o.data, s...)
}

// size appends the length of a string or of bytes.
func (o *output) size(first byte, n int) {
	switch {
	case n <= math.MaxUint8:
		o.number(first, 0, uint64(n))
	case n <= math.MaxUint16:
		o.number(first+1, 1, uint64(n))
	default:
		o.number(first+2, 2, uint64(n))
	}
}

func (o *output) int(n int64) {
	switch {
	case n >= -32 && n <= math.MaxInt8:
		o.data = append(o.data, byte(n))
	case n >= math.MinInt8 && n < 0:
		o.number(msgpackInt8, 0, uint64(n))
	case n >= math.MinInt16 && n <= math.MaxInt16:
		o.number(msgpackInt8+1, 1, uint64(n))
	case n >= math.MinInt32 && n <= math.MaxInt32:
		o.number(msgpackInt8+2, 2, uint64(n))
	default:
		o.number(msgpackInt8+3, 3, uint64(n))
	}
}

func (o *output) uint(n uint64) {
	switch {
	case n <= math.MaxInt8:
		o.data = append(o.data, byte(n))
	case n <= math.MaxUint8:
		o.number(msgpackUint8, 0, n)
	case n <= math.MaxUint16:
		o.number(msgpackUint8+1, 1, n)
	case n <= math.MaxUint32:
		o.number(msgpackUint8+2, 2, n)
	default:
		o.number(msgpackUint8+3, 3, n)
	}
}

func (o *output) time(t time.Time) {
	seconds, nanoseconds := t.Unix(), uint64(t.Nanosecond())
	switch {
	case t.IsZero():
		o.data = append(o.data, msgpackNil)
	case seconds>>34 != 0:
		o.data = append(o.data, msgpackExt8, 12)
		o.number(timeExtension, 2, nanoseconds)
		o.data = binary.BigEndian.AppendUint64(o.data, uint64(seconds))
	case nanoseconds == 0 && seconds <= math.MaxUint32:
		o.data = append(o.data, msgpackExt4)
		o.number(timeExtension, 2, uint64(seconds))
	default:
		o.data = append(o.data, msgpackExt4+1)
		o.number(timeExtension, 3, nanoseconds<<34|uint64(seconds))
	}
}

func encodeBytes(o *output, v reflect.Value) {
	if v.IsNil() {
		o.data = append(o.data, msgpackNil)
		return
	}
	o.size(msgpackBin8, v.Len())
	o.data = append(o.data, v.Bytes()...)
}

func (l *layout) encodeList(o *output, v reflect.Value) {
	if v.IsNil() {
		o.data = append(o.data, msgpackNil)
		return
	}
	o.length(0x90, msgpackArray, v.Len())
	for i := range v.Len() {
		l.encode(o, v.Index(i))
	}
}

func (l *layout) encodeMap(o *output, v reflect.Value) {
	if v.IsNil() {
		o.data = append(o.data, msgpackNil)
		return
	}
	o.length(0x80, msgpackMap, v.Len())
	keys := make([]string, 0, v.Len())
	for it := v.MapRange(); it.Next(); {
		keys = append(keys, it.Key().String())
	}
	slices.Sort(keys)
	key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for _, k := range keys {
		o.string(k)
		key.SetString(k)
		value.Set(v.MapIndex(key))
		l.encode(o, value)
	}
}

func encodeStruct(fields []field, o *output, v reflect.Value) {
	at, count := len(o.data), 0
	o.length(0x80, msgpackMap, len(fields)) // replaced if fields are empty
	begin := len(o.data)
	for i := range fields {
		f := &fields[i]
		value := f.of(v)
		if f.omitEmpty && f.empty(value) {
			continue
		}
		o.data = append(o.data, f.key...)
		f.encode(o, value)
		count++
	}
	if count == len(fields) {
		return
	}
	head := output{data: make([]byte, 0, 3)}
	head.length(0x80, msgpackMap, count)
	o.data = slices.Replace(o.data, at, begin, head.data...)
}
