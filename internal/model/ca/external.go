package ca

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
)

// The providers whose root key is outside the servers.
const (
	KMSProvider   = "aws-kms"
	PCAProvider   = "aws-pca"
	VaultProvider = "vault"
)

func isExternal(provider string) bool {
	return provider == KMSProvider || provider == PCAProvider || provider == VaultProvider
}

// External is a provider whose root key is outside the servers. Operators see its errors, so they must not contain secrets.
type External interface {
	// Root returns the certificate that the mesh trusts, and a state without secrets for each IntermediateRequest.
	Root(ctx context.Context, spec RootSpec) (cert *x509.Certificate, state map[string]string, err error)
	// SignIntermediate returns the intermediate of a server in PEM, followed by any certificates between it and the root.
	SignIntermediate(ctx context.Context, req IntermediateRequest) (chain string, err error)
	// Check returns an error if the provider of root cannot be used now. It changes nothing and is not billed as a certificate.
	Check(ctx context.Context, root *Root) error
	// PublicSettings returns the settings that the provider was opened with, without secrets.
	PublicSettings() map[string]any
	// Warnings returns what Root and SignIntermediate have found that an operator should know.
	Warnings() []string
}

// Maintainer is an External whose credentials expire unless they are renewed.
type Maintainer interface {
	// Maintain renews the credentials, and returns the time until the next call; 0 if none is needed.
	Maintain(ctx context.Context) (next time.Duration, err error)
}

// OpenExternal returns a provider for Settings.External, without I/O. It returns errs.Invalid for invalid settings.
type OpenExternal func(provider string, settings map[string]any) (External, error)

// IntermediateRequest describes the intermediate of a server, both as a signing request and as a template.
type IntermediateRequest struct {
	Root     *x509.Certificate // from External.Root
	State    map[string]string // from External.Root
	CSR      string            // PEM
	Template *x509.Certificate // with PublicKey
}

// SelfSigned returns the root certificate for a key: a valid one of s.Known, or else a new one.
func (s *RootSpec) SelfSigned(key crypto.Signer) (*x509.Certificate, error) {
	for i := range s.Known {
		if cert, err := s.Known[i].Certificate(); err == nil && sameKey(cert.PublicKey, key.Public()) && s.Now.Before(cert.NotAfter) {
			return cert, nil
		}
	}
	return s.newCertificate(key)
}

func sameKey(a, b crypto.PublicKey) bool {
	key, ok := a.(interface{ Equal(crypto.PublicKey) bool })
	return ok && key.Equal(b)
}

// NewExternalRoot returns the root of a provider that was opened with spec.Settings.
func NewExternalRoot(ctx context.Context, by External, spec RootSpec) (Root, error) {
	settings, err := json.Marshal(spec.Settings.External)
	if err != nil {
		return Root{}, invalidConfig("%w", err)
	}
	if spec.TrustDomain == "" {
		if spec.TrustDomain, err = newTrustDomain(spec.Settings.ClusterID); err != nil {
			return Root{}, err
		}
	}
	cert, state, err := by.Root(ctx, spec)
	if err != nil {
		return Root{}, err
	}
	return Root{
		ID: colonHex(sha1Sum(cert.Raw)), Name: spec.Settings.Provider + " CA Primary Cert", TrustDomain: spec.TrustDomain,
		RootCert: encodeCert(cert.Raw), Active: true, Created: spec.Now, LeafTTL: spec.Settings.LeafCertTTL,
		Provider: spec.Settings.Provider, ProviderSettings: logging.Secret(settings), ProviderState: state,
	}, nil
}

// IsExternal reports whether the root's key is outside the servers.
func (r *Root) IsExternal() bool { return isExternal(r.Provider) }

// IsExternal reports whether the provider keeps the root's key outside the servers.
func (c *Config) IsExternal() bool { return isExternal(c.Provider) }

// ExternalSettings returns the settings of the root's provider, with secrets.
func (r *Root) ExternalSettings() (settings map[string]any, err error) {
	if json.Unmarshal([]byte(r.ProviderSettings.Reveal()), &settings) != nil {
		return nil, fmt.Errorf("the root %s has no settings for the provider %s", r.ID, r.Provider)
	}
	return settings, nil
}
