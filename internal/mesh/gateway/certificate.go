package gateway

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Period is the time in which certificates are valid.
type Period struct{ From, Until time.Time }

// Problem returns why now is outside the period, as the end of a sentence about a certificate, or "".
func (p Period) Problem(now time.Time) string {
	switch {
	case !now.Before(p.Until):
		return "has expired"
	case now.Before(p.From):
		return "is not valid yet"
	}
	return ""
}

func (p Period) intersect(c *x509.Certificate) Period {
	if c.NotBefore.After(p.From) {
		p.From = c.NotBefore
	}
	if p.Until.IsZero() || c.NotAfter.Before(p.Until) {
		p.Until = c.NotAfter
	}
	return p
}

// Validity returns the periods of a stored chain: that of the leaf and its intermediate, which every client needs, and that of all
// certificates. Whether a client needs the others depends on its trust store: chains often end with a root that an older one has
// cross-signed.
func Validity(c *configentry.InlineCertificate) (required, all Period) {
	var chain []*x509.Certificate
	for block, rest := pem.Decode([]byte(c.Certificate)); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil { // else a private key; the leaf was validated on write
			chain, all = append(chain, cert), all.intersect(cert)
		}
	}
	if len(chain) == 0 {
		return required, all
	}
	leaf := chain[0]
	required = required.intersect(leaf)
	issuers := slices.DeleteFunc(chain[1:], func(c *x509.Certificate) bool { return !bytes.Equal(c.RawSubject, leaf.RawIssuer) })
	// With several versions of the issuer the client selects one, and it has its own copy of a root.
	if len(issuers) == 1 && !bytes.Equal(issuers[0].RawSubject, issuers[0].RawIssuer) {
		required = required.intersect(issuers[0])
	}
	return required, all
}
