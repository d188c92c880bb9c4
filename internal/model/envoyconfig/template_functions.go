package envoyconfig

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"text/template"
	"text/template/parse"
)

// function is a template function.
type function struct {
	minArgs, maxArgs int // number of arguments
	call             func(args []any) (any, error)
}

const unlimited = math.MaxInt

// functions are the functions of text/template.
var functions = map[string]any{
	"and":      function{1, unlimited, lastArg},
	"or":       function{1, unlimited, lastArg},
	"not":      function{1, 1, func(args []any) (any, error) { return !isTrue(args[0]), nil }},
	"eq":       function{2, unlimited, equalsAny},
	"ne":       function{2, 2, func(args []any) (any, error) { is, err := equal(args[0], args[1]); return !is, err }},
	"lt":       function{2, 2, func(args []any) (any, error) { return less(args[0], args[1]) }},
	"gt":       function{2, 2, func(args []any) (any, error) { return less(args[1], args[0]) }},
	"le":       function{2, 2, func(args []any) (any, error) { is, err := less(args[1], args[0]); return !is, err }},
	"ge":       function{2, 2, func(args []any) (any, error) { is, err := less(args[0], args[1]); return !is, err }},
	"len":      function{1, 1, length},
	"index":    function{1, unlimited, index},
	"slice":    function{1, 3, slice},
	"print":    function{0, unlimited, func(args []any) (any, error) { return fmt.Sprint(args...), nil }},
	"println":  function{0, unlimited, func(args []any) (any, error) { return fmt.Sprintln(args...), nil }},
	"printf":   function{1, unlimited, printf},
	"html":     function{0, unlimited, func(args []any) (any, error) { return template.HTMLEscaper(args...), nil }},
	"js":       function{0, unlimited, func(args []any) (any, error) { return template.JSEscaper(args...), nil }},
	"urlquery": function{0, unlimited, func(args []any) (any, error) { return template.URLQueryEscaper(args...), nil }},
	"call":     function{1, unlimited, func([]any) (any, error) { return nil, errors.New("no value is a function") }},
}

// call calls a function. "and" and "or" stop evaluating arguments at the first decisive one.
func (r *renderer) call(name string, nodes []parse.Node, piped []any, dot any) (any, error) {
	f := functions[name].(function)
	if n := len(nodes) + len(piped); n < f.minArgs || n > f.maxArgs {
		return nil, fmt.Errorf("%s with %d arguments", name, n)
	}
	var args []any
	for _, n := range nodes {
		v, err := r.value(n, dot)
		if err != nil || name == "and" && !isTrue(v) || name == "or" && isTrue(v) {
			return v, err
		}
		args = append(args, v)
	}
	v, err := f.call(append(args, piped...))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return v, nil
}

func isTrue(v any) bool { is, ok := template.IsTrue(v); return is && ok }

func lastArg(args []any) (any, error) { return args[len(args)-1], nil }

// byteToInt converts a byte, the type of an indexed string, to an int.
func byteToInt(v any) any {
	if b, ok := v.(byte); ok {
		return int(b)
	}
	return v
}

func equalsAny(args []any) (any, error) {
	for _, other := range args[1:] {
		if is, err := equal(args[0], other); is || err != nil {
			return is, err
		}
	}
	return false, nil
}

func equal(a, b any) (bool, error) {
	a, b = byteToInt(a), byteToInt(b)
	if a == nil || b == nil {
		return a == b, nil
	}
	if _, ok := a.(object); ok || reflect.TypeOf(a) != reflect.TypeOf(b) {
		return false, fmt.Errorf("%v and %v cannot be compared", a, b)
	}
	return a == b, nil
}

func less(a, b any) (bool, error) {
	switch a := byteToInt(a).(type) {
	case int:
		if b, ok := byteToInt(b).(int); ok {
			return a < b, nil
		}
	case float64:
		if b, ok := b.(float64); ok {
			return a < b, nil
		}
	case string:
		if b, ok := b.(string); ok {
			return a < b, nil
		}
	}
	return false, fmt.Errorf("%v and %v have no order", a, b)
}

func length(args []any) (any, error) {
	switch v := args[0].(type) {
	case string:
		return len(v), nil
	case object:
		return len(v), nil
	}
	return nil, fmt.Errorf("%v has no length", args[0])
}

func index(args []any) (any, error) {
	of := args[0]
	if of == nil {
		return nil, errors.New("there is no value")
	}
	for _, key := range args[1:] {
		switch in := of.(type) {
		case object:
			name, ok := key.(string)
			if !ok {
				return nil, fmt.Errorf("%v is not a string", key)
			}
			of = in[name]
		case string:
			i, err := indexArg(key, len(in)-1)
			if err != nil {
				return nil, err
			}
			of = in[i]
		default:
			return nil, fmt.Errorf("%v cannot be indexed", of)
		}
	}
	return of, nil
}

func slice(args []any) (any, error) {
	text, ok := args[0].(string)
	if !ok {
		return nil, fmt.Errorf("%v is not a string", args[0])
	}
	end := len(text)
	if len(args) == 3 {
		var err error
		if end, err = indexArg(args[2], end); err != nil {
			return nil, err
		}
	}
	if len(args) == 1 {
		return text, nil
	}
	start, err := indexArg(args[1], end)
	if err != nil {
		return nil, err
	}
	return text[start:end], nil
}

// indexArg reads an index up to max.
func indexArg(v any, max int) (int, error) {
	i, ok := byteToInt(v).(int)
	if !ok || i < 0 || i > max {
		return 0, fmt.Errorf("%v is out of range", v)
	}
	return i, nil
}

func printf(args []any) (any, error) {
	format, ok := args[0].(string)
	if !ok {
		return nil, fmt.Errorf("%v is not a format string", args[0])
	}
	return fmt.Sprintf(format, args[1:]...), nil
}
