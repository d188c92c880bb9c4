package people

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestStored_NamesArePartsWithoutRoles(t *testing.T) {
	const name = "lictor-call-as_default_default_developers"
	m := Mapping{"setup": {"a": {name, Viewer}, "b": {name}}, "a#b": {"c": {Admin}}}
	const want = `{"a#b":{"c":["lictor-admin"]},"setup":{"a":["lictor-viewer"]},"setup#` + name + `":{"a":[],"b":[]}}`
	text, err := json.Marshal(m.Stored())
	if err != nil || string(text) != want {
		t.Fatalf("Stored() = %s, %v, want %s", text, err, want)
	}

	var config map[string]any
	if err := json.Unmarshal([]byte(`{"People":`+want+`}`), &config); err != nil {
		t.Fatal(err)
	}
	if got, err := MappingOf(config); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("MappingOf() = %v, %v, want %v", got, err, m)
	}
	if err := (Stored{"setup": {"arn:aws:iam::123456789012:role/a": {name}}}).Validate(); err == nil {
		t.Error("Validate() accepts a name in a list, which would fail all logins at a server of 0.7.0")
	}
}
