package ca

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
)

// Provider signs with the key of a root in the replicated state.
type Provider interface {
	// Sign signs a certificate for pub with the key of a root from NewRoot. It returns DER.
	Sign(ctx context.Context, root *Root, template *x509.Certificate, pub crypto.PublicKey) ([]byte, error)
}

// RootSpec describes a new root.
type RootSpec struct {
	TrustDomain string // "" means the trust domain of the given certificate or cluster ID, or a new one
	Settings    Settings
	Now         time.Time
	Known       []Root // the roots that are trusted now
}

// BuiltIn is the provider with keys in the replicated state.
type BuiltIn struct{}

// NewRoot creates a root, or imports the one in spec. Invalid settings result in errs.Invalid.
func (BuiltIn) NewRoot(_ context.Context, spec RootSpec) (Root, error) {
	key, err := spec.key()
	if err != nil {
		return Root{}, err
	}
	var cert *x509.Certificate
	if spec.Settings.RootCert != "" {
		cert, err = spec.operatorCertificate(key)
	} else {
		cert, err = spec.newCertificate(key)
	}
	if err != nil {
		return Root{}, err
	}
	private, err := encodeKey(key)
	if err != nil {
		return Root{}, err
	}
	return Root{
		ID:          colonHex(sha1Sum(cert.Raw)),
		Name:        "Consul CA Primary Cert",
		TrustDomain: cert.URIs[0].Host,
		RootCert:    encodeCert(cert.Raw),
		PrivateKey:  private,
		Active:      true,
		Created:     spec.Now,
		Provider:    ConsulProvider,
		LeafTTL:     spec.Settings.LeafCertTTL,
	}, nil
}

// Sign implements Provider.
func (BuiltIn) Sign(_ context.Context, root *Root, template *x509.Certificate, pub crypto.PublicKey) ([]byte, error) {
	parent, err := root.Certificate()
	if err != nil {
		return nil, fmt.Errorf("failed to read mesh root: %w", err)
	}
	key, err := parseKey(root.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("failed to read the key of a mesh root: %w", err)
	}
	return x509.CreateCertificate(rand.Reader, template, parent, pub, key)
}

// key returns the private key from the settings, or a new one.
func (s *RootSpec) key() (crypto.Signer, error) {
	if s.Settings.PrivateKey != "" {
		return parseKey(s.Settings.PrivateKey)
	}
	if s.Settings.RootCert != "" {
		return nil, invalidConfig("RootCert is set without PrivateKey: set both, or neither")
	}
	curves := map[int]elliptic.Curve{224: elliptic.P224(), 256: elliptic.P256(), 384: elliptic.P384(), 521: elliptic.P521()}
	kind, bits := s.Settings.PrivateKeyType, s.Settings.PrivateKeyBits
	if kind == rsaType {
		return rsa.GenerateKey(rand.Reader, bits)
	}
	return ecdsa.GenerateKey(curves[bits], rand.Reader)
}

// rootBackdate is subtracted from the creation time for NotBefore of a mesh root: if a server's clock was ahead at that
// time, the root must stay valid after the clock is corrected. A root without its key has no effect, so the earlier
// start is harmless.
const rootBackdate = 365 * 24 * time.Hour

// newCertificate creates the certificate of a root.
func (s *RootSpec) newCertificate(key crypto.Signer) (*x509.Certificate, error) {
	keyID, err := meshKeyID(key.Public())
	if err != nil {
		return nil, err
	}
	domain := s.TrustDomain
	if domain == "" {
		if domain, err = newTrustDomain(s.Settings.ClusterID); err != nil {
			return nil, err
		}
	}
	template := &x509.Certificate{
		SerialNumber:          new(big.Int).SetBytes(keyID[:6]), // small enough for clients that parse it as a JSON number
		Subject:               pkix.Name{CommonName: fmt.Sprintf("pri-%x.consul.ca.%.8s.consul", keyID[:4], domain)},
		URIs:                  []*url.URL{{Scheme: "spiffe", Host: domain}},
		NotBefore:             s.Now.Add(-rootBackdate),
		NotAfter:              s.Now.Add(s.Settings.RootCertTTL),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		IsCA:                  true,
		SubjectKeyId:          keyID,
		AuthorityKeyId:        keyID,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("failed to sign mesh root: %w", err)
	}
	return x509.ParseCertificate(der)
}

// newTrustDomain returns the trust domain of a new cluster.
func newTrustDomain(clusterID string) (string, error) {
	if clusterID == "" {
		clusterID = uuid.New()
	}
	if !uuid.Valid(clusterID) || clusterID != strings.ToLower(clusterID) {
		return "", invalidConfig("cluster ID %q must be a lower-case UUID", clusterID)
	}
	return clusterID + ".consul", nil
}

// operatorCertificate returns the root certificate from the settings. It must be a CA certificate for the key with the
// trust domain, and able to sign verifiable certificates.
func (s *RootSpec) operatorCertificate(key crypto.Signer) (*x509.Certificate, error) {
	cert, err := parseCert(s.Settings.RootCert)
	if err != nil {
		return nil, invalidConfig("root certificate: %w", err)
	}
	switch {
	case !sameKey(key.Public(), cert.PublicKey):
		return nil, invalidConfig("the private key does not match the root certificate")
	case !cert.IsCA || !cert.BasicConstraintsValid || cert.KeyUsage != 0 && cert.KeyUsage&x509.KeyUsageCertSign == 0:
		return nil, invalidConfig("the root certificate is not a CA certificate")
	case s.Now.Before(cert.NotBefore) || s.Now.After(cert.NotAfter):
		return nil, invalidConfig("the root certificate has expired or is not valid yet")
	case len(cert.SubjectKeyId) == 0:
		return nil, invalidConfig("the root certificate has no subject key identifier")
	}
	if err := s.checkDomain(cert); err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(cert)
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: s.Now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		return nil, invalidConfig("root certificate: %w", err)
	}
	return cert, nil
}

// checkDomain verifies that the trust domain is the only URI of a root's certificate.
func (s *RootSpec) checkDomain(cert *x509.Certificate) error {
	want := s.TrustDomain
	if len(cert.URIs) == 1 && want == "" {
		id, _, _ := strings.Cut(cert.URIs[0].Host, ".")
		if s.Settings.ClusterID != "" {
			id = s.Settings.ClusterID
		}
		var err error
		if want, err = newTrustDomain(id); err != nil {
			return err
		}
	}
	if len(cert.URIs) != 1 || cert.URIs[0].String() != "spiffe://"+want {
		return invalidConfig("the root certificate must have exactly one URI, spiffe://%s", want)
	}
	return nil
}

// Replaces reports whether the settings require a new root: with another provider, key, key type or certificate.
// Contradicting settings result in errs.Invalid.
func (s *Settings) Replaces(active *Root) (bool, error) {
	cert, err := active.Certificate()
	if err != nil {
		return false, fmt.Errorf("failed to read mesh root: %w", err)
	}
	id, _, _ := strings.Cut(active.TrustDomain, ".")
	if s.ClusterID != "" && s.ClusterID != id {
		return false, invalidConfig("the cluster ID cannot be changed: the trust domain is %s", active.TrustDomain)
	}
	if cmp.Or(active.Provider, ConsulProvider) != s.Provider {
		return true, nil
	}
	if s.RootCert != "" {
		given, err := parseCert(s.RootCert)
		if err != nil {
			return false, invalidConfig("root certificate: %w", err)
		}
		return colonHex(sha1Sum(given.Raw)) != active.ID, nil
	}
	if s.PrivateKey != "" {
		key, err := parseKey(s.PrivateKey)
		if err != nil {
			return false, invalidConfig("private key: %w", err)
		}
		return !sameKey(cert.PublicKey, key.Public()), nil
	}
	kind, bits := KeyType(cert)
	return kind != s.PrivateKeyType || bits != s.PrivateKeyBits, nil
}

var errNoCrossSigning = errors.New("set ForceWithoutCrossSigning to rotate without cross-signing")

// CrossSign returns next with cross-certificates from active and all earlier roots, so that clients without next can
// verify its certificates. by has the key of active. It returns errs.Invalid if active cannot sign next.
func CrossSign(ctx context.Context, by Provider, active *Root, next Root, life time.Duration, now time.Time) (Root, error) {
	old, err := active.Certificate()
	if err != nil {
		return next, fmt.Errorf("failed to read mesh root: %w", err)
	}
	cert, err := next.Certificate()
	if err != nil {
		return next, fmt.Errorf("failed to read mesh root: %w", err)
	}
	if now.After(old.NotAfter) || old.MaxPathLen == 0 && old.MaxPathLenZero {
		return next,
			errs.Errorf(errs.Invalid, "the active root certificate has expired, or is not allowed to sign CA certificates: %w", errNoCrossSigning)
	}
	serial, err := newSerial()
	if err != nil {
		return next, err
	}
	template := &x509.Certificate{
		SerialNumber:          serial,
		RawSubject:            cert.RawSubject,
		URIs:                  cert.URIs,
		NotBefore:             now.Add(-rootBackdate),
		NotAfter:              earliest(now.Add(life), old.NotAfter, cert.NotAfter),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		IsCA:                  true,
		SubjectKeyId:          cert.SubjectKeyId,
		AuthorityKeyId:        old.SubjectKeyId,
	}
	der, err := by.Sign(ctx, active, template, cert.PublicKey)
	if err != nil {
		return next, fmt.Errorf("failed to cross-sign the new root: %w", err)
	}
	next.CrossCerts = append([]CrossCert{{SignedBy: active.ID, Cert: encodeCert(der)}}, active.CrossCerts...)
	next.CrossCerts = next.CrossCerts[:min(len(next.CrossCerts), maxCrossCerts)]
	return next, nil
}

// maxCrossCerts limits the length of certificate chains after many rotations.
const maxCrossCerts = 8

func earliest(times ...time.Time) time.Time {
	first := times[0]
	for _, t := range times[1:] {
		if t.Before(first) {
			first = t
		}
	}
	return first
}
