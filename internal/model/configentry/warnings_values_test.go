package configentry

import (
	"strings"
	"testing"
)

func TestValueWarnings_CipherSuites(t *testing.T) {
	const rsa = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
	suites := func(names ...string) *DirectionalTLS { return &DirectionalTLS{CipherSuites: names} }
	for _, tc := range []struct {
		name      string
		tls       *MeshTLS
		wantField string
	}{
		{name: "no TLS settings"},
		{name: "default suites", tls: &MeshTLS{Incoming: suites()}},
		{name: "ECDSA by its IANA name", tls: &MeshTLS{Incoming: suites(rsa, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256")}},
		{name: "ECDSA by its OpenSSL name", tls: &MeshTLS{Outgoing: suites("ECDHE-ECDSA-AES128-SHA")}},
		{name: "only RSA for incoming calls", tls: &MeshTLS{Incoming: suites(rsa)}, wantField: "TLS.Incoming.CipherSuites"},
		{name: "only RSA for outgoing calls", tls: &MeshTLS{Outgoing: suites("AES128-SHA")}, wantField: "TLS.Outgoing.CipherSuites"},
	} {
		entry := &Entry{Kind: KindMesh, Mesh: &Mesh{TLS: tc.tls}}
		got := strings.Join(entry.ValueWarnings(), "\n")
		if field, _, _ := strings.Cut(got, " "); field != tc.wantField {
			t.Errorf("%s: ValueWarnings() = %q, want a warning for the field %q", tc.name, got, tc.wantField)
		}
		if got := Warnings(entry); len(got) > 0 {
			t.Errorf("%s: Warnings() = %q, want none, since they change the doctor's exit code", tc.name, got)
		}
	}
}
