package ca

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

// maxCSR limits a certificate signing request, in bytes of PEM. A request for an EC P-256 key without names has about
// 400.
const maxCSR = 16 << 10

// Signer signs certificates for agents and services with a root.
type Signer struct {
	Provider Provider
	Issuer   Issuer // replaces Provider for an external root
	Root     *Root
	TTL      time.Duration // 0 means 72 h
}

// Leaf is a signed certificate.
type Leaf struct {
	Chain               string // PEM: the certificate, followed by intermediates or by the cross-certificates from older roots
	Serial              string // hex with colons
	NotBefore, NotAfter time.Time
}

// AgentNames are the names in a client agent's certificate, verified by the caller.
type AgentNames struct {
	ID  AgentID
	DNS []string // in addition to localhost
	IPs []net.IP // in addition to 127.0.0.1 and ::1
}

// SignAgent signs a certificate for a client agent. csr is PEM. Only the public key of the request is used, after a
// check of the signature. A key other than EC P-256 results in errs.Invalid.
func (s Signer) SignAgent(ctx context.Context, csr []byte, names AgentNames, now time.Time) (Leaf, error) {
	request, err := readCSR(csr)
	if err != nil {
		return Leaf{}, err
	}
	return s.sign(ctx, request, &x509.Certificate{
		URIs:        []*url.URL{names.ID.URI()},
		DNSNames:    append([]string{"localhost"}, names.DNS...),
		IPAddresses: append([]net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}, names.IPs...),
	}, now)
}

// ServiceCSR is a service's signing request with a valid signature.
type ServiceCSR struct {
	ID      ServiceID // the requested identity; permissions are checked by the caller
	Mark    Mark      // set by the signing server
	request *x509.CertificateRequest
}

// ReadServiceCSR parses a service's signing request in PEM. It returns errs.Invalid unless the request has an EC P-256
// key and, as its only name, the URI of a service.
func ReadServiceCSR(csr []byte) (ServiceCSR, error) {
	r, err := readCSR(csr)
	if err != nil {
		return ServiceCSR{}, err
	}
	if len(r.URIs) != 1 || len(r.DNSNames)+len(r.IPAddresses)+len(r.EmailAddresses) > 0 {
		return ServiceCSR{}, errs.Errorf(errs.Invalid, "Invalid CSR: expected one URI and no other names, got %d URIs and %d other names",
			len(r.URIs), len(r.DNSNames)+len(r.IPAddresses)+len(r.EmailAddresses))
	}
	id, err := ParseServiceID(r.URIs[0])
	if err != nil {
		return ServiceCSR{}, errs.Errorf(errs.Invalid, "Invalid CSR: %w", err)
	}
	return ServiceCSR{ID: id, request: r}, nil
}

// ReadCSR parses a signing request in PEM for the leaf of a service, and ignores names in the request. It returns
// errs.Invalid unless the key is EC P-256.
func (id ServiceID) ReadCSR(csr []byte) (ServiceCSR, error) {
	r, err := readCSR(csr)
	return ServiceCSR{ID: id, request: r}, err
}

// SignService signs the leaf of a service, with additional hostnames for clients outside the mesh. Of the request only
// the public key and the identity are used, after verification by the caller.
func (s Signer) SignService(ctx context.Context, csr ServiceCSR, now time.Time, hosts ...string) (Leaf, error) {
	return s.sign(ctx, csr.request, csr.Mark.addTo(&x509.Certificate{URIs: []*url.URL{csr.ID.URI()}, DNSNames: hosts}), now)
}

// sign completes a template with names and signs it.
func (s Signer) sign(ctx context.Context, request *x509.CertificateRequest, template *x509.Certificate, now time.Time) (Leaf, error) {
	root, err := s.Root.Certificate()
	if err != nil {
		return Leaf{}, fmt.Errorf("failed to read mesh root: %w", err)
	}
	if now.After(root.NotAfter) {
		return Leaf{}, errs.New(errs.Unavailable, "the root certificate of the mesh CA has expired: rotate the CA to issue certificates again")
	}
	if template.SerialNumber == nil {
		if template.SerialNumber, err = newSerial(); err != nil {
			return Leaf{}, err
		}
	}
	if template.SubjectKeyId, err = meshKeyID(request.PublicKey); err != nil {
		return Leaf{}, err
	}
	life := s.TTL
	if life == 0 {
		life = defaultLeafTTL
	}
	template.AuthorityKeyId = root.SubjectKeyId
	template.NotBefore = now.Add(-backdate)
	template.NotAfter = earliest(now.Add(life), root.NotAfter)
	template.KeyUsage = x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment |
		x509.KeyUsageDataEncipherment | x509.KeyUsageKeyAgreement
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	template.BasicConstraintsValid = true
	if s.Issuer != nil {
		return s.issue(ctx, template, request.PublicKey)
	}
	der, err := s.Provider.Sign(ctx, s.Root, template, request.PublicKey)
	if err != nil {
		return Leaf{}, fmt.Errorf("failed to sign certificate: %w", err)
	}
	return Leaf{
		Chain:     encodeCert(der) + strings.Join(s.Root.Intermediates(), ""),
		Serial:    colonHex(template.SerialNumber.Bytes()),
		NotBefore: template.NotBefore.UTC().Truncate(time.Second),
		NotAfter:  template.NotAfter.UTC().Truncate(time.Second),
	}, nil
}

// NewCSR generates an EC P-256 key and a signing request with the URIs. Without URIs the signer sets the names.
func NewCSR(uris ...*url.URL) (csr []byte, key logging.Secret, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", fmt.Errorf("failed to generate key: %w", err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{URIs: uris}, private)
	if err != nil {
		return nil, "", fmt.Errorf("failed to create signing request: %w", err)
	}
	raw, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		return nil, "", fmt.Errorf("failed to encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
		logging.Secret(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: raw})), nil
}

// readCSR parses a signing request with a valid signature and an EC P-256 key.
func readCSR(csr []byte) (*x509.CertificateRequest, error) {
	if len(csr) > maxCSR {
		return nil, errs.Errorf(errs.Invalid, "CSR too large, max size: %d bytes", maxCSR)
	}
	block, rest := pem.Decode(csr)
	if block == nil || block.Type != "CERTIFICATE REQUEST" || len(strings.TrimSpace(string(rest))) > 0 {
		return nil, errs.New(errs.Invalid, "Invalid CSR: expected exactly one PEM certificate request")
	}
	request, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "Invalid CSR: %w", err)
	}
	if pub, ok := request.PublicKey.(*ecdsa.PublicKey); !ok || pub.Curve != elliptic.P256() {
		return nil, errs.New(errs.Invalid, "Invalid CSR: the key must be EC P-256")
	}
	if err := request.CheckSignature(); err != nil {
		return nil, errs.Errorf(errs.Invalid, "Invalid CSR: %w", err)
	}
	return request, nil
}
