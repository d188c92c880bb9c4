package ca

import (
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/reason"
)

// ConsulProvider is the name of the provider with keys in the replicated state.
const ConsulProvider = "consul"

// Defaults and limits of a Config.
const (
	defaultLeafTTL         = 72 * time.Hour
	defaultIntermediateTTL = 8760 * time.Hour
	defaultRootTTL         = 87600 * time.Hour
	minLeafTTL             = time.Hour
	maxLeafTTL             = 8760 * time.Hour
	defaultCSRsPerSecond   = 50

	ecType  = "ec"
	rsaType = "rsa"
)

// Config is the configuration of the mesh CA, without secrets.
type Config struct {
	Provider            string
	LeafCertTTL         time.Duration // for certificates of services and client agents
	IntermediateCertTTL time.Duration // for cross-signed certificates; the maximum for the intermediates of servers
	RootCertTTL         time.Duration // for the next root created by the provider
	PrivateKeyType      string        // "ec" or "rsa"
	PrivateKeyBits      int
	RootCert            string  // PEM, from the operator; "" if the provider creates roots
	CSRMaxPerSecond     float64 // limit per server for service certificates; 0 means unlimited
	CSRMaxConcurrent    int     // concurrent requests per server; if above 0, it replaces CSRMaxPerSecond

	Written map[string]any `codec:",omitempty"` // the configuration as written by a client, without secrets; nil if never written

	ForceWithoutCrossSigning bool              // the next root is not signed by the previous one
	State                    map[string]string // state of the provider
	CreateIndex              uint64
	ModifyIndex              uint64
}

// Settings are a Config with additional values, which the API never returns.
type Settings struct {
	Config
	PrivateKey logging.Secret // PEM, for the next root; "" lets the provider generate a key if necessary
	ClusterID  string         // UUID in the trust domain of a new cluster; "" generates one
	External   map[string]any `json:"-"` // the keys that only an external provider knows, as written; with secrets
}

// DefaultConfig returns the initial configuration.
func DefaultConfig() Config {
	return Config{
		Provider:    ConsulProvider,
		LeafCertTTL: defaultLeafTTL, IntermediateCertTTL: defaultIntermediateTTL, RootCertTTL: defaultRootTTL,
		PrivateKeyType: ecType, PrivateKeyBits: 256, CSRMaxPerSecond: defaultCSRsPerSecond,
	}
}

// check validates a Config. Errors have the kind errs.Invalid.
func (c *Config) check() error {
	switch {
	case c.Provider != ConsulProvider && !c.IsExternal():
		return unknownProvider(c.Provider)
	case c.LeafCertTTL < minLeafTTL:
		return invalidConfig("leaf cert TTL must be greater or equal than %s", minLeafTTL)
	case c.LeafCertTTL > maxLeafTTL:
		return invalidConfig("leaf cert TTL must be less or equal than %s", maxLeafTTL)
	case c.IntermediateCertTTL < 3*c.LeafCertTTL:
		return invalidConfig("intermediate cert TTL must be greater or equal than %s, 3 times the leaf cert TTL", 3*c.LeafCertTTL)
	case c.RootCertTTL <= c.IntermediateCertTTL:
		return invalidConfig("root cert TTL must be greater than %s, the intermediate cert TTL", c.IntermediateCertTTL)
	case c.CSRMaxPerSecond < 0:
		return invalidConfig("CSRMaxPerSecond cannot be negative")
	case c.CSRMaxConcurrent < 0:
		return invalidConfig("CSRMaxConcurrent cannot be negative")
	}
	return checkKeyType(c.PrivateKeyType, c.PrivateKeyBits)
}

func unknownProvider(name string) error {
	return errs.Errorf(errs.Invalid, "could not initialize provider: unknown CA provider %q", name)
}

func checkKeyType(kind string, bits int) error {
	switch {
	case kind == ecType && bits != 224 && bits != 256 && bits != 384 && bits != 521:
		return invalidConfig("an EC private key must have 224, 256, 384 or 521 bits, not %d", bits)
	case kind == rsaType && bits != 2048 && bits != 4096:
		return invalidConfig("an RSA private key must have 2048 or 4096 bits, not %d", bits)
	case kind != ecType && kind != rsaType:
		return invalidConfig(`private key type must be "ec" or "rsa", not %q`, kind)
	}
	return nil
}

func invalidConfig(format string, args ...any) error {
	return errs.Errorf(errs.Invalid, "error configuring provider: "+format, args...)
}

// ErrNoMesh is the error of all mesh operations if the service mesh is off.
var ErrNoMesh = reason.With(reason.Unsupported, errs.New(errs.Invalid, "Connect must be enabled in order to use this endpoint"))

// ErrNoRoot is returned until the leader has created the first root.
var ErrNoRoot = errs.New(errs.Unavailable, "the mesh CA has no root certificate yet")
