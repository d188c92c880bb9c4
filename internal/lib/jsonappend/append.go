// Package jsonappend appends JSON to a buffer, with the output of encoding/json but several times as fast.
package jsonappend

import (
	"encoding/json"
	"slices"
)

func Strings(b []byte, list []string) []byte {
	b = append(b, '[')
	for i, s := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = String(b, s)
	}
	return append(b, ']')
}

func Map(b []byte, m map[string]string) []byte {
	if m == nil {
		return append(b, "null"...)
	}
	return append(Sorted(b, m, String), '}')
}

// Sorted appends an object with sorted keys, without the closing brace.
func Sorted[V any](b []byte, m map[string]V, one func([]byte, V) []byte) []byte {
	var few [8]string
	keys := few[:0]
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	b = append(b, '{')
	for i, key := range keys {
		if i > 0 {
			b = append(b, ',')
		}
		b = one(append(String(b, key), ':'), m[key])
	}
	return b
}

// String appends a string as encoding/json does.
func String(b []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			quoted, _ := json.Marshal(s) // strings can always be encoded
			return append(b, quoted...)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}
