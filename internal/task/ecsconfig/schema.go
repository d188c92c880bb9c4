package ecsconfig

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/lib/strict"
)

// schema implements the part of JSON Schema, draft 7, used in the configuration's schema, with the error messages of
// consul-ecs.
type schema struct {
	Ref                  string `json:"$ref"`
	Type                 oneOrMore[string]
	Enum                 []any
	Required             []string
	Properties           map[string]*schema
	AdditionalProperties additionalProperties
	Items                *schema
	UniqueItems          bool
	MinLength            int
	Pattern              string
	Minimum, Maximum     json.Number
	Definitions          map[string]*schema
}

// oneOrMore is a single value or a list of values.
type oneOrMore[T any] []T

func (l *oneOrMore[T]) UnmarshalJSON(text []byte) error {
	if bytes.HasPrefix(text, []byte("[")) {
		return json.Unmarshal(text, (*[]T)(l))
	}
	*l = make([]T, 1)
	return json.Unmarshal(text, &(*l)[0])
}

// additionalProperties are additionalProperties: any, none, or a schema.
type additionalProperties struct {
	none bool
	like *schema
}

func (o *additionalProperties) UnmarshalJSON(text []byte) error {
	if bytes.HasPrefix(text, []byte("{")) {
		return json.Unmarshal(text, &o.like)
	}
	var any bool
	err := json.Unmarshal(text, &any)
	o.none = !any
	return err
}

var parsed = sync.OnceValues(func() (*schema, error) {
	s := &schema{}
	return s, json.Unmarshal(Schema, s)
})

// validate returns all violations of the schema in a JSON text.
func validate(text []byte) ([]string, error) {
	root, err := parsed()
	if err != nil {
		return nil, err
	}
	value, err := decodeJSON(text)
	if err != nil {
		return nil, err
	}
	v := validator{definitions: root.Definitions}
	v.check(root, "(root)", value)
	return v.found, nil
}

// decodeJSON decodes JSON without converting numbers.
func decodeJSON(text []byte) (value any, err error) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	return value, dec.Decode(&value)
}

type validator struct {
	definitions map[string]*schema
	found       []string
}

func (v *validator) addError(at, format string, args ...any) {
	v.found = append(v.found, at+": "+fmt.Sprintf(format, args...))
}

// joinPath returns the path of a property or item of the value at a path.
func joinPath(at, name string) string { return strings.TrimPrefix(at+"."+name, "(root).") }

func (v *validator) check(s *schema, at string, value any) {
	if s.Ref != "" {
		s = v.definitions[strings.TrimPrefix(s.Ref, "#/definitions/")]
	}
	if is := typeOf(value); len(s.Type) > 0 && !slices.Contains(s.Type, is) && !(is == "integer" && slices.Contains(s.Type, "number")) {
		expected := strings.Join(s.Type, ",")
		if len(s.Type) > 1 {
			expected = "[" + expected + "]"
		}
		v.addError(at, "Invalid type. Expected: %s, given: %s", expected, is)
		return
	}
	switch value := value.(type) {
	case map[string]any:
		v.checkObject(s, at, value)
	case []any:
		v.checkList(s, at, value)
	case string:
		if utf8.RuneCountInString(value) < s.MinLength {
			v.addError(at, "String length must be greater than or equal to %d", s.MinLength)
		}
		if s.Pattern != "" && !regexp.MustCompile(s.Pattern).MatchString(value) {
			v.addError(at, "Does not match pattern '%s'", s.Pattern)
		}
	case json.Number:
		if s.Maximum != "" && rational(value).Cmp(rational(s.Maximum)) > 0 {
			v.addError(at, "Must be less than or equal to %s", s.Maximum)
		}
		if s.Minimum != "" && rational(value).Cmp(rational(s.Minimum)) < 0 {
			v.addError(at, "Must be greater than or equal to %s", s.Minimum)
		}
	}
	if len(s.Enum) > 0 && !slices.ContainsFunc(s.Enum, func(allowed any) bool { return encode(allowed) == encode(value) }) {
		all := make([]string, len(s.Enum))
		for i, allowed := range s.Enum {
			all[i] = encode(allowed)
		}
		v.addError(at, "%s must be one of the following: %s", at, strings.Join(all, ", "))
	}
}

func (v *validator) checkObject(s *schema, at string, value map[string]any) {
	for _, name := range s.Required {
		if _, ok := value[name]; !ok {
			v.addError(at, "%s is required", name)
		}
	}
	names := slices.Sorted(maps.Keys(value))
	for _, name := range names {
		switch {
		case s.Properties[name] != nil:
		case s.AdditionalProperties.none:
			v.addError(at, "Additional property %s is not allowed%s", name, strict.Suggest(name, slices.Sorted(maps.Keys(s.Properties))...))
		case s.AdditionalProperties.like != nil:
			v.check(s.AdditionalProperties.like, joinPath(at, name), value[name])
		}
	}
	for _, name := range names {
		if known := s.Properties[name]; known != nil {
			v.check(known, joinPath(at, name), value[name])
		}
	}
}

func (v *validator) checkList(s *schema, at string, value []any) {
	first := map[string]int{}
	for i, one := range value {
		if s.Items != nil {
			v.check(s.Items, joinPath(at, fmt.Sprint(i)), one)
		}
		if same, twice := first[encode(one)]; s.UniqueItems && twice {
			v.addError(at, "array items[%d,%d] must be unique", same, i)
		}
		first[encode(one)] = i
	}
}

// typeOf returns the JSON Schema type of a value.
func typeOf(value any) string {
	switch value := value.(type) {
	case nil:
		return "null"
	case bool:
		return "boolean"
	case string:
		return "string"
	case []any:
		return "array"
	case map[string]any:
		return "object"
	case json.Number:
		if !rational(value).IsInt() {
			return "number"
		}
	}
	return "integer"
}

// rational returns the exact value of a valid JSON number.
func rational(n json.Number) *big.Rat {
	r, ok := new(big.Rat).SetString(n.String())
	if !ok {
		return new(big.Rat)
	}
	return r
}

// encode encodes a value as JSON.
func encode(value any) string {
	text, _ := json.Marshal(value) // the value was decoded from JSON
	return string(text)
}
