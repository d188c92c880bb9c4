package ca

import (
	"context"
	"crypto/x509"
	"time"
)

// SignServer signs a certificate for a server of this cluster, with the name that other clusters verify. It has no SPIFFE
// ID, so that it is valid nowhere in the mesh.
func (s Signer) SignServer(ctx context.Context, csr []byte, name string, now time.Time) (Leaf, error) {
	request, err := readCSR(csr)
	if err != nil {
		return Leaf{}, err
	}
	return s.sign(ctx, request, &x509.Certificate{DNSNames: []string{name}}, now)
}
