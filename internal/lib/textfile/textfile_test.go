package textfile

import (
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	const want = "name = \"Zoë\"\nnext\n"
	utf16 := func(text string, little bool) string {
		var out []byte
		for _, r := range text { // all characters are in the basic multilingual plane
			if little {
				out = append(out, byte(r), byte(r>>8))
			} else {
				out = append(out, byte(r>>8), byte(r))
			}
		}
		return string(out)
	}
	for _, tc := range []struct{ name, raw string }{
		{"UTF-8", want},
		{"UTF-8 with a mark", "\uFEFF" + want},
		{"line ends of Windows", strings.ReplaceAll(want, "\n", "\r\n")},
		{"line ends of old Macs", strings.ReplaceAll(want, "\n", "\r")},
		{"UTF-16 as Windows saves it", utf16("\uFEFF"+strings.ReplaceAll(want, "\n", "\r\n"), true)},
		{"UTF-16 with the high byte first", utf16("\uFEFF"+want, false)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got, err := Decode([]byte(tc.raw)); err != nil || string(got) != want {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
	const (
		notUTF8   = " is not in UTF-8 but in another encoding, such as Windows-1252: save the file as UTF-8"
		hasNUL    = "the file is binary, UTF-32, or UTF-16 without a byte order mark: save the file as UTF-8"
		truncated = "the file is UTF-16 and its last character is truncated: save the file as UTF-8"
	)
	for _, tc := range []struct{ name, raw, want string }{
		{"Windows-1252", "a\nname = \"Zo\xEB\"", "line 2" + notUTF8},
		{"Windows-1252 after a mark", "\uFEFFa\r\nname = \"Zo\xEB\"", "line 2" + notUTF8},
		{"Windows-1252 in a long file", strings.Repeat("é\n", 9000) + "\xEB\n\n", "line 9001" + notUTF8},
		{"Windows-1252 in the last byte", "Zo\xEB", "line 1" + notUTF8},
		{"UTF-16 without a mark", utf16(want, true), hasNUL},
		{"UTF-16 without a mark, with the high byte first", utf16("token", false), hasNUL},
		{"UTF-16 appended to UTF-8", want + utf16("next\r\n", true), hasNUL},
		{"UTF-32", "\xFF\xFE\x00\x00a\x00\x00\x00", hasNUL},
		{"UTF-32 with the high byte first", "\x00\x00\xFE\xFF\x00\x00\x00a", hasNUL},
		{"half a character", "\xFF\xFEa", truncated},
		{"half a surrogate pair", "\xFF\xFEa\x00\x3D\xD8", truncated},
	} {
		if _, err := Decode([]byte(tc.raw)); err == nil || err.Error() != tc.want {
			t.Errorf("%s: got %v", tc.name, err)
		}
	}
	for _, text := range []string{"", "a", "a\uFFFD"} {
		if got, err := Decode([]byte(text)); err != nil || string(got) != text {
			t.Errorf("Decode(%q) = %q, %v, want it unchanged", text, got, err)
		}
	}
}
