package textfile

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"
)

// secretPart is in each line of the blocks of pemBlock.
const secretPart = "MAN4"

func pemBlock(kind string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes.Repeat([]byte("\x30\x03x"), 40)}))
}

func utf16LE(ascii string) string { return strings.Join(strings.Split(ascii, ""), "\x00") + "\x00" }

func TestPEM_Encodings(t *testing.T) {
	want := pemBlock("CERTIFICATE") + pemBlock("EC PRIVATE KEY")
	windows := strings.ReplaceAll(want, "\n", "\r\n")
	for _, tc := range []struct{ name, text, want string }{
		{"as it was made", want, want},
		{"with Latin-1 around", "subject=/CN=Zo\xEB\n" + want + "\xEB", "subject=/CN=Zo\xEB\n" + want + "\xEB"},
		{"Latin-1 after a mark", "\uFEFF\xEB\n" + want, "\xEB\n" + want},
		{"a mark and CRLF", "\uFEFF" + windows, want},
		{"from PowerShell", "\xFF\xFE" + utf16LE(windows), want},
		{"nothing", "", ""},
		{"no block", "aGVsbG8=", "aGVsbG8="},
	} {
		if got, err := PEM([]byte(tc.text)); err != nil || string(got) != tc.want {
			t.Errorf("%s: PEM() = %q, %v, want %q", tc.name, got, err, tc.want)
		}
	}
}

func TestPEM_SkippedBlocks(t *testing.T) {
	cert, key := pemBlock("CERTIFICATE"), pemBlock("EC PRIVATE KEY")
	for _, tc := range []struct{ name, text, want string }{
		{"line breaks written out", strings.ReplaceAll(key, "\n", `\n`), "is in one line"},
		{"spaces for line breaks", strings.ReplaceAll(cert+key, "\n", " ") + "\n", "is in one line"},
		{"no line breaks", strings.ReplaceAll(key, "\n", ""), "is in one line"},
		{"base64", base64.StdEncoding.EncodeToString([]byte(key)) + "\n", "is encoded in base64"},
		{"indented", "  " + strings.ReplaceAll(cert+key, "\n", "\n  "), "2 of 2 PEM blocks"},
		{"quotes", `"` + cert + key + `"`, "1 of 2 PEM blocks"},
		{"a mark before the second", cert + "\uFEFF" + key, "1 of 2 PEM blocks"},
		{"no line break between two", strings.TrimSpace(cert) + key, "2 of 2 PEM blocks"},
		{"damaged in the middle", cert + strings.Replace(key, secretPart, "!", 1) + cert, "1 of 3 PEM blocks"},
		{"without its end", cert + key[:60], "1 of 2 PEM blocks"},
		{"without its start", cert[20:] + key, "1 of 2 PEM blocks"},
		{"UTF-16 without a mark", utf16LE(key), "save the file as UTF-8"},
		{"UTF-16 appended to UTF-8", cert + utf16LE(key), "save the file as UTF-8"},
	} {
		_, err := PEM([]byte(tc.text))
		if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), secretPart) {
			t.Errorf("%s: PEM() = %v, want an error with %q and without the text", tc.name, err, tc.want)
		}
	}
}

func TestReadPEM_TextForPath(t *testing.T) {
	key := pemBlock("EC PRIVATE KEY")
	for _, name := range []string{key, base64.StdEncoding.EncodeToString([]byte(key))} {
		const want = "expected the path of a file, got PEM text: write it to a file"
		if _, err := ReadPEM(name); err == nil || err.Error() != want {
			t.Errorf("ReadPEM(%.20q) = %v, want %s", name, err, want)
		}
	}
}
