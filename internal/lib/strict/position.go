package strict

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// WithPosition adds the line and column of the first syntax error in the JSON text to err. It returns err unchanged if
// the syntax is valid.
func WithPosition(text []byte, err error) error {
	var syntax *json.SyntaxError
	if err == nil || !errors.As(json.Unmarshal(text, new(json.RawMessage)), &syntax) {
		return err
	}
	before := text[:max(0, min(int(syntax.Offset), len(text))-1)] // Offset includes the invalid byte
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return fmt.Errorf("%w, at line %d, column %d", err, bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(line)+1)
}
