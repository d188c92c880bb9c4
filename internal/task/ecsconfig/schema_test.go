package ecsconfig

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/xeipuuv/gojsonschema"
	"pgregory.net/rapid"

	_ "github.com/lictor/lictor/test/support/seed"
)

// generate generates a value that may or may not match the schema.
func (s *schema) generate(t *rapid.T, definitions map[string]*schema) any {
	if s.Ref != "" {
		s = definitions[strings.TrimPrefix(s.Ref, "#/definitions/")]
	}
	kind := "null"
	if len(s.Type) > 0 {
		kind = rapid.SampledFrom(s.Type).Draw(t, "type")
	}
	if rapid.IntRange(0, 15).Draw(t, "wrong type") == 0 {
		kind = rapid.SampledFrom([]string{"null", "boolean", "string", "integer", "number", "array", "object"}).Draw(t, "type")
	}
	switch kind {
	case "boolean":
		return rapid.Bool().Draw(t, "bool")
	case "string":
		words := []any{"", "a", "Web", "web-1", "none", "ü"}
		return rapid.SampledFrom(append(words, s.Enum...)).Draw(t, "string")
	case "integer":
		return json.Number(rapid.SampledFrom([]string{"-1", "0", "1", "1.0", "1e3", "100", "101", "65535", "65536"}).Draw(t, "integer"))
	case "number":
		return json.Number(rapid.SampledFrom([]string{"0.5", "-1.5", "1e-3"}).Draw(t, "number"))
	case "array":
		items := []any{}
		for range rapid.IntRange(0, 3).Draw(t, "items") {
			if s.Items == nil {
				items = append(items, "x")
			} else {
				items = append(items, s.Items.generate(t, definitions))
			}
		}
		return items
	case "object":
		object := map[string]any{}
		for _, name := range append(slices.Sorted(maps.Keys(s.Properties)), "other") {
			if !slices.Contains(s.Required, name) && rapid.IntRange(0, 2).Draw(t, "left out") > 0 {
				continue
			}
			if rapid.IntRange(0, 15).Draw(t, "missing") == 0 {
				continue
			}
			if p := s.Properties[name]; p != nil {
				object[name] = p.generate(t, definitions)
			} else {
				object[name] = rapid.SampledFrom([]any{nil, "x", false}).Draw(t, "other")
			}
		}
		return object
	}
	return nil
}

// Both validators use the same schema.
func TestValidate_MatchesPublishedValidator(t *testing.T) {
	root, err := parsed()
	if err != nil {
		t.Fatal(err)
	}
	judge, err := gojsonschema.NewSchema(gojsonschema.NewBytesLoader(Schema))
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		text, err := json.Marshal(root.generate(t, root.Definitions))
		if err != nil {
			t.Fatal(err)
		}
		result, err := judge.Validate(gojsonschema.NewBytesLoader(text))
		if err != nil {
			t.Fatal(err)
		}
		want := []string{}
		for _, e := range result.Errors() {
			want = append(want, e.String())
		}
		got, err := validate(text)
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(want)
		if got = slices.Sorted(slices.Values(got)); !slices.Equal(got, want) {
			t.Fatalf("%s\ngot  %q\nwant %q", text, got, want)
		}
	})
}

// An unsupported keyword in the schema would have no effect.
func TestSchema_KnownKeywords(t *testing.T) {
	read := []string{
		"$schema", "title", "description", "$ref", "type", "enum", "required", "properties", "additionalProperties", "items", "uniqueItems",
		"minLength", "pattern", "minimum", "maximum", "definitions",
	}
	var walk func(value any, named bool)
	walk = func(value any, named bool) {
		switch value := value.(type) {
		case map[string]any:
			for key, inner := range value {
				if !named && !slices.Contains(read, key) {
					t.Errorf("nobody reads %q", key)
				}
				walk(inner, !named && (key == "properties" || key == "definitions"))
			}
		case []any:
			for _, inner := range value {
				walk(inner, false)
			}
		}
	}
	var all any
	if err := json.NewDecoder(bytes.NewReader(Schema)).Decode(&all); err != nil {
		t.Fatal(err)
	}
	walk(all, false)
}
