package apitest

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
)

// CheckFields fails the test if into rejects a JSON object with all fields of sent, as from a client that reads
// an object and writes it back.
func CheckFields(t *testing.T, sent, into any) {
	t.Helper()
	fill(reflect.ValueOf(sent).Elem())
	body, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	if err := httpserver.DecodeJSON("refused", body, into); err != nil {
		t.Errorf("%T: %v\n%s", sent, err, body)
	}
}

// fill sets all fields of v to non-zero values.
func fill(v reflect.Value) {
	if _, ok := v.Interface().(time.Time); ok {
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(1)
	case reflect.Uint64, reflect.Uint8:
		v.SetUint(1)
	}
}
