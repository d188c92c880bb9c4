package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// Root is a root of the mesh CA. Servers replicate it with the private key or the settings of its provider, so that each
// server can sign.
type Root struct {
	ID          string // SHA-1 of the certificate in hex with colons
	Name        string
	TrustDomain string         // "<cluster uuid>.consul"
	RootCert    string         // PEM
	PrivateKey  logging.Secret `json:"-"` // PEM; "" if the provider stores the key elsewhere
	Active      bool           // signs certificates; at most one root is active
	Created     time.Time
	Provider    string        // the provider with the key; "" means ConsulProvider
	CrossCerts  []CrossCert   // from earlier roots to this one, the newest first
	LeafTTL     time.Duration // maximum lifetime of signed certificates; 0 means 72 h
	RotatedOut  time.Time     // when another root became active
	CreateIndex uint64
	ModifyIndex uint64

	ProviderSettings logging.Secret    `json:"-" codec:",omitempty"` // Settings.External in JSON, until the root is rotated out
	ProviderState    map[string]string `codec:",omitempty"`          // see External.Root
}

// CrossCert is a certificate for a root's key, signed by an earlier root. With it, clients that trust only the earlier
// root can verify certificates of the new one.
type CrossCert struct {
	SignedBy string // ID of the earlier root
	Cert     string // PEM
}

// Certificate parses the root's certificate.
func (r *Root) Certificate() (*x509.Certificate, error) { return parseCert(r.RootCert) }

// Intermediates returns the certificates after a leaf in its chain, in PEM.
func (r *Root) Intermediates() []string {
	certs := make([]string, len(r.CrossCerts))
	for i, c := range r.CrossCerts {
		certs[i] = c.Cert
	}
	return certs
}

// WithoutCrossCerts returns the root without the cross-certificates signed by the given earlier roots.
func (r *Root) WithoutCrossCerts(earlier func(id string) bool) Root {
	out := *r
	out.CrossCerts = nil
	for _, c := range r.CrossCerts {
		if !earlier(c.SignedBy) {
			out.CrossCerts = append(out.CrossCerts, c)
		}
	}
	return out
}

// PrunedAt returns when an inactive root can be deleted: after twice the lifetime of its certificates.
func (r *Root) PrunedAt() time.Time {
	life := r.LeafTTL
	if life == 0 {
		life = defaultLeafTTL
	}
	return r.RotatedOut.Add(2 * life)
}

// SigningKeyID returns the subject key identifier of a root's certificate in the format of the API.
func SigningKeyID(cert *x509.Certificate) string { return colonHex(cert.SubjectKeyId) }

// KeyType returns the type of a certificate's key, "ec" or "rsa", and its size in bits.
func KeyType(cert *x509.Certificate) (kind string, bits int) { return keyType(cert.PublicKey) }

func keyType(pub crypto.PublicKey) (kind string, bits int) {
	switch pub := pub.(type) {
	case *ecdsa.PublicKey:
		return ecType, pub.Curve.Params().BitSize
	case *rsa.PublicKey:
		return rsaType, pub.N.BitLen()
	}
	return "", 0
}

// parseKey parses a private key in any of the usual PEM formats.
func parseKey(text logging.Secret) (crypto.Signer, error) {
	block, rest := pem.Decode([]byte(text.Reveal()))
	if block == nil || strings.TrimSpace(string(rest)) != "" {
		return nil, errors.New("expected exactly one PEM block")
	}
	var key any
	var err error
	switch block.Type {
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	case "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	default:
		return nil, errors.New("not a PEM private key")
	}
	if err != nil {
		return nil, errors.New("the PEM block does not contain a valid private key")
	}
	if signer, ok := key.(crypto.Signer); ok {
		if kind, bits := keyType(signer.Public()); checkKeyType(kind, bits) == nil {
			return signer, nil
		}
	}
	return nil, errors.New("expected an EC key with 224, 256, 384 or 521 bits, or an RSA key with 2048 or 4096 bits")
}

func parseCert(text string) (*x509.Certificate, error) {
	block, rest := pem.Decode([]byte(text))
	if block == nil || block.Type != "CERTIFICATE" || strings.TrimSpace(string(rest)) != "" {
		return nil, errors.New("expected exactly one PEM certificate")
	}
	return x509.ParseCertificate(block.Bytes)
}

func encodeCert(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func encodeKey(key crypto.Signer) (logging.Secret, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return "", fmt.Errorf("failed to encode key: %w", err)
	}
	return logging.Secret(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), nil
}

// meshKeyID returns the 32 byte key identifier for certificates of the mesh CA.
func meshKeyID(pub crypto.PublicKey) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(pub)
	if err != nil {
		return nil, fmt.Errorf("failed to encode public key: %w", err)
	}
	sum := sha256.Sum256(der)
	return sum[:], nil
}

// sha1Sum identifies a certificate; the hash is not used for security.
func sha1Sum(der []byte) []byte {
	sum := sha1.Sum(der)
	return sum[:]
}

// colonHex formats bytes as "44:c7:…".
func colonHex(b []byte) string {
	parts := make([]string, len(b))
	for i := range b {
		parts[i] = hex.EncodeToString(b[i : i+1])
	}
	return strings.Join(parts, ":")
}
