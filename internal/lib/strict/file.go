package strict

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// File parses the text of a file: JSON if it begins with a brace, else HCL1.
func File(text []byte) (*Object, error) {
	switch start := bytes.TrimSpace(RemoveComments(text)); {
	case bytes.HasPrefix(start, []byte("{")):
		return JSONFile(text)
	case bytes.HasPrefix(start, []byte("[")) && json.Valid(start):
		return nil, errors.New("the file is a JSON list, but must have one object: put each object into a file of its own")
	}
	return HCL(text)
}

// JSONFile parses the text of a file with one JSON object. It accepts comments and trailing commas. An empty file is an
// empty object.
func JSONFile(text []byte) (*Object, error) {
	if len(bytes.TrimSpace(RemoveComments(text))) == 0 {
		return NewObject(), nil
	}
	value, err := JSON{Depth: MaxDepth, Loose: true}.Read(text)
	if e := (*Error)(nil); errors.As(err, &e) && e.RepeatedKey == "" {
		return nil, cmp.Or(MergeConflict(text), fmt.Errorf("line %d: %s%s", e.Line, strings.TrimPrefix(e.Error(), "json: "), syntaxHint(e)))
	}
	if err != nil {
		return nil, err
	}
	o, ok := value.(*Object)
	if !ok {
		return nil, errors.New("the file is not a JSON object")
	}
	return o, nil
}

// RemoveComments replaces comments and trailing commas in JSON with spaces, to keep line numbers. After an unterminated
// string or comment the text is unchanged. Each byte is read once, unlike with regular expressions, which would search
// for the end repeatedly.
func RemoveComments(text []byte) []byte {
	out, comma := bytes.Clone(text), -1 // offset of the last comma without a following element
	for i := 0; i < len(out); i++ {
		rest := out[i:]
		length := 0 // length of a comment
		switch c := rest[0]; {
		case c == '"':
			end := closingQuote(rest[1:])
			if end < 0 {
				return out
			}
			i, comma = i+1+end, -1
		case c == '#', bytes.HasPrefix(rest, []byte("//")):
			if length = bytes.IndexByte(rest, '\n'); length < 0 {
				length = len(rest)
			}
		case bytes.HasPrefix(rest, []byte("/*")):
			end := bytes.Index(rest[2:], []byte("*/"))
			if end < 0 {
				return out
			}
			length = end + 4
		case c == ',':
			comma = i
		case (c == '}' || c == ']') && comma >= 0:
			out[comma], comma = ' ', -1
		case bytes.IndexByte([]byte(" \t\n\r\f"), c) < 0:
			comma = -1
		}
		for j := range rest[:length] {
			if rest[j] != '\n' {
				rest[j] = ' '
			}
		}
	}
	return out
}

// closingQuote returns the offset of the first quote that is not escaped, -1 if there is none.
func closingQuote(text []byte) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			return i
		case '\\':
			i++
		}
	}
	return -1
}
