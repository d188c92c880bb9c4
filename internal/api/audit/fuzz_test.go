package audit

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"
	"unicode/utf8"
)

func FuzzParseLine(f *testing.F) {
	at := newChain()
	line := at.seal(nil, []byte(`{"payload":{"a":"b"}`), 0)
	f.Add(line[:len(line)-1])
	f.Add([]byte(`{"chain":{"id":"","seq":18446744073709551615,"prev":"","hash":""}}`))
	f.Add([]byte(lineEnd))
	f.Fuzz(func(t *testing.T, line []byte) {
		if s, ok := parseLine(line); ok && s.valid {
			// A line with a valid hash has to be a result of seal.
			again := link{id: s.id, seq: s.seq - 1, hash: s.prev}
			if again.seal(nil, []byte(`{}`), 0); again.seq != s.seq {
				t.Errorf("%q", line)
			}
		}
		path := filepath.Join(t.TempDir(), "a.json")
		if err := os.WriteFile(path, line, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Verify([]string{path}, nil, false); err != nil {
			t.Error(err)
		}
		if _, err := resume(path); err != nil {
			t.Error(err)
		}
	})
}

func FuzzText(f *testing.F) {
	for _, s := range []string{"", "a\"\\\n\x7f\u2028\u2029é\xff", string(make([]byte, 5000))} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		var e envelope
		line := append(httpPayload(&Request{Endpoint: s}, nil).encode(time.Time{}, time.Time{}), '}')
		if err := json.Unmarshal(line, &e); err != nil || bytes.ContainsAny(line, "\n\r\u2028\u2029") {
			t.Fatalf("%q became %q: %v", s, line, err)
		}
		if got := string(e.Payload.Request.Endpoint); utf8.ValidString(s) && len(s) <= maxText && got != s {
			t.Errorf("%q became %q", s, got)
		}
	})
}

func FuzzHead(f *testing.F) {
	f.Add(newChain().head())
	f.Fuzz(func(t *testing.T, s string) {
		if l, ok := parseHead(s); ok {
			if again, ok := parseHead(l.head()); !ok || again != l {
				t.Errorf("%q: %+v", s, l)
			}
		}
	})
}

func FuzzPattern(f *testing.F) {
	for _, s := range []string{"GET /v1/kv/*", "acl.*", "*", "GET", "/v1/x"} {
		f.Add(s)
	}
	f.Fuzz(func(_ *testing.T, s string) {
		if p, err := parsePattern(s); err == nil {
			p.matches(get(1))
		}
	})
}
