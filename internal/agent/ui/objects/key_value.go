package objects

import (
	"encoding/base64"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// The formats of a value in the form. With scripts, page.js converts between them.
const (
	asText   = "text"
	asBase64 = "base64"
	// asSelected is for a text whose format is whatever the user selects.
	asSelected = "selected"
)

// shownValue is the value of a key in a text field.
type shownValue struct {
	Text, Format string
	CRLF         bool // all lines end with CRLF, which a text field cannot distinguish from LF
}

// showValue returns a value in the wanted format if that loses nothing, and else as base64. Without a wanted format, it is text if a
// text field keeps it as it is.
func showValue(value []byte, wanted string) shownValue {
	text := string(value)
	crlf := strings.Count(text, "\r\n")
	shown := shownValue{Text: text, Format: asText, CRLF: crlf > 0 && crlf == strings.Count(text, "\n")}
	if shown.CRLF && wanted == asText {
		shown.Text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	isLost := func(c rune) bool { return unicode.IsControl(c) && c != '\n' && c != '\t' }
	if wanted == asBase64 || !utf8.ValidString(text) || strings.ContainsFunc(shown.Text, isLost) {
		shown.Text, shown.Format = base64.StdEncoding.EncodeToString(value), asBase64
	}
	return shown
}

// submittedValue returns the value in the form of a key that has the stored one.
func submittedValue(r *frame.Request, stored []byte) ([]byte, error) {
	text, format := asInBrowser(r.PostForm.Get("value")), asText
	if r.PostForm.Get("as") == asBase64 {
		format = asBase64
	}

	// Without scripts, the field is still in the format in which it was shown.
	before := r.PostForm.Get("shown")
	if shown := showValue(stored, before); before != asSelected && before != format && len(stored) > 0 {
		if text == shown.Text {
			return stored, nil
		}
		if shown.Format != format {
			r.PostForm.Set("shown", asSelected)
			return nil, frame.Invalid("Nothing was saved yet: you have changed both the value and its format. " +
				"Check that the value below is in the selected format, and save again.")
		}
	}

	if format == asBase64 {
		data, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
		if err != nil {
			return nil, frame.Invalid("The value is not base64: " + err.Error())
		}
		return data, nil
	}
	if r.PostForm.Get("crlf") == "true" {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	return []byte(text), nil
}
