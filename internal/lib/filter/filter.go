// Package filter evaluates the boolean expressions of ?filter= and of auth methods' selectors over Go values.
// Expressions are untrusted: their length and the cost of parsing are limited.
package filter

import (
	"errors"
	"reflect"
	"strconv"
	"strings"

	"github.com/hashicorp/go-bexpr/grammar"

	"github.com/lictor/lictor/internal/lib/errs"
)

// Limits for an expression. The library's parser backtracks: each level of parentheses multiplies the number of steps,
// so the steps are limited. The limit allows five levels, or thousands of bytes without parentheses.
const (
	maxBytes = 4096
	maxSteps = 500_000
)

// Filter is a compiled expression. The zero Filter matches everything. It is safe for concurrent use.
type Filter struct {
	test     test
	required []Equality
}

// Equality is a comparison of the attribute at Path with a value.
type Equality struct {
	Path  []string
	Value string
}

// test is a compiled expression or subexpression.
type test func(root reflect.Value) bool

// Parse compiles an expression of at most 4096 bytes and checks the selectors against the type of example: a struct,
// with fields named as in JSON, or a map[string]any, with all keys and types of values. Empty text matches everything.
// Parse returns errs.Invalid, with Consul's text, for a syntax error, an unknown selector, or an operator that does not
// fit the type.
func Parse(text string, example any) (Filter, error) {
	f, err := compile(text, compiler{example: reflect.ValueOf(example), left: maxProgram})
	if err != nil {
		err = errs.Errorf(errs.Invalid, "Failed to create boolean expression evaluator: %w", err)
	}
	return f, err
}

// ParseSelector is Parse for the attributes of an identity, without Consul's prefix in the error. A missing tag or
// claim is an empty value in the map; the operators in and is empty treat it as missing.
func ParseSelector(text string, example map[string]any) (Filter, error) {
	return compile(text, compiler{example: reflect.ValueOf(example), left: maxProgram, emptyIsMissing: true})
}

func compile(text string, c compiler) (f Filter, err error) {
	if text == "" {
		return Filter{}, nil
	}
	if len(text) > maxBytes {
		return Filter{}, errs.Errorf(errs.Invalid,
			"the expression is longer than %d bytes: replace long lists of values with one regular expression (the matches operator)", maxBytes)
	}
	defer func() {
		if r := recover(); r != nil {
			f, err = Filter{}, errs.Errorf(errs.Invalid, "cannot parse the expression: %v", r)
		}
	}()
	tree, err := grammar.Parse("", []byte(plainLiterals(text)), grammar.MaxExpressions(maxSteps))
	if err != nil {
		return Filter{}, errs.Errorf(errs.Invalid, "%w", c.syntaxError(text, err))
	}
	t, err := c.compile(tree)
	if err != nil {
		return Filter{}, errs.Errorf(errs.Invalid, "%w", err)
	}
	return Filter{test: t, required: required(tree)}, nil
}

// Required returns comparisons that are true for every matching value. The expression may have more conditions.
func (f Filter) Required() []Equality { return f.required }

func required(tree any) []Equality {
	switch e := tree.(type) {
	case *grammar.BinaryExpression:
		if e.Operator == grammar.BinaryOpAnd {
			return append(required(e.Left), required(e.Right)...)
		}
	case *grammar.MatchExpression:
		if e.Operator == grammar.MatchEqual {
			return []Equality{{Path: e.Selector.Path, Value: e.Value.Raw}}
		}
	}
	return nil
}

// All reports whether f is the zero Filter.
func (f Filter) All() bool { return f.test == nil }

// Match reports whether v matches: a value of the example's type or a pointer to one. A missing map key equals nothing;
// a list matches if any element does.
func (f Filter) Match(v any) bool {
	return f.test == nil || f.test(reflect.ValueOf(v))
}

// plainLiterals converts each quoted value with a leading slash to a raw literal: the library parses "/a/b" as a JSON
// pointer and would compare with a/b.
func plainLiterals(text string) string {
	var out strings.Builder
	for {
		start := strings.IndexAny(text, "\"`")
		if start < 0 {
			break
		}
		end := strings.IndexByte(text[start+1:], text[start])
		if end < 0 {
			break // the parser reports the error
		}
		end += start + 2
		out.WriteString(text[:start])
		out.WriteString(rawLiteral(text[start:end]))
		text = text[end:]
	}
	out.WriteString(text)
	return out.String()
}

// rawLiteral returns a quoted literal, in backticks if it begins with a slash.
func rawLiteral(quoted string) string {
	if !strings.HasPrefix(quoted, `"/`) {
		return quoted
	}
	value, err := strconv.Unquote(quoted)
	if err != nil || strings.Contains(value, "`") {
		return quoted
	}
	return "`" + value + "`"
}

// compiler turns a parsed expression into a test.
type compiler struct {
	example reflect.Value
	left    int // remaining steps for patterns

	emptyIsMissing bool // of the keys of maps
}

func (c *compiler) compile(tree any) (test, error) {
	switch e := tree.(type) {
	case *grammar.UnaryExpression:
		inner, err := c.compile(e.Operand)
		return func(v reflect.Value) bool { return !inner(v) }, err
	case *grammar.BinaryExpression:
		left, err := c.compile(e.Left)
		if err != nil {
			return nil, err
		}
		right, err := c.compile(e.Right)
		if e.Operator == grammar.BinaryOpAnd {
			return func(v reflect.Value) bool { return left(v) && right(v) }, err
		}
		return func(v reflect.Value) bool { return left(v) || right(v) }, err
	case *grammar.MatchExpression:
		return c.match(e)
	}
	return nil, errors.New("the operators any and all are not supported")
}
