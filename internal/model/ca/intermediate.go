package ca

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// intermediateRenewal is the age at which a server replaces its intermediate.
const intermediateRenewal = 24 * time.Hour

// IntermediateTTL returns the lifetime of a server's intermediate: leaves keep their lifetime for a day after a failed renewal.
func (c *Config) IntermediateTTL() time.Duration {
	return min(c.LeafCertTTL+2*intermediateRenewal, c.IntermediateCertTTL)
}

// Issuer signs leaves below an external root.
type Issuer interface {
	// Issue returns a leaf in PEM, followed by its intermediates. The leaf ends no later than they do.
	Issue(ctx context.Context, template *x509.Certificate, pub crypto.PublicKey) (chain string, err error)
}

// Intermediate is the Issuer of one server. Its key is never encoded. It is immutable.
type Intermediate struct {
	NotAfter time.Time // the earliest of its chain
	RenewAt  time.Time

	key       crypto.Signer
	cert      *x509.Certificate
	chain     string    // PEM, without the root
	notBefore time.Time // the latest of its chain
}

// NewIntermediate generates a key, has the provider of root sign it, and verifies that proxies would accept its leaves.
func NewIntermediate(ctx context.Context, by External, root *Root, life time.Duration, now time.Time) (*Intermediate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("failed to generate key: %w", err)
	}
	req, err := newIntermediateRequest(root, key, life, now)
	if err != nil {
		return nil, err
	}
	chain, err := by.SignIntermediate(ctx, req)
	if err != nil {
		return nil, err
	}
	i := &Intermediate{key: key, NotAfter: req.Template.NotAfter}
	if err := i.setChain(chain, req.Root, root.TrustDomain, now); err != nil {
		return nil, fmt.Errorf("the intermediate certificate from the provider cannot be used: %w", err)
	}
	const minAge = 10 * time.Minute // providers bill each certificate, also shortly before the end of the root
	i.RenewAt = now.Add(min(intermediateRenewal, max(minAge, i.NotAfter.Sub(now)/3)))
	return i, nil
}

func newIntermediateRequest(root *Root, key crypto.Signer, life time.Duration, now time.Time) (req IntermediateRequest, err error) {
	if req.Root, err = root.Certificate(); err != nil {
		return req, fmt.Errorf("failed to read mesh root: %w", err)
	}
	if now.After(req.Root.NotAfter) {
		return req, fmt.Errorf("the provider's root certificate expired at %s", req.Root.NotAfter.Format(time.RFC3339))
	}
	t := &x509.Certificate{
		PublicKey: key.Public(), URIs: []*url.URL{{Scheme: "spiffe", Host: root.TrustDomain}},
		NotBefore: now.Add(-time.Hour), NotAfter: earliest(now.Add(life), req.Root.NotAfter).Truncate(time.Second),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	if t.SerialNumber, err = newSerial(); err != nil {
		return req, err
	}
	if t.SubjectKeyId, err = meshKeyID(t.PublicKey); err != nil {
		return req, err
	}
	t.Subject = pkix.Name{CommonName: fmt.Sprintf("int-%x.consul.ca.%.8s.consul", t.SubjectKeyId[:8], root.TrustDomain)}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: t.Subject, URIs: t.URIs}, key)
	req.State, req.Template = root.ProviderState, t
	req.CSR = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	return req, err
}

// setChain verifies the provider's response with a sample leaf, since limits of path length, names and usage only apply to one.
func (i *Intermediate) setChain(chain string, root *x509.Certificate, trustDomain string, now time.Time) (err error) {
	if i.cert, err = firstCert(chain); err != nil {
		return err
	}
	switch {
	case !sameKey(i.cert.PublicKey, i.key.Public()):
		return errors.New("it has another key than the request")
	case !i.cert.IsCA:
		return errors.New("it is not a CA certificate")
	}
	id := ServiceID{TrustDomain: trustDomain, Datacenter: "dc1", Service: "sample", Scope: tenancy.Default}
	template := &x509.Certificate{URIs: []*url.URL{id.URI()}, NotBefore: i.cert.NotBefore, NotAfter: i.cert.NotAfter}
	der, err := x509.CreateCertificate(rand.Reader, template, i.cert, i.key.Public(), i.key)
	if err != nil {
		return err
	}
	sample, err := x509.ParseCertificate(der)
	if err != nil {
		return err
	}
	// now is from before the request, so the certificate can start later.
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now.Add(backdate)}
	options.Roots.AddCert(root)
	options.Intermediates.AppendCertsFromPEM([]byte(chain))
	var paths [][]*x509.Certificate
	for _, usage := range bothEnds() {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		if paths, err = sample.Verify(options); err != nil {
			return fmt.Errorf("its leaves are not valid under the root %q: %w", root.Subject, err)
		}
	}
	for _, cert := range paths[0][1:] {
		if i.NotAfter = earliest(i.NotAfter, cert.NotAfter); cert.NotBefore.After(i.notBefore) {
			i.notBefore = cert.NotBefore
		}
		if !cert.Equal(root) {
			i.chain += encodeCert(cert.Raw)
		}
	}
	return nil
}

// Issue implements Issuer.
func (i *Intermediate) Issue(_ context.Context, template *x509.Certificate, pub crypto.PublicKey) (string, error) {
	t := *template
	t.AuthorityKeyId, t.NotAfter = nil, earliest(t.NotAfter, i.NotAfter)
	if t.NotBefore.Before(i.notBefore) { // client agents verify the chain for this time
		t.NotBefore = i.notBefore
	}
	der, err := x509.CreateCertificate(rand.Reader, &t, i.cert, pub, i.key)
	if err != nil {
		return "", fmt.Errorf("failed to sign certificate: %w", err)
	}
	return encodeCert(der) + i.chain, nil
}

// EncodeTemplate encodes the arguments of Issue for another server, as a certificate in DER that a discarded key has signed.
func EncodeTemplate(template *x509.Certificate, pub crypto.PublicKey) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("failed to generate key: %w", err)
	}
	return x509.CreateCertificate(rand.Reader, template, &x509.Certificate{}, pub, key)
}

// DecodeTemplate parses the result of EncodeTemplate. It returns errs.Invalid for anything but a leaf.
func DecodeTemplate(der []byte) (*x509.Certificate, error) {
	t, err := x509.ParseCertificate(der)
	if err != nil || t.IsCA {
		return nil, errs.New(errs.Invalid, "the template is not a leaf certificate")
	}
	authorityKeyID := asn1.ObjectIdentifier{2, 5, 29, 35}
	t.ExtraExtensions = slices.DeleteFunc(t.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(authorityKeyID) })
	return t, nil
}

// issue signs a complete template with s.Issuer.
func (s Signer) issue(ctx context.Context, template *x509.Certificate, pub crypto.PublicKey) (Leaf, error) {
	chain, err := s.Issuer.Issue(ctx, template, pub)
	if err != nil {
		return Leaf{}, err
	}
	cert, err := firstCert(chain)
	if err != nil {
		return Leaf{}, fmt.Errorf("failed to read the signed certificate: %w", err)
	}
	return Leaf{Chain: chain, Serial: colonHex(cert.SerialNumber.Bytes()), NotBefore: cert.NotBefore, NotAfter: cert.NotAfter}, nil
}

func firstCert(chain string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(chain))
	if block == nil {
		return nil, errors.New("expected a PEM certificate")
	}
	return x509.ParseCertificate(block.Bytes)
}
