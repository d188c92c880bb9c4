package fsm

import (
	"bytes"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
)

// storedTypes returns the types in logs and snapshots.
func storedTypes() (all []reflect.Type) {
	for kind, c := range kinds {
		if kind != failingKind {
			all = append(all, reflect.TypeOf(c))
		}
	}
	for _, t := range state.Tables() {
		all = append(all, reflect.TypeOf(t.NewRow()).Elem())
	}
	return append(all, reflect.TypeFor[state.Meta]())
}

// fillRandom sets v to a random value, with many empty parts and numbers of any size.
func fillRandom(r *rand.Rand, v reflect.Value) {
	if r.IntN(4) == 0 {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandom(r, v.Elem())
	case reflect.Slice:
		n := pick(&random{Rand: r}, 0, 1, 2, 3)
		if v.Type().Elem().Kind() == reflect.Uint8 {
			n = pick(&random{Rand: r}, 0, 32, 300)
		}
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range min(n, 20) {
			fillRandom(r, v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		entries := r.IntN(4)
		if v.Type().Elem().Kind() == reflect.Struct {
			entries = min(entries, 1) // see TestCodec_MapOfStructs
		}
		for range entries {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fillRandom(r, key)
			fillRandom(r, value)
			v.SetMapIndex(key, value)
		}
	case reflect.Struct:
		if v.Type() == timeType {
			v.Set(reflect.ValueOf(time.Unix(r.Int64N(1<<uint(1+r.IntN(36)))-r.Int64N(2)<<30, r.Int64N(2)*r.Int64N(1e9)).UTC()))
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fillRandom(r, v.Field(i))
			}
		}
	case reflect.String:
		v.SetString(string(bytes.Repeat([]byte{'a' + byte(r.IntN(26))}, pick(&random{Rand: r}, 1, 7, 31, 32, 255, 256))))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		n := int64(r.Uint64()) >> r.IntN(64)
		v.SetInt(n << (64 - v.Type().Bits()) >> (64 - v.Type().Bits()))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(r.Uint64() >> r.IntN(64) >> (64 - v.Type().Bits()))
	case reflect.Float32, reflect.Float64:
		v.SetFloat(float64(math.Float32frombits(r.Uint32() &^ (1 << 30))))
	case reflect.Interface:
		v.Set(reflect.ValueOf(map[string]any{"nested": []any{"a", 1.5, true, nil}}))
	}
}

// Layouts have to write the same bytes as handle, and read the same values from them, damaged or not.
func TestLayout_SameAsHandle(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, of := range storedTypes() {
		fast, values := 0, 40
		for range values {
			v := reflect.New(of)
			fillRandom(r, v.Elem())
			want := encodeSlow(t, v.Interface())
			got, done := encodeFast(nil, v.Interface())
			if done && !bytes.Equal(got, want) {
				t.Fatalf("%s: wrote\n%q\nwant\n%q", of, got, want)
			}
			if sameAsHandle(t, want, of) {
				fast++
			}
			damaged := bytes.Clone(want[:min(len(want), 2000)])
			for range 5 {
				damaged[r.IntN(len(damaged))] = byte(r.Uint32())
				sameAsHandle(t, damaged[:len(damaged)-r.IntN(2)], of)
			}
		}
		t.Logf("%s: %d of %d", of, fast, values)
	}
}

func encodeSlow(t testing.TB, v any) []byte {
	t.Helper()
	e := encoders.New().(*encoder)
	e.ResetBytes(&e.out)
	if err := e.Encode(v); err != nil {
		t.Fatal(err)
	}
	return e.out
}

// sameAsHandle reports whether a layout can decode data, and fails if handle decodes something else.
func sameAsHandle(t testing.TB, data []byte, of reflect.Type) bool {
	t.Helper()
	got := reflect.New(of)
	if !decodeFast(data, got.Interface()) {
		if !got.Elem().IsZero() {
			t.Fatalf("%s: something is left of a value that cannot be decoded", of)
		}
		return false
	}
	want := reflect.New(of)
	if _, err := decodeSlow(data, want.Interface()); err != nil {
		t.Fatalf("%s: %q: %v", of, data, err)
	}
	if !reflect.DeepEqual(got.Interface(), want.Interface()) {
		t.Fatalf("%s: %q: read\n%+v\nwant\n%+v", of, data, got, want)
	}
	return true
}

// changeRandom replaces parts of a decoded value by others, as if some fields had other types or were from another version.
func changeRandom(r *rand.Rand, v any) any {
	if r.IntN(12) == 0 {
		others := []any{
			nil, "", "text", "\xff\xfe", []byte{}, []byte("bytes"), true, 1.5, float32(2), 3.0, []any{}, []any{"a", nil}, map[string]any{}, map[string]any{"Name": "x"},
			0, 1, -1, 127, 128, 255, 256, -128, -129, int64(math.MinInt64), uint64(math.MaxUint64),
			time.Time{}, time.Unix(7, 0), time.Unix(-5, 3).In(time.FixedZone("", 3600)), time.Unix(1<<35, 999),
		}
		return others[r.IntN(len(others))]
	}
	switch v := v.(type) {
	case map[string]any:
		for _, k := range slices.Sorted(maps.Keys(v)) {
			if v[k] = changeRandom(r, v[k]); r.IntN(30) == 0 {
				delete(v, k)
			}
		}
		if r.IntN(10) == 0 {
			v[pick(&random{Rand: r}, "", "AAA", "Mode", "Name", "name", "Zz")] = map[string]any{"x": []any{1, "y"}}
		}
	case []any:
		for i := range v {
			v[i] = changeRandom(r, v[i])
		}
	}
	return v
}

func TestLayout_OtherFields(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, of := range storedTypes() {
		for range 40 {
			row := reflect.New(of)
			fillRandom(r, row.Elem())
			var v any
			if _, err := decodeSlow(encodeSlow(t, row.Interface()), &v); err != nil {
				t.Fatal(err)
			}
			sameAsHandle(t, encodeSlow(t, changeRandom(r, v)), of)
		}
	}
}

// A damaged length must not reserve memory for as many elements, which can be 500 times the size of the data.
func TestLayout_DamagedLength(t *testing.T) {
	const n = 1 << 20
	for _, of := range []reflect.Type{reflect.TypeFor[ImportSet](), reflect.TypeFor[acl.Token](), reflect.TypeFor[state.Meta]()} {
		for i := range of.NumField() {
			f := of.Field(i)
			o := output{data: []byte{0x81}}
			o.string(f.Name)
			switch f.Type.Kind() {
			case reflect.Slice:
				o.length(0x90, msgpackArray, n)
			case reflect.Map:
				o.length(0x80, msgpackMap, n)
			default:
				continue
			}
			data := append(o.data, bytes.Repeat([]byte{0xc1}, n)...) // 0xc1 begins no value
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := unmarshal(data, reflect.New(of).Interface())
			runtime.ReadMemStats(&after)
			if size := after.TotalAlloc - before.TotalAlloc; err == nil || size > 8<<20 {
				t.Errorf("%s.%s: error %v, after %d MiB", of, f.Name, err, size>>20)
			}
		}
	}
}
