package gateway

import (
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Validity returns the period in which all certificates of a stored chain are valid.
func Validity(c *configentry.InlineCertificate) (from, until time.Time) {
	for block, rest := pem.Decode([]byte(c.Certificate)); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue // such as a private key; the leaf was validated on write
		}
		if cert.NotBefore.After(from) {
			from = cert.NotBefore
		}
		if until.IsZero() || cert.NotAfter.Before(until) {
			until = cert.NotAfter
		}
	}
	return from, until
}
