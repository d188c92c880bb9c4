package state

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func encodeForHash(v any) []byte { return hasher{}.append(nil, reflect.ValueOf(v)) }

func TestHash_Values(t *testing.T) {
	type config = map[string]any
	now := time.Now()
	for _, tc := range []struct {
		name  string
		a, b  any
		equal bool
	}{
		{"a nil list", []string(nil), []string{}, true},
		{"nil bytes", []byte(nil), []byte{}, true},
		{"a nil map", map[string]string(nil), map[string]string{}, true},
		{"a time zone and a monotonic clock", now, now.Round(0).In(time.FixedZone("", 3600)), true},
		{"the type of an integer", config{"n": 7}, config{"n": uint64(7)}, true},
		{"the order of a map", config{"a": 1, "b": 2, "c": 3, "d": 4}, config{"d": 4, "c": 3, "b": 2, "a": 1}, true},
		{"the order of a list", []string{"a", "b"}, []string{"b", "a"}, false},
		{"the end of a string", []string{"ab", ""}, []string{"a", "b"}, false},
		{"a nanosecond", now, now.Add(1), false},
		{"a number and a string", config{"n": 7}, config{"n": "7"}, false},
		{"a pointer to nothing", (*catalog.Weights)(nil), &catalog.Weights{}, false},
	} {
		if got := bytes.Equal(encodeForHash(tc.a), encodeForHash(tc.b)); got != tc.equal {
			t.Errorf("%s: equal = %t, want %t", tc.name, got, tc.equal)
		}
	}
}

// eachChange calls do after each change of one value below v, with the name of this value.
func eachChange(v reflect.Value, name string, do func(name string)) {
	switch v.Kind() {
	case reflect.Struct:
		if v.Type() == timeType {
			v.Set(reflect.ValueOf(time.Unix(1, 0)))
			break
		}
		for i := range v.NumField() {
			eachChange(v.Field(i), name+"."+v.Type().Field(i).Name, do)
		}
		return
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachChange(v.Elem(), name+"*", do)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachChange(v.Index(0), name+"[0]", do)
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		key, value := reflect.ValueOf("key").Convert(v.Type().Key()), reflect.New(v.Type().Elem()).Elem()
		eachChange(value, name+"[key]", func(name string) {
			v.SetMapIndex(key, value)
			do(name)
		})
		v.SetMapIndex(key, value)
	case reflect.String, reflect.Interface:
		v.Set(reflect.ValueOf("x").Convert(v.Type()))
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
	do(name)
	v.SetZero()
}

func TestHash_EveryField(t *testing.T) {
	rows := []any{&Meta{}}
	for _, table := range Tables() {
		rows = append(rows, table.NewRow())
	}
	for _, row := range rows {
		seen := map[string]string{string(encodeForHash(row)): "an empty row"}
		eachChange(reflect.ValueOf(row).Elem(), fmt.Sprintf("%T", row), func(name string) {
			encoded := string(encodeForHash(row))
			if m, ok := row.(*Meta); ok && m.Restored != nil || strings.HasSuffix(name, "Forecast.Holds") {
				if seen[encoded] != "an empty row" {
					t.Errorf("%s changes the hash, which servers of 0.7.0 compare with theirs", name)
				}
				return
			}
			if other, found := seen[encoded]; found {
				t.Errorf("a row with %s has the hash of %s", name, other)
			}
			seen[encoded] = name
		})
	}
}

func TestHash_Tables(t *testing.T) {
	hash := func(address string) Hashes {
		s := New()
		tx := s.Write(2)
		if err := nodes.put(tx, catalog.Node{Node: "n1", Address: address, Scope: tenancy.Default}); err != nil {
			t.Fatal(err)
		}
		tx.Commit()
		h, err := s.Read().Hash(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	a, same, b := hash("127.0.0.1"), hash("127.0.0.1"), hash("127.0.0.2")
	if diff := a.Diff(b); a.Sum() != same.Sum() || a.Sum() == b.Sum() || !slices.Equal(diff, []string{"nodes"}) {
		t.Errorf("sums %s, %s and %s, different tables %q; want only the last to differ, in nodes", a.Sum(), same.Sum(), b.Sum(), diff)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := New().Read().Hash(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Hash() with a canceled context = %v", err)
	}
}
