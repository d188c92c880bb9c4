package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// checkTLS reads every file in the tls stanza, so that a wrong path is an error at the start and not at the first
// connection.
func checkTLS(c *Config) error {
	for _, section := range []struct {
		name string
		l    TLSListener
	}{{"internal_rpc", c.TLS.InternalRPC}, {"https", c.TLS.HTTPS}, {"grpc", c.TLS.GRPC}} {
		if err := checkListener(section.name, section.l, c.AutoEncrypt.TLS); err != nil {
			return err
		}
	}
	return nil
}

// checkListener checks a section. With auto_encrypt, the certificate may still be missing.
func checkListener(name string, l TLSListener, auto bool) error {
	switch l.MinVersion {
	case "TLSv1_0", "TLSv1_1", "TLSv1_2", "TLSv1_3":
	default:
		return fmt.Errorf("tls.%s.tls_min_version: invalid value %q; must be TLSv1_0, TLSv1_1, TLSv1_2 or TLSv1_3", name, l.MinVersion)
	}
	known := slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites())
	for _, suite := range l.CipherSuites {
		if !slices.ContainsFunc(known, func(s *tls.CipherSuite) bool { return s.Name == suite }) {
			return fmt.Errorf("tls.%s.tls_cipher_suites: unsupported cipher %q", name, suite)
		}
	}
	if err := loadCAs(l); err != nil {
		return err
	}
	if (l.CertFile == "") != (l.KeyFile == "") {
		return fmt.Errorf("tls.%s: cert_file and key_file must both be given, or neither", name)
	}
	if l.CertFile != "" {
		if _, err := KeyPair(l); err != nil {
			return fmt.Errorf("Failed to load cert/key pair: %w", err)
		}
	}
	noCA := l.CAFile == "" && l.CAPath == ""
	switch {
	case l.VerifyOutgoing && noCA:
		return errors.New("VerifyOutgoing set but no CA certificates were provided: set ca_file or ca_path in the tls block")
	case l.VerifyIncoming && noCA:
		return errors.New("VerifyIncoming set but no CA certificates were provided: set ca_file or ca_path in the tls block")
	case l.VerifyIncoming && l.CertFile == "" && !auto:
		return errors.New("VerifyIncoming set but no Cert/Key pair was provided: set cert_file and key_file in the tls block")
	}
	return nil
}

// loadCAs reads the certificates of ca_file and of ca_path.
func loadCAs(l TLSListener) error {
	files, err := CAFiles(l)
	if err != nil {
		return err
	}
	for _, file := range files {
		pem, err := textfile.ReadPEM(file)
		if err != nil {
			return fmt.Errorf("Error loading from %s: %w", file, err)
		}
		if !x509.NewCertPool().AppendCertsFromPEM(pem) {
			return fmt.Errorf("Error loading from %s: no certificate found", file)
		}
	}
	return nil
}

// RPCTLS reads the files of tls.internal_rpc.
func RPCTLS(c Config) (serverport.TLSConfig, error) {
	rpc := c.TLS.InternalRPC
	cfg := serverport.TLSConfig{
		VerifyIncoming: rpc.VerifyIncoming, VerifyOutgoing: rpc.VerifyOutgoing, VerifyServerHostname: rpc.VerifyServerHostname,
		Datacenter: c.Datacenter, Domain: c.Domain, MinVersion: rpc.MinVersion, CipherSuites: rpc.CipherSuites,
	}
	files, err := CAFiles(rpc)
	if err != nil {
		return cfg, err
	}
	for _, file := range files {
		pem, err := textfile.ReadPEM(file)
		if err != nil {
			return cfg, fmt.Errorf("Error loading from %s: %w", file, err)
		}
		cfg.CAs = append(cfg.CAs, pem)
	}
	if rpc.CertFile == "" && rpc.KeyFile == "" {
		return cfg, nil
	}
	if cfg.Cert, err = textfile.ReadPEM(rpc.CertFile); err != nil {
		return cfg, fmt.Errorf("cert_file: %w", err)
	}
	key, err := textfile.ReadPEM(rpc.KeyFile)
	cfg.Key = logging.Secret(key)
	if err != nil {
		return cfg, fmt.Errorf("key_file: %w", err)
	}
	return cfg, nil
}

// rejectedCertificate returns a warning if servers will reject the certificate of tls.internal_rpc. It is no error, since a single
// server works with any certificate.
func rejectedCertificate(c *Config) []string {
	files, err := RPCTLS(*c)
	if err != nil {
		return nil // checkTLS has returned it
	}
	port, err := serverport.NewTLS(files)
	if err != nil {
		return []string{"tls.internal_rpc: " + err.Error()}
	}

	kind, peers, command := serverport.Agent, "servers", "consul tls cert create -client"
	if c.Server {
		kind, peers, command = serverport.Server, "other servers", "consul tls cert create -server"
	}
	fault := port.CertificateFault(kind)
	if fault == "" || port.AcceptsPlaintext() && !c.Server { // such a client has its certificate for HTTPS
		return nil
	}
	when := ""
	if port.AcceptsPlaintext() {
		when = " once TLS is required"
	}
	return []string{fmt.Sprintf("%s will reject the tls.internal_rpc certificate%s: %s %s. Create one that they accept with %s",
		peers, when, cmp.Or(c.TLS.InternalRPC.CertFile, "cert_file"), fault, command)}
}

// expired returns the files with expired certificates at now: the agent's own certificate, or all trusted certificates.
func expired(c *Config, now time.Time) []string {
	var warnings []string
	for _, l := range []TLSListener{c.TLS.InternalRPC, c.TLS.HTTPS, c.TLS.GRPC} {
		files, _ := CAFiles(l) // checkTLS has told of errors
		if l.CertFile != "" {
			files = append(files, l.CertFile)
		}
		for _, file := range files {
			if end := lastDay(file, file != l.CertFile); now.After(end) {
				warnings = append(warnings, fmt.Sprintf("%s: the certificate expired at %s", file, end.UTC().Format(time.RFC3339)))
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// lastDay returns until when the first certificate in file is valid, or the last of all.
func lastDay(file string, all bool) time.Time {
	text, _ := textfile.ReadPEM(file)
	var last time.Time
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil { // the file may also have a key
			continue
		}
		if c.NotAfter.After(last) {
			last = c.NotAfter
		}
		if !all {
			break
		}
	}
	return last
}
