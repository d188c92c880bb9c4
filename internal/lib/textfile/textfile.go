// Package textfile reads text files in the encodings of common editors, spreadsheets and Windows.
package textfile

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Read returns the decoded text of a file. See Decode.
func Read(name string) ([]byte, error) {
	raw, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	text, err := Decode(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// ReadToken returns the trimmed content of a file.
func ReadToken(name string) (string, error) {
	text, err := Read(name)
	return Trim(string(text)), err
}

// ReadPEM returns the PEM blocks in a file. Text between them may have any encoding.
func ReadPEM(name string) ([]byte, error) {
	if strings.Contains(name, begin) { // the error of os.ReadFile would print a private key
		return nil, errors.New("expected the path of a file, got PEM text: write it to a file")
	}
	raw, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	text, err := PEM(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// PEM is ReadPEM for the content of a file.
func PEM(raw []byte) ([]byte, error) {
	if len(raw) > 1 && raw[0] == 0x30 && raw[1] >= 0x80 { // an ASN.1 sequence
		return nil, errors.New("the file is in DER format: convert it to PEM, for example with openssl x509 -inform der -in FILE")
	}
	text, err := toUTF8(raw)
	if err != nil || blocks(text) > 0 && blocks(text) == bytes.Count(text, []byte(begin)) {
		return text, err
	}
	if whole, err := base64.StdEncoding.DecodeString(string(bytes.TrimSpace(text))); err == nil && bytes.HasPrefix(whole, []byte(begin)) {
		text = whole
	}
	return pemBlock.ReplaceAllFunc(text, restoreLines), nil
}

const begin = "-----BEGIN "

// blocks returns the number of blocks that encoding/pem finds.
func blocks(text []byte) (n int) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		n++
	}
	return n
}

// pemBlock matches a PEM block without headers, with any line breaks.
var pemBlock = regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\\\s]+)-----END [A-Z0-9 ]+-----["']?`)

// restoreLines restores the line breaks of a PEM block: environment variables may have \n or spaces instead, and YAML files
// indent the lines.
func restoreLines(block []byte) []byte {
	part := pemBlock.FindSubmatch(block)
	body := strings.Join(strings.Fields(strings.NewReplacer(`\n`, " ", `\r`, " ").Replace(string(part[2]))), "")
	der, err := base64.StdEncoding.DecodeString(body)
	if err != nil {
		return block
	}
	return append([]byte("\n"), pem.EncodeToMemory(&pem.Block{Type: string(part[1]), Bytes: der})...)
}

// Decode returns text as UTF-8 with \n line breaks and without a byte order mark. It accepts UTF-8 and UTF-16. Other
// encodings cannot be detected and are an error.
func Decode(raw []byte) ([]byte, error) {
	text, err := toUTF8(raw)
	if err == nil && !utf8.Valid(text) {
		err = fmt.Errorf("line %d is not in UTF-8 but in another encoding, such as Windows-1252: save the file as UTF-8", 1+bytes.Count(validPart(text), []byte("\n")))
	}
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		err = errors.New("the file is binary or UTF-32: save the file as UTF-8")
	}
	if err != nil {
		return nil, err
	}
	return text, nil
}

// toUTF8 converts UTF-16 to UTF-8 and line breaks to \n, and removes the byte order mark.
func toUTF8(raw []byte) ([]byte, error) {
	text := raw
	if order := utf16Order(raw); order != nil {
		if len(raw)%2 != 0 {
			return nil, errors.New("the file is UTF-16 and its last character is truncated")
		}
		units := make([]uint16, len(raw)/2)
		for i := range units {
			units[i] = order.Uint16(raw[2*i:])
		}
		text = []byte(string(utf16.Decode(units)))
	}
	text = bytes.TrimPrefix(text, []byte("\uFEFF"))
	if bytes.IndexByte(text, '\r') >= 0 {
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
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

// utf16Order returns the byte order of UTF-16 text, from the byte order mark or from the zero byte in the first
// character; nil for other encodings.
func utf16Order(raw []byte) binary.ByteOrder {
	switch {
	case len(raw) < 2:
	case raw[0] == 0xFF && raw[1] == 0xFE, raw[0] != 0 && raw[1] == 0:
		return binary.LittleEndian
	case raw[0] == 0xFE && raw[1] == 0xFF, raw[0] == 0 && raw[1] != 0:
		return binary.BigEndian
	}
	return nil
}

// validPart returns the text before the first invalid byte.
func validPart(text []byte) []byte {
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && size <= 1 {
			return text[:i]
		}
		i += size
	}
	return text
}
