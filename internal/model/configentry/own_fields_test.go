package configentry

import (
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/consul/api"
)

// The published client, and so Terraform, drops exactly the fields that it does not have.
func TestOwnFields_AreThoseThatThePublishedClientLacks(t *testing.T) {
	for _, kind := range Kinds() {
		if kind == KindServiceAlarm { // The client lacks the whole kind.
			continue
		}
		published, err := api.MakeConfigEntry(string(kind), "name")
		if err != nil {
			t.Fatal(err)
		}
		var lacking []string
		for _, f := range reflect.VisibleFields(reflect.TypeOf((&Entry{Kind: kind}).content()).Elem()) {
			if _, found := reflect.TypeOf(published).Elem().FieldByName(f.Name); !found && f.IsExported() && !f.Anonymous {
				lacking = append(lacking, f.Name)
			}
		}
		if slices.Sort(lacking); !slices.Equal(lacking, ownFields[kind]) {
			t.Errorf("ownFields[%s] = %q, want %q", kind, ownFields[kind], lacking)
		}
	}
}
