package dataplane

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// client returns the TLS configuration for the servers. Without a configured server name their certificates must be
// valid for name.
func (t TLS) client(name string) (*tls.Config, error) {
	//nolint:gosec // only if the user has set -tls-insecure-skip-verify
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.ServerName, InsecureSkipVerify: t.InsecureSkipVerify}
	if c.ServerName == "" && !strings.HasPrefix(name, serverchoice.ExecPrefix) {
		c.ServerName = name
	}
	if t.caPEM != "" {
		text, err := textfile.PEM([]byte(t.caPEM))
		if err != nil {
			return nil, errs.Errorf(errs.Invalid, "the CA certificate for gRPC: %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, errs.New(errs.Invalid, "the CA certificate for gRPC contains no PEM certificate")
		}
	} else if t.CACertsPath != "" {
		var err error
		if c.RootCAs, err = readCAs(t.CACertsPath); err != nil {
			return nil, err
		}
	}
	if t.CertFile != "" {
		pair, err := readKeyPair(t.CertFile, t.KeyFile)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

func readKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := textfile.ReadPEM(certFile)
	key, keyErr := textfile.ReadPEM(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// readCAs reads the certificates of a file, or of all files in a directory.
func readCAs(path string) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	return pool, filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := textfile.ReadPEM(name)
		if err == nil && !pool.AppendCertsFromPEM(text) {
			err = errs.Errorf(errs.Invalid, "%s contains no PEM certificate", name)
		}
		return err
	})
}
