package filter

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/hashicorp/go-bexpr/grammar"
)

// valueTest tests the value at a selector. The value may be missing (the zero Value) or of another kind than in the
// example.
type valueTest func(v reflect.Value) bool

// match compiles a comparison. Negated operators return the opposite result, for a missing key too.
func (c *compiler) match(e *grammar.MatchExpression) (test, error) {
	if e.Selector.Type != grammar.SelectorTypeBexpr {
		return nil, fmt.Errorf("Selector %q is not valid", e.Selector)
	}
	steps, t, ok := resolve(c.example, e.Selector.Path)
	if !ok {
		return nil, fmt.Errorf("Selector %q is not valid: %s", e.Selector, c.selectorHint(e.Selector.Path))
	}
	ask, opposite, err := c.valueTestOf(e, t)
	if err != nil {
		return nil, err
	}
	if ask == nil {
		return nil, fmt.Errorf("Invalid match operator %q for selector %q: %s", e.Operator, e.Selector, operatorHint(t))
	}
	verdict := func(v reflect.Value) bool { return ask(v) != opposite }
	return func(root reflect.Value) bool { return walk(root, steps, verdict) }, nil
}

// valueTestOf returns the test of e for a value of type t, and whether the result is negated. The test is nil if the
// operator does not fit the type.
func (c *compiler) valueTestOf(e *grammar.MatchExpression, t reflect.Type) (ask valueTest, opposite bool, err error) {
	switch e.Operator {
	case grammar.MatchEqual, grammar.MatchNotEqual:
		ask, err = equals(e.Value.Raw, t)
		if err != nil {
			want := map[reflect.Kind]string{reflect.Int: "an integer", reflect.Bool: "true or false"}[t.Kind()]
			err = fmt.Errorf("%w: %s is %s", err, e.Selector, want)
		}
		return ask, e.Operator == grammar.MatchNotEqual, err
	case grammar.MatchMatches, grammar.MatchNotMatches:
		re, err := pattern(e.Value.Raw, &c.left)
		if err != nil && strings.HasPrefix(e.Value.Raw, "*") {
			err = fmt.Errorf("%w: matches needs a regular expression, in which .* is any text", err)
		}
		if err != nil || t.Kind() != reflect.String {
			return nil, false, err
		}
		ask = func(v reflect.Value) bool { return v.Kind() == reflect.String && re.MatchString(v.String()) }
		return ask, e.Operator == grammar.MatchNotMatches, nil
	case grammar.MatchIn, grammar.MatchNotIn, grammar.MatchContains, grammar.MatchNotContains:
		if t.Kind() == reflect.String || t.Kind() == reflect.Map || isTexts(t) {
			ask = func(v reflect.Value) bool { return contains(v, e.Value.Raw) }
			if t.Kind() == reflect.Map && c.emptyIsMissing {
				ask = func(v reflect.Value) bool {
					return v.Kind() == reflect.Map && contains(v, e.Value.Raw) && hasValue(v.MapIndex(keyOf(v, e.Value.Raw)))
				}
			}
		}
		return ask, e.Operator == grammar.MatchNotIn || e.Operator == grammar.MatchNotContains, nil
	case grammar.MatchIsEmpty, grammar.MatchIsNotEmpty:
		if t.Kind() == reflect.Map || t.Kind() == reflect.Slice {
			ask = isEmpty
		}
		if t.Kind() == reflect.Map && c.emptyIsMissing {
			ask = hasNoValues
		}
		return ask, e.Operator == grammar.MatchIsNotEmpty, nil
	}
	return nil, false, nil
}

// equals returns a test for a text, number or boolean equal to raw.
func equals(raw string, t reflect.Type) (valueTest, error) {
	switch t.Kind() {
	case reflect.String:
		return func(v reflect.Value) bool { return v.Kind() == reflect.String && v.String() == raw }, nil
	case reflect.Int:
		n, err := strconv.Atoi(raw)
		return func(v reflect.Value) bool { return v.Kind() == reflect.Int && v.Int() == int64(n) }, err
	case reflect.Bool:
		b, err := strconv.ParseBool(raw)
		return func(v reflect.Value) bool { return v.Kind() == reflect.Bool && v.Bool() == b }, err
	}
	return nil, nil
}

func isTexts(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.String
}

// contains reports whether a text has the substring what, a list the element, or a map the key.
func contains(v reflect.Value, what string) bool {
	switch v.Kind() {
	case reflect.String:
		return strings.Contains(v.String(), what)
	case reflect.Slice:
		if !isTexts(v.Type()) {
			return false
		}
		for i := range v.Len() {
			if v.Index(i).String() == what {
				return true
			}
		}
	case reflect.Map:
		return v.Type().Key().Kind() == reflect.String && v.MapIndex(keyOf(v, what)).IsValid()
	}
	return false
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Map:
		return v.Len() == 0
	}
	return true
}

func hasNoValues(v reflect.Value) bool {
	if v.Kind() != reflect.Map {
		return true
	}
	for i := v.MapRange(); i.Next(); {
		if hasValue(i.Value()) {
			return false
		}
	}
	return true
}

// hasValue reports whether v is anything but an empty text or list.
func hasValue(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String, reflect.Slice:
		return v.Len() > 0
	}
	return true
}

// keyOf returns a key of the map m.
func keyOf(m reflect.Value, key string) reflect.Value {
	return reflect.ValueOf(key).Convert(m.Type().Key())
}
