package strict

import "strings"

// ScanObject calls member for each key of the JSON object at the start of text, and returns the text after the object.
// member gets the text from the value on, and returns the text after the value.
//
// The functions named Scan are for frequent objects of a known shape, at a fraction of the cost of encoding/json. They
// return false for invalid JSON, and for valid JSON with white space outside of strings, non-ASCII characters or rare
// escapes. The caller then uses encoding/json. Repeated keys are left to member.
func ScanObject(text string, member func(key, text string) (rest string, ok bool)) (rest string, ok bool) {
	return scanItems(text, '{', '}', func(text string) (string, bool) {
		key, rest, ok := ScanString(text)
		if !ok || len(rest) == 0 || rest[0] != ':' {
			return "", false
		}
		return member(key, rest[1:])
	})
}

// ScanStrings returns the JSON list of strings at the start of text, and the text after it.
func ScanStrings(text string) (list []string, rest string, ok bool) {
	list = make([]string, 0, 1)
	rest, ok = scanItems(text, '[', ']', func(text string) (string, bool) {
		s, rest, ok := ScanString(text)
		list = append(list, s)
		return rest, ok
	})
	return list, rest, ok
}

// scanItems calls item for each item of a list or an object, which has the given delimiters.
func scanItems(text string, begin, end byte, item func(text string) (rest string, ok bool)) (rest string, ok bool) {
	if len(text) < 2 || text[0] != begin {
		return "", false
	}
	if text[1] == end {
		return text[2:], true
	}
	for {
		if text, ok = item(text[1:]); !ok || len(text) == 0 || text[0] != ',' && text[0] != end {
			return "", false
		}
		if text[0] == end {
			return text[1:], true
		}
	}
}

// ScanString returns the JSON string at the start of text, and the text after it.
func ScanString(text string) (value, rest string, ok bool) {
	end := closingQuote(text)
	if end < 0 {
		return "", "", false
	}
	value, rest = text[1:end], text[end+1:]
	literal := scanLiteral(value)
	if literal == len(value) {
		return value, rest, true
	}
	var out strings.Builder
	out.Grow(len(value))
	for ; literal < len(value); literal = scanLiteral(value) {
		c, length := scanEscape(value[literal:])
		if length == 0 {
			return "", "", false
		}
		out.WriteString(value[:literal])
		out.WriteByte(c)
		value = value[literal+length:]
	}
	out.WriteString(value)
	return out.String(), rest, true
}

// closingQuote returns the index of the quote that ends the JSON string at the start of text, or -1.
func closingQuote(text string) int {
	if text == "" || text[0] != '"' {
		return -1
	}
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '"':
			return i
		case '\\':
			i++
		}
	}
	return -1
}

// scanLiteral returns the number of characters at the start of text that stand for themselves in a JSON string.
func scanLiteral(text string) int {
	for i := range len(text) {
		if c := text[i]; c == '"' || c == '\\' || c < ' ' || c >= 0x80 {
			return i
		}
	}
	return len(text)
}

// scanEscape returns the character for the escape sequence at the start of text, and the length of the sequence. The
// length is 0 for all except \", \\, \/ and those with which encoding/json protects characters of HTML.
func scanEscape(text string) (c byte, length int) {
	if len(text) > 1 && text[0] == '\\' && strings.IndexByte(`"\/`, text[1]) >= 0 {
		return text[1], 2
	}
	if len(text) > 5 {
		switch text[:6] {
		case `\u0026`:
			return '&', 6
		case `\u003c`:
			return '<', 6
		case `\u003e`:
			return '>', 6
		}
	}
	return 0, 0
}
