package testkit

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"slices"
	"strconv"
	"testing"
	"time"
)

// Certificate returns a certificate with the fields of template for a new P-256 key. It is signed by ca, or self-signed if
// ca is nil. Without a serial number or validity period in template, the number is random and the period is an hour
// before and after now.
func Certificate(t testing.TB, template x509.Certificate, ca *tls.Certificate) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if template.SerialNumber == nil {
		if template.SerialNumber, err = rand.Int(rand.Reader, big.NewInt(1<<62)); err != nil {
			t.Fatal(err)
		}
	}
	if template.NotAfter.IsZero() {
		template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	}
	parent, signer := &template, any(key)
	if ca != nil {
		parent, signer = ca.Leaf, ca.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, parent, key.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// PEM returns a certificate and its key as PEM.
func PEM(t testing.TB, c *tls.Certificate) (certificate, key string) {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// Chain returns a leaf and its CAs as PEM, and the leaf's key. Each certificate is signed by the next, and the last by itself. They
// are valid in the 1,000 days before their expiry.
func Chain(t testing.TB, expiries ...time.Time) (chain, key string) {
	t.Helper()
	var issuer *tls.Certificate
	for i, expiry := range slices.Backward(expiries) {
		issuer = Certificate(t, x509.Certificate{
			Subject: pkix.Name{CommonName: strconv.Itoa(i)}, NotBefore: expiry.AddDate(0, 0, -1000), NotAfter: expiry,
			IsCA: i > 0, BasicConstraintsValid: true,
		}, issuer)
		var certificate string
		certificate, key = PEM(t, issuer)
		chain = certificate + chain
	}
	return chain, key
}
