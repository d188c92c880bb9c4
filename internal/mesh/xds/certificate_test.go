package xds

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	gotls "crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	inspector "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/tls_inspector/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// block returns a PEM block.
func block(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// signed returns a certificate for a key, valid until a time.
func signed(t *testing.T, key crypto.Signer, until time.Time) string {
	t.Helper()
	template := &x509.Certificate{SerialNumber: big.NewInt(until.Unix()), DNSNames: []string{"shop.example"}, NotBefore: time.Unix(0, 0), NotAfter: until}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return block("CERTIFICATE", der)
}

// Certificates exist in many forms. Envoy must accept every form accepted by the servers; otherwise the gateway would
// miss the certificate.
func TestEnvoyCertificates_AllAcceptedForms(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	own, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ofRSA, _ := rsa.GenerateKey(rand.Reader, 2048)
	pkcs8, _ := x509.MarshalPKCS8PrivateKey(own)
	sec1, _ := x509.MarshalECPrivateKey(own)
	later := time.Now().Add(time.Hour)
	leaf, key, other := signed(t, own, later), block("PRIVATE KEY", pkcs8), signed(t, ofRSA, later)
	short, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	inOneLine := func(text string) string {
		b, _ := pem.Decode([]byte(text))
		return "-----BEGIN " + b.Type + "-----\n" + base64.StdEncoding.EncodeToString(b.Bytes) + "\n-----END " + b.Type + "-----\n"
	}
	_, ed, _ := ed25519.GenerateKey(rand.Reader)
	edKey, _ := x509.MarshalPKCS8PrivateKey(ed)
	long, _ := ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	longKey, _ := x509.MarshalPKCS8PrivateKey(long)
	const mark, alone = "\uFEFF", "must contain only complete PEM certificates"
	windows, spaces, empty := strings.NewReplacer("\n", "\r\n"), strings.NewReplacer("\n", " \n"), strings.NewReplacer("\n", "\n\n")
	var names []string
	var certificates []*tls.TlsCertificate
	for _, c := range []struct {
		name, certificate, key string
		refused                string // the servers' error; "" if accepted
		file                   bool   // also accepted by Envoy from an unmodified file
	}{
		{"PKCS #8", leaf, key, "", true},
		{"SEC 1", leaf, block("EC PRIVATE KEY", sec1), "", true},
		{"parameters before the key", leaf, block("EC PARAMETERS", []byte{6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7}) + block("EC PRIVATE KEY", sec1), "", true},
		{"PKCS #1", other, block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(ofRSA)), "", true},
		{"an expired one", signed(t, own, time.Unix(1e9, 0)), key, "", true},
		{"a chain with its root", leaf + other + other, key, "", true},
		{"text around", "subject=shop\n" + leaf + "issuer=shop\n" + other, "Bag Attributes\n" + key, "", true},
		{"lines of Windows", windows.Replace(leaf), windows.Replace(key), "", true},
		{"long lines", inOneLine(leaf), inOneLine(key), "", true},
		{"no line end", strings.TrimSpace(leaf), strings.TrimSpace(key), "", true},
		{"spaces at the ends of lines", spaces.Replace(leaf), spaces.Replace(key), "", true},
		{"empty lines", empty.Replace(leaf), empty.Replace(key), "", false}, // depends on the release
		{"the certificate beside the key", leaf, leaf + key, "", true},
		{"both in one file", leaf + key, leaf + key, alone, true},
		{"both in one file, the key first", key + leaf, key + leaf, alone, true},
		{"a chain from the end", other + leaf, key, "does not match Certificate (the key's certificate must come first", false},
		{"a key of another one", leaf, block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(ofRSA)), "PrivateKey does not match Certificate",
			false},
		{"a mark of order", mark + leaf, mark + key, "no byte order mark", false},
		{"a mark of order before a chain", mark + leaf + leaf, key, alone, false},
		{"a chain with an invalid certificate", leaf + block("CERTIFICATE", []byte("shop")), key, alone, false},
		{"a chain that ends within a part", leaf + other[:len(other)/2], key, alone, false},
		{"an encrypted key", leaf, block("ENCRYPTED PRIVATE KEY", []byte("shop")), "remove the passphrase", false},
		{"a key that was encrypted long ago", leaf,
			"-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA\n-----END RSA PRIVATE KEY-----\n",
			"remove the passphrase", false},
		{"RSA 1024", signed(t, short, later), block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(short)),
			"the RSA key size in bits must be from 2048", false},
		{"P-521", signed(t, long, later), block("PRIVATE KEY", longKey), "", true},
		{"Ed25519", signed(t, ed, later), block("PRIVATE KEY", edKey), "", true},
	} {
		entry := &configentry.Entry{Kind: configentry.KindInlineCertificate, Name: "shop", Scope: tenancy.Default,
			InlineCertificate: &configentry.InlineCertificate{Certificate: c.certificate, PrivateKey: logging.Secret(c.key)}}
		err := entry.Normalize()
		if (err == nil) != (c.refused == "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%s: servers say %v", c.name, err)
		}
		if err == nil {
			names, certificates = append(names, c.name), append(certificates, StoredCertificate(entry.InlineCertificate))
		}
		if c.file {
			names, certificates = append(names, "a file: "+c.name), append(certificates, &tls.TlsCertificate{
				CertificateChain: saved(t, c.certificate), PrivateKey: saved(t, c.key),
			})
		}
	}
	at := serveCertificates(t, certificates)
	for i, name := range names {
		c, err := (&gotls.Dialer{Config: &gotls.Config{ServerName: host(i), InsecureSkipVerify: true}}).DialContext(t.Context(), "tcp", at)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		_ = c.Close()
	}
}

func host(i int) string { return fmt.Sprintf("c%d.example", i) }

// saved returns a data source for a file with the text.
func saved(t *testing.T, text string) *core.DataSource {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return &core.DataSource{Specifier: &core.DataSource_Filename{Filename: path}}
}

// serveCertificates starts an Envoy that serves each certificate for its host.
func serveCertificates(t *testing.T, all []*tls.TlsCertificate) string {
	t.Helper()
	b := &Part{Snapshot: shop(), out: Resources{}}
	last := responder(t, b, &HTTPFilters{})
	first, err := Pack(&inspector.TlsInspector{})
	if err != nil {
		t.Fatal(err)
	}
	l := &listener.Listener{Name: "shop", ListenerFilters: []*listener.ListenerFilter{{Name: "envoy.filters.listener.tls_inspector", ConfigType: &listener.ListenerFilter_TypedConfig{TypedConfig: first}}}}
	for i, c := range all {
		secure, err := TransportSocket(&tls.DownstreamTlsContext{
			CommonTlsContext: &tls.CommonTlsContext{TlsParams: TLSParams(nil), TlsCertificates: []*tls.TlsCertificate{c}},
		})
		if err != nil {
			t.Fatal(err)
		}
		l.FilterChains = append(l.FilterChains, &listener.FilterChain{Name: host(i), Filters: []*listener.Filter{last}, TransportSocket: secure, FilterChainMatch: &listener.FilterChainMatch{ServerNames: []string{host(i)}}})
	}
	return running(t, l)
}
