// Package caprovider has the providers of the mesh CA whose root key is outside the servers: AWS KMS, AWS Private CA and Vault.
package caprovider

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/model/ca"
)

// Open is a ca.OpenExternal. Only Maintain may run concurrently with other methods of the provider.
func Open(provider string, settings map[string]any) (external ca.External, err error) {
	switch provider {
	case ca.KMSProvider:
		external, err = parseKMS(settings)
	case ca.PCAProvider:
		external, err = parsePrivateCA(settings)
	case ca.VaultProvider:
		external, err = parseVault(settings)
	default:
		err = invalid("unknown CA provider %q", provider)
	}
	if err != nil {
		return nil, err
	}
	return external, nil
}

// base is the part that all providers share.
type base struct {
	settings object
	warnings []string
}

// PublicSettings implements ca.External.
func (b *base) PublicSettings() map[string]any { return withoutSecrets(b.settings) }

// Warnings returns what the calls so far have found about the settings.
func (b *base) Warnings() []string { return b.warnings }

func (b *base) warn(format string, args ...any) {
	b.warnings = append(b.warnings, fmt.Sprintf(format, args...))
}

// compareRoot warns of settings for a root that the provider's root does not follow.
func (b *base) compareRoot(root *x509.Certificate, c ca.Config) {
	normal := ca.DefaultConfig()
	requested := func(kind string, bits int) bool { return c.PrivateKeyType == kind && c.PrivateKeyBits == bits }
	if kind, bits := ca.KeyType(root); !requested(kind, bits) && !requested(normal.PrivateKeyType, normal.PrivateKeyBits) {
		b.warn("PrivateKeyType and PrivateKeyBits have no effect: the provider's key has the type %q and %d bits", kind, bits)
	}
	created := root.NotAfter.Add(-c.RootCertTTL) // NotBefore may be much earlier
	if c.RootCertTTL != normal.RootCertTTL && (created.Before(root.NotBefore) || time.Until(created) > time.Hour) {
		b.warn("RootCertTTL has no effect: the provider's root is valid until %s", root.NotAfter.Format(time.DateOnly))
	}
}

// acceptRoot parses the certificate of the CA with a name. The mesh trusts that CA, and none above it.
func (b *base) acceptRoot(name, text string, c ca.Config) (*x509.Certificate, error) {
	root, err := parseCertificate(name, text)
	if err != nil {
		return nil, err
	}
	if kind, bits := ca.KeyType(root); bits < 256 || kind == "rsa" && bits < 2048 {
		return nil, invalid("%s needs an EC key of at least 256 bits, or an RSA key of at least 2048 bits", name)
	}
	if root.MaxPathLenZero {
		return nil, invalid("%s has the path length 0, so it cannot sign the servers' intermediates: use a CA with at least 1", name)
	}
	b.compareRoot(root, c)
	return root, nil
}

func parseCertificate(source, text string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, invalid("%s returned no certificate", source)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, invalid("%s returned an invalid certificate: %w", source, err)
	}
	return cert, nil
}
