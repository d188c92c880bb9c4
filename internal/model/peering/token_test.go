package peering_test

import (
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/test/support/testkit"
)

func sampleToken(t testing.TB) peering.Token {
	return peering.Token{
		CA: []string{rootPEM(t)}, ServerAddresses: []string{"10.0.0.1:8503"}, ServerName: peering.ServerName("DC2", "11111111-2222-3333-4444-555555555555.consul"),
		Lictor: 1, PeeringID: "aaaaaaaa-0000-4000-8000-000000000001", Secret: "the-secret", Datacenter: "dc2", Partition: "default",
	}
}

func rootPEM(t testing.TB) string {
	root, _ := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{IsCA: true, BasicConstraintsValid: true}, nil))
	return root
}

func encode(t testing.TB, token peering.Token) string {
	t.Helper()
	text, err := token.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return text.Reveal()
}

func TestDecodeToken(t *testing.T) {
	good := encode(t, sampleToken(t))
	with := func(change func(*peering.Token)) string {
		token := sampleToken(t)
		change(&token)
		return encode(t, token)
	}
	plain := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	var lines strings.Builder
	for i := 0; i < len(good); i += 60 {
		lines.WriteString("  " + good[i:min(i+60, len(good))] + "\r\n")
	}
	for _, c := range []struct{ name, text, err string }{
		{"as made", good, ""},
		{"wrapped into lines", lines.String(), ""},
		{"quoted", `"` + good + `"`, ""},
		{"without padding", strings.TrimRight(good, "="), ""},
		{"empty", " \n", "PeeringToken is empty"},
		{"cut", good[:len(good)/2], "PeeringToken is incomplete: its end is missing, copy all of it"},
		{"without the last character", strings.TrimRight(good, "=")[:len(strings.TrimRight(good, "="))-1], "PeeringToken is incomplete: its end is missing, copy all of it"},
		{"without the beginning", good[8:], "PeeringToken is no peering token, or its beginning is missing: copy all of it"},
		{"an ACL token", "1b6f7b0c-2a39-4f9b-9b1c-0d8e2f1a3b4c", "PeeringToken is no peering token: character 9 does not belong to base64"},
		{"of Consul", plain(`{"CA":null,"ServerAddresses":["10.0.0.1:8503"],"ServerName":"server.dc2.peering.x.consul","PeerID":"a","EstablishmentSecret":"b"}`),
			"PeeringToken was made by another product: only two clusters of Lictor can be peered, and a Consul cluster cannot"},
		{"another type", plain(`{"CA":3}`), "PeeringToken is no peering token: it is damaged, copy it again"},
		{"of a later version", plain(strings.Replace(decoded(t, good), `"Lictor":1`, `"Lictor":9,"New":{"A":[1]}`, 1)), ""},
		{"no address", with(func(t *peering.Token) { t.ServerAddresses = nil }), "PeeringToken has no address of a server"},
		{"an address without a port", with(func(t *peering.Token) { t.ServerAddresses = []string{"a:1", "b"} }),
			`PeeringToken has an invalid address: ServerAddresses[1]: "b" is not host:port: missing port in address`},
		{"no certificate", with(func(t *peering.Token) { t.CA = []string{"x"} }), "PeeringToken has no PEM certificate in CA[0]"},
		{"another server name", with(func(t *peering.Token) { t.ServerName = "server.dc2.consul" }), "PeeringToken has no valid ServerName"},
		{"too long", strings.Repeat("A", peering.MaxToken+1), "PeeringToken is no peering token: it is longer than 49152 characters"},
	} {
		t.Run(c.name, func(t *testing.T) {
			token, err := peering.DecodeToken(logging.Secret(c.text))
			got := ""
			if err != nil {
				got = err.Error()
				if errs.KindOf(err) != errs.Invalid {
					t.Errorf("kind %v", errs.KindOf(err))
				}
			}
			if got != c.err {
				t.Fatalf("got  %s\nwant %s", got, c.err)
			}
			if err == nil && (token.Secret != "the-secret" || token.TrustDomain() != "11111111-2222-3333-4444-555555555555.consul") {
				t.Errorf("got %+v", token)
			}
		})
	}
}

// A token may be cut after any character.
func TestDecodeToken_Cut(t *testing.T) {
	good := strings.TrimRight(encode(t, sampleToken(t)), "=")
	for n := 4; n < len(good); n++ {
		if _, err := peering.DecodeToken(logging.Secret(good[:n])); err == nil || !strings.Contains(err.Error(), "incomplete") {
			t.Fatalf("after %d of %d characters: %v", n, len(good), err)
		}
	}
}

func TestToken_Printed(t *testing.T) {
	token := sampleToken(t)
	if text := fmt.Sprintf("%v %+v %#v", token, &token, token); strings.Contains(text, "the-secret") {
		t.Error("printing a token reveals its secret")
	}
}

func FuzzDecodeToken(f *testing.F) {
	f.Add(encode(f, sampleToken(f)))
	f.Add("e30=")
	f.Fuzz(func(t *testing.T, text string) {
		token, err := peering.DecodeToken(logging.Secret(text))
		if err == nil && (token.Secret == "" || token.TrustDomain() == "") {
			t.Errorf("accepted %+v", token)
		}
	})
}

func decoded(t *testing.T, text string) string {
	t.Helper()
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
