package ca

import (
	"crypto/x509"
	"testing"
	"time"
)

// A root created while a server's clock was ahead is valid after the clock was corrected.
func TestRoot_ClockSetBack(t *testing.T) {
	now := time.Now()
	root, err := BuiltIn{}.NewRoot(t.Context(), RootSpec{Settings: Settings{Config: DefaultConfig()}, Now: now.Add(48 * time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	cert, err := root.Certificate()
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(cert)
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now}); err != nil {
		t.Error(err)
	}
}
