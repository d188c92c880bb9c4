package configapi_test

import (
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/model/configentry"
)

// A new field of a config entry must be added to PrivilegedFields, or else to the file.
func TestRouting_EveryFieldIsReviewed(t *testing.T) {
	found := map[string]bool{}
	var walk func(reflect.Type)
	walk = func(of reflect.Type) {
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			walk(of.Elem())
		case reflect.Struct:
			for f := range of.Fields() {
				if name := of.Name() + "." + f.Name; f.IsExported() {
					if found[name] = true; !slices.Contains(configapi.PrivilegedFields, name) {
						walk(f.Type)
					}
				}
			}
		}
	}
	for _, kind := range configapi.RoutingKinds {
		content, _ := reflect.TypeFor[configentry.Entry]().FieldByNameFunc(func(name string) bool {
			return strings.EqualFold(name, strings.ReplaceAll(string(kind), "-", ""))
		})
		walk(content.Type)
	}
	text, err := os.ReadFile("testdata/routing_fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	reviewed := slices.Clone(configapi.PrivilegedFields)
	for line := range strings.Lines(string(text)) {
		of, fields, _ := strings.Cut(line, ":")
		for field := range strings.FieldsSeq(fields) {
			reviewed = append(reviewed, of+"."+field)
		}
	}
	for _, name := range reviewed {
		if !found[name] {
			t.Errorf("%s does not exist, or is listed twice", name)
		}
		delete(found, name)
	}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		t.Errorf("%s is new: if it can disclose a credential, add it to PrivilegedFields, else to testdata/routing_fields.txt", name)
	}
}
