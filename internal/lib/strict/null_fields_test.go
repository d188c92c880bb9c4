package strict

import (
	"encoding/json"
	"testing"
)

var nullPaths = []string{"CreatedAt", "Sources.Hash"}

func TestNullFields(t *testing.T) {
	for _, tc := range []struct{ name, text, want string }{
		{name: "any spelling", text: `{"created_at":1,"N":18446744073709551615}`, want: `{"N":18446744073709551615,"created_at":null}`},
		{name: "lists", text: `[{"Sources":[{"Hash":{}},{"Hash":""}]}]`, want: `[{"Sources":[{"Hash":null},{"Hash":null}]}]`},
		{name: "the name in another place", text: `{"Hash":1,"Meta":{"CreatedAt":"x"}}`},
		{name: "null already", text: `{"CreatedAt":null}`},
		{name: "a repeated key", text: `{"CreatedAt":1,"CreatedAt":2}`},
		{name: "too deep", text: `{"CreatedAt":[[[[[1]]]]]}`},
		{name: "data after the value", text: `{"CreatedAt":1} 2`},
		{name: "cut off", text: `{"CreatedAt":1`},
	} {
		got, changed := JSON{Depth: 5}.NullFields([]byte(tc.text), nullPaths)
		if changed != (tc.want != "") || changed && string(got) != tc.want {
			t.Errorf("%s: NullFields(%s) = %s, %t, want %q", tc.name, tc.text, got, changed, tc.want)
		}
	}
}

func FuzzNullFields(f *testing.F) {
	f.Add([]byte(`{"CreatedAt":"x","Sources":[{"hash":1}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		got, changed := JSON{Depth: 8}.NullFields(text, nullPaths)
		if !changed {
			return
		}
		if _, again := (JSON{Depth: 8}).NullFields(got, nullPaths); again || !json.Valid(text) {
			t.Errorf("NullFields(%q) = %q, want all fields null at once, and only in valid JSON", text, got)
		}
	})
}
