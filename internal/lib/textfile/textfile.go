// Package textfile reads text files as editors and PowerShell save them: UTF-8, or UTF-16 with a byte order mark.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode"

	"golang.org/x/text/encoding"
	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Read returns the decoded text of a file. See Decode.
func Read(name string) ([]byte, error) { return read(name, Decode) }

// ReadToken returns the trimmed content of a file.
func ReadToken(name string) (string, error) {
	text, err := Read(name)
	return Trim(string(text)), err
}

func read(name string, decode func([]byte) ([]byte, error)) ([]byte, error) {
	raw, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	text, err := decode(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Decode returns text as UTF-8 with \n line breaks and without a byte order mark. It accepts UTF-8, and UTF-16 with a byte order
// mark. The error for anything else says how to save the file; the caller adds its name.
func Decode(raw []byte) ([]byte, error) {
	// BOMOverride(UTF8Validator) would validate nothing after a byte order mark.
	return convert(raw, transform.Chain(xunicode.BOMOverride(transform.Nop), encoding.UTF8Validator))
}

// convert applies a decoder and replaces line breaks. It rejects what x/text lets pass: NUL is valid UTF-8, and half a character of
// UTF-16 becomes U+FFFD.
func convert(raw []byte, decoder transform.Transformer) ([]byte, error) {
	text, _, err := transform.Bytes(decoder, raw) // after an error, the text before it
	if bytes.IndexByte(text, '\r') >= 0 {
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n")) // or a comment would hide the lines after it
	}

	replacement := []byte("\uFFFD")
	switch {
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("the file is binary, UTF-32, or UTF-16 without a byte order mark: save the file as UTF-8")
	case err != nil:
		line := 1 + bytes.Count(text, []byte("\n"))
		return nil, fmt.Errorf("line %d is not in UTF-8 but in another encoding, such as Windows-1252: save the file as UTF-8", line)
	case bytes.HasSuffix(text, replacement) && !bytes.HasSuffix(raw, replacement):
		return nil, errors.New("the file is UTF-16 and its last character is truncated: save the file as UTF-8")
	}
	return text, nil
}

// Getenv returns an environment variable after Trim.
func Getenv(name string) string { return Trim(os.Getenv(name)) }

// Trim removes byte order marks, and leading and trailing Unicode space and line breaks, which env files and web pages
// add to values.
func Trim(value string) string {
	return strings.TrimFunc(value, func(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' || r == '\u200B' })
}
