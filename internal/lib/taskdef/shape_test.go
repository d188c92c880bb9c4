package taskdef

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
)

func TestRequest_EqualsSDK(t *testing.T) {
	compareShape(t, "request", Request, reflect.TypeFor[ecs.RegisterTaskDefinitionInput]())
}

func compareShape(t *testing.T, path string, s *Shape, sdk reflect.Type) {
	t.Helper()
	if sdk.Kind() == reflect.Pointer {
		sdk = sdk.Elem()
	}
	if sdk.Kind() == reflect.Interface { // a union, whose members reflection cannot list
		return
	}
	kinds := map[reflect.Kind]Kind{
		reflect.String: String, reflect.Int32: Integer, reflect.Bool: Boolean, reflect.Slice: List, reflect.Map: Map, reflect.Struct: Structure,
	}
	if want := kinds[sdk.Kind()]; s.Kind != want {
		t.Fatalf("%s is %s, want %s", path, s.Kind, want)
	}
	switch s.Kind {
	case List, Map:
		compareShape(t, path+"[]", s.Element, sdk.Elem())
	case Structure:
		var names []string
		for f := range sdk.Fields() {
			if !f.IsExported() {
				continue
			}
			name := strings.ToLower(f.Name[:1]) + f.Name[1:]
			if names = append(names, name); s.Members[name] != nil {
				compareShape(t, path+"."+name, s.Members[name], f.Type)
			}
		}
		equalSets(t, path, s.Names, names)
	case String:
		// The table leaves the list of Windows versions open.
		if method := reflect.Zero(sdk).MethodByName("Values"); method.IsValid() && !strings.HasSuffix(path, "operatingSystemFamily") {
			var values []string
			for _, v := range method.Call(nil)[0].Seq2() {
				values = append(values, v.String())
			}
			equalSets(t, path, s.Enum, values)
		}
	}
}

func equalSets(t *testing.T, path string, got, want []string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("%s has %q, want %q", path, got, want)
	}
}
