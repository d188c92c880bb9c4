package config

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/agent/check"
	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
)

// field is a setting: a row of the table for parsing, merging, flags and the reference page.
type field struct {
	key            string // dotted; [*] stands for a label
	kind           kind
	flag           string  // without the dash; empty if there is none
	def            string  // default value, in the format of the flag
	defNote        string  // for the reference page, where the default depends on something
	note           string  // description, for the flag's usage and the reference page
	missingFeature string  // missing feature, for a setting without an effect; empty if the setting is supported
	builtIn        any     // for unsupported settings: the value for the existing behavior, if it is not the zero value
	reload         bool    // applied by a reload; other changed settings are reported as needing a restart
	address        address // how templates in addresses are evaluated

	// check returns an error for a value without an effect: the agent starts with the default and a warning. It is for
	// settings that an earlier release accepted without an effect, and so with any value.
	check func(v any) error

	into   func(*Config) any    // where the value goes: a pointer, or several as []any
	inSink func(*AuditSink) any // for the fields of audit.sink[*]

	defines reflect.Type // struct type for objects; nil keeps the parsed objects

	replacement string              // for a deprecated key: the new key, or "-" for none
	convert     func(string) string // from the deprecated key's values to the new one's; may be nil
}

// kind is the type of a setting, which also determines how values of two files are merged.
type kind uint8

const (
	text     kind = iota // the later value wins, as for the next four
	boolean              //
	integer              //
	number               //
	duration             // Go's syntax, in a string
	list                 // of strings; appended
	table                // of strings by name; merged name by name
	objects              // opaque objects, a list or repeated blocks; appended
	opaque               // any object; merged key by key
)

var kindNames = [...]string{"string", "bool", "int", "float", "duration", "list", "map", "list of objects", "object"}

func (k kind) String() string { return kindNames[k] }

// requestsMissing reports whether v requests a feature that this release does not have.
func (f *field) requestsMissing(v any) bool {
	if f.missingFeature == "" || f.missingFeature == nothing {
		return false
	}
	if f.builtIn != nil {
		return v != f.builtIn
	}
	switch v := v.(type) {
	case []string:
		return len(v) > 0
	case []any:
		return len(v) > 0
	case map[string]string:
		return len(v) > 0
	case *object:
		return len(v.Keys) > 0
	}
	return v != false && v != "" && v != int64(0) && v != int64(-1)
}

// secret reports whether the value must not appear in messages.
func (f *field) secret() bool {
	if f.into == nil {
		return strings.Contains(f.key, "token") || strings.Contains(f.key, "secret")
	}
	_, ok := f.into(&Config{}).(*logging.Secret)
	return ok
}

// parse parses the value of a flag or default.
func (f *field) parse(s string) (any, error) {
	switch f.kind {
	case text:
		return s, nil
	case duration:
		_, err := jsontype.ParseDuration(s)
		return s, err
	case boolean:
		return strconv.ParseBool(s)
	case integer:
		n, err := strconv.ParseInt(s, 10, 64)
		return n, err
	case number:
		return strconv.ParseFloat(s, 64)
	case list:
		return []string{s}, nil
	case table:
		k, v, _ := strings.Cut(s, ":")
		return map[string]string{k: v}, nil
	}
	return nil, fmt.Errorf("a value of type %s cannot be given as a string", f.kind)
}

// assign stores a value returned by decode or parse through the pointer p.
func assign(p, v any) error {
	if several, ok := p.([]any); ok {
		for _, p := range several {
			if err := assign(p, v); err != nil {
				return err
			}
		}
		return nil
	}
	switch p := p.(type) {
	case *string:
		*p = v.(string)
	case *logging.Secret:
		*p = logging.Secret(v.(string))
	case *bool:
		*p = v.(bool)
	case *int:
		*p = int(v.(int64))
	case *int64:
		*p = v.(int64)
	case *float64:
		*p = v.(float64)
	case *uint64:
		if v.(int64) < 0 {
			return fmt.Errorf("must not be negative: %d", v)
		}
		*p = uint64(v.(int64))
	case *time.Duration:
		d, err := jsontype.ParseDuration(v.(string))
		if err != nil {
			return fmt.Errorf("invalid duration: %q: %w", v, err)
		}
		*p = d
	case *[]string:
		if s, ok := v.(string); ok { // cipher suites are a single string with a list
			v = strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' })
		}
		*p = v.([]string)
	case *map[string]string:
		*p = v.(map[string]string)
	case *ca.Settings:
		settings, err := ca.ParseSettings(p.Provider, strict.Plain(v).(map[string]any))
		if err != nil {
			return err
		}
		*p = settings
	case *[]local.ServiceDefinition:
		*p = appendDefined(*p, v)
	case *[]check.Definition:
		*p = appendDefined(*p, v)
	case *[]Watch:
		for _, e := range v.([]any) {
			w, err := e.(*watchBlock).watch()
			if err != nil {
				return err
			}
			*p = append(*p, w)
		}
	case *[]configentry.Entry:
		return appendEntries(p, v.([]any))
	default:
		panic(fmt.Sprintf("a field of type %T", p))
	}
	return nil
}

// appendDefined appends the result of decoder.defined.
func appendDefined[T any](to []T, v any) []T {
	for _, e := range v.([]any) {
		to = append(to, *e.(*T))
	}
	return to
}
