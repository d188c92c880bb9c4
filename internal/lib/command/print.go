package command

import (
	"fmt"
	"io"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
)

// Fprintf is fmt.Fprintf for terminal output, with escaped non-printable characters in the arguments, so that a name, a
// tag or a description cannot add lines or control the terminal. Errors and arguments of type Lines keep their line
// breaks. Use io.WriteString for escaped text.
func Fprintf(w io.Writer, format string, args ...any) (int, error) {
	for i, arg := range args {
		switch arg.(type) {
		case bool, int, int64, uint64, float64, escaped:
		default:
			args[i] = escaped{arg}
		}
	}
	return fmt.Fprintf(w, format, args...)
}

// Lines is an argument of Fprintf with line breaks and tabs, such as the rules of a policy.
type Lines string

// escaped formats its value like fmt and escapes the result.
type escaped struct{ value any }

func (e escaped) Format(s fmt.State, verb rune) {
	text := fmt.Sprintf(fmt.FormatString(s, verb), e.value)
	switch e.value.(type) {
	case Lines, error:
		text = escapeLines(text)
	default:
		text = logging.Escape(text)
	}
	_, _ = io.WriteString(s, text) // fmt.Fprintf returns the error of the writer
}

func escapeLines(text string) string {
	var b strings.Builder
	for {
		end := strings.IndexAny(text, "\n\t")
		if end < 0 {
			return b.String() + logging.Escape(text)
		}
		b.WriteString(logging.Escape(strings.TrimSuffix(text[:end], "\r")))
		b.WriteByte(text[end])
		text = text[end+1:]
	}
}
