package ca

import (
	"crypto/x509"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestParseMark_Spellings(t *testing.T) {
	for range 500 {
		mark := Mark{Task: rand.Uint64() >> (16 + rand.N(49)), Generation: 1 | rand.Uint64()>>(16+rand.N(48))}
		unmarked, err := newSerial()
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []Mark{mark, {}} {
			n := want.addTo(&x509.Certificate{SerialNumber: unmarked}).SerialNumber
			pairs := colonHex(n.Bytes())
			for _, text := range []string{pairs, "00:" + pairs, strings.ToUpper(n.Text(16)), "0x" + n.Text(16), n.String()} {
				if got := ParseMark(text); got != want {
					t.Fatalf("ParseMark(%q) = %+v, want %+v", text, got, want)
				}
			}
		}
	}
}
