// Package apiclient creates the published API client from token and certificate files in all common encodings. The
// client itself supports only one.
package apiclient

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/textfile"
)

// Open returns the client for config. The first request opens a connection.
func Open(config *api.Config) (*api.Client, error) {
	if err := Read(config); err != nil {
		return nil, err
	}
	return api.NewClient(config)
}

// Read reads the token and certificate files of config into Token and Transport. It removes line breaks and other
// characters that variable files and secret stores add to values from the environment.
func Read(config *api.Config) error {
	config.Address, config.Token = textfile.Trim(config.Address), textfile.Trim(config.Token)
	if scheme, rest, ok := strings.Cut(config.Address, "://"); ok {
		config.Address = strings.ToLower(scheme) + "://" + rest
	}
	if config.TokenFile != "" {
		token, err := textfile.ReadToken(config.TokenFile)
		if err != nil {
			return err
		}
		config.Token, config.TokenFile = cmp.Or(token, config.Token), ""
	}
	tls := config.TLSConfig
	if ip, err := netip.ParseAddr(tls.Address); err == nil && ip.Is6() {
		tls.Address = net.JoinHostPort(tls.Address, "0") // the client expects a port after the last colon, and removes it
	}
	if tls.CAFile != "" {
		pem, err := textfile.ReadPEM(tls.CAFile)
		if err != nil {
			return fmt.Errorf("Error loading CA File: %w", err)
		}
		if !x509.NewCertPool().AppendCertsFromPEM(pem) {
			return fmt.Errorf("Error loading CA File: Couldn't parse PEM in: %s: the file has no valid CERTIFICATE block", tls.CAFile)
		}
		tls.CAFile, tls.CAPem = "", pem
	} else if len(tls.CAPem) > 0 {
		var err error
		if tls.CAPem, err = textfile.PEM(tls.CAPem); err != nil {
			return fmt.Errorf("the CA certificate for HTTPS: %w", err)
		}
	}
	if tls.CertFile != "" && tls.KeyFile != "" {
		var err error
		if tls.CertPEM, err = textfile.ReadPEM(tls.CertFile); err != nil {
			return err
		}
		if tls.KeyPEM, err = textfile.ReadPEM(tls.KeyFile); err != nil {
			return err
		}
		tls.CertFile, tls.KeyFile = "", ""
	}
	var err error
	config.Transport.TLSClientConfig, err = api.SetupTLSConfig(&tls)
	return err
}
