package strict

import (
	"bytes"
	"strings"
	"testing"
)

func TestTidy(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{`{"a": [1, 2,], "b": "//,]",}`, `{"a": [1, 2 ], "b": "//,]" }`},
		{"{ // ü\n\"a\": 1, # }\n}", "{      \n\"a\": 1     \n}"},
		{"{\"a\": /* 1,\n*/ 2, /* no\nmore */ }", "{\"a\":      \n   2       \n        }"},
		{`[1, 2]`, `[1, 2]`},
		{`[1,,]`, `[1, ]`},
		{`{"a\"//": "\\"} // "`, `{"a\"//": "\\"}     `},
		{`{"a": "// }`, `{"a": "// }`},
		{`{} /* }`, `{} /* }`},
	} {
		given := []byte(c.text)
		if got := RemoveComments(given); string(got) != c.want || string(given) != c.text {
			t.Errorf("%q became %q", c.text, got)
		}
	}
}

// Repeated searches for the end of unterminated strings and comments would take hours.
func TestTidy_UnterminatedStrings(t *testing.T) {
	for _, part := range []string{"/*#\n", `\"#` + "\n", ", ", "//\n"} {
		text := []byte(`{"a":1} "` + strings.Repeat(part, 1<<18))
		if part == "/*#\n" {
			text = text[len(`{"a":1} "`):]
		}
		if got := RemoveComments(text); bytes.Count(got, []byte("\n")) != bytes.Count(text, []byte("\n")) {
			t.Errorf("%q: lines have moved", part)
		}
	}
}

// Errors must not contain the text around a syntax error, because it may be a secret without quotes.
func TestDecode_ErrorWithoutText(t *testing.T) {
	const secret = "e1f0abcd"
	for _, text := range []string{
		`encrypt "e1f0abcd"`, "encrypt \"e1f0abcd\"\nx = 1", `encrypt = e1f0abcd`, `tokens { agent = 1e1f0abcd }`, `tokens { agent = "a" "e1f0abcd" }`,
		`agent = ["a" "e1f0abcd"]`, `agent = [e1f0abcd]`, `encrypt = 'e1f0abcd'`, `encrypt = "e1f0abcd\400"`, "encrypt = \"e1f0abcd\n", "encrypt = <<E\ne1f0abcd",
		`{"encrypt" "e1f0abcd"}`, `{"encrypt": e1f0abcd}`, `{"encrypt": "e1f0abcd" "x"}`, `{"encrypt": "e1f0abcd\q"}`,
	} {
		if _, err := File([]byte(text)); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: %v", text, err)
		}
	}
	if _, err := File([]byte("pin = 99999999999999999999")); err == nil || strings.Contains(err.Error(), "99999") {
		t.Errorf("a long number: %v", err)
	}
}

// Labels are levels too. Without a limit, formatting the path of an error in a deeply nested text takes minutes.
func TestDecode_ManyLabels(t *testing.T) {
	for labels, want := range map[int]string{MaxDepth - 1: `duplicate key "x"`, MaxDepth: "at 1:1: a block with more than 64 labels", 300_000: "at 1:1: a block with more than 64 labels"} {
		if _, err := HCL([]byte("a" + strings.Repeat(` "b"`, labels) + "{ x = 1 x = 2 }")); err == nil || err.Error() != want {
			t.Errorf("%d labels: %.200v", labels, err)
		}
	}
}

func TestFile_OtherFormats(t *testing.T) {
	for text, want := range map[string]string{
		`[{"Kind": "mesh"}]`: "a JSON list", "// none\n [ ]": "a JSON list", `["web"]`: "a JSON list",
		"kind: mesh": "YAML", "---\nkind: mesh": "YAML", `"Kind": "mesh"`: "JSON begins with {",
	} {
		if _, err := File([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("File(%q) = %v, want an error with %q", text, err, want)
		}
	}
}
