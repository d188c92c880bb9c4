package agent

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/admission"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/ca"
)

// certificates has the key pair and trusted roots of a listener. A reload replaces them for new connections.
type certificates struct {
	current atomic.Pointer[tls.Config]
}

// load reads and uses the files of c. After an error the current certificates stay.
func (s *certificates) load(c config.TLSListener) error {
	cfg, err := s.read(c)
	if err == nil {
		s.current.Store(cfg)
	}
	return err
}

// read reads the files of c without using them.
func (s *certificates) read(c config.TLSListener) (*tls.Config, error) {
	cfg, err := serverTLS(c)
	if err != nil {
		return nil, err
	}
	if old := s.current.Load(); old != nil && len(old.Certificates) > 0 && len(cfg.Certificates) == 0 {
		return nil, errors.New("a reload cannot remove cert_file and key_file from a listener: restart the agent")
	}
	return cfg, nil
}

// replace uses what read has returned, nil keeps the current certificates. keepCAs keeps the CAs of clients.
func (s *certificates) replace(next *tls.Config, keepCAs bool) {
	if next == nil {
		return
	}
	if old := s.current.Load(); old != nil && keepCAs {
		next.ClientCAs = old.ClientCAs
	}
	s.current.Store(next)
}

// loaded reports whether a key pair is set.
func (s *certificates) loaded() bool { return s.current.Load() != nil }

// use sets a key pair that is not in a file, with the other settings of c.
func (s *certificates) use(pair ca.Pair, c config.TLSListener) error {
	loaded, err := tls.X509KeyPair(pair.Cert, []byte(pair.Key.Reveal()))
	if err != nil {
		return err
	}
	cfg, err := listenerTLS(c, loaded)
	if err != nil {
		return err
	}
	s.current.Store(cfg)
	return nil
}

// config returns a tls.Config that uses the current certificates after each reload.
func (s *certificates) config() *tls.Config { return s.configWith(nil) }

// configWith is config, where connections with a name known to others have its configuration. Without a certificate only
// these are accepted.
func (s *certificates) configWith(others *peeringCertificate) *tls.Config {
	first := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"h2"}}
	if s.loaded() {
		first = s.current.Load().Clone()
	}
	admit := admission.Handshakes()
	first.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if err := admit(hello); err != nil {
			return nil, err
		}
		if others != nil {
			if cfg, err := others.config(hello); cfg != nil || err != nil {
				return cfg, err
			}
		}
		if !s.loaded() {
			return nil, errNoCertificate
		}
		return s.current.Load(), nil
	}
	return first
}

var errNoCertificate = errors.New("only peered clusters can use this port, because tls.grpc.cert_file is not set")

// serverTLS returns the TLS configuration of a listener. Without a certificate every handshake fails until a reload
// adds one.
func serverTLS(c config.TLSListener) (*tls.Config, error) {
	if c.CertFile == "" && c.KeyFile == "" {
		return listenerTLS(c)
	}
	pair, err := config.KeyPair(c)
	if err != nil {
		return nil, fmt.Errorf("failed to load certificate and key: %w", err)
	}
	return listenerTLS(c, pair)
}

func listenerTLS(c config.TLSListener, pairs ...tls.Certificate) (*tls.Config, error) {
	cfg := &tls.Config{Certificates: pairs, NextProtos: []string{"h2", "http/1.1"}}
	var err error
	if cfg.MinVersion, err = serverport.MinVersion(c.MinVersion); err != nil {
		return nil, err
	}
	if cfg.CipherSuites, err = serverport.CipherSuites(c.CipherSuites); err != nil {
		return nil, err
	}
	if !c.VerifyIncoming {
		return cfg, nil
	}
	if cfg.ClientCAs, err = loadRoots(c); err != nil {
		return nil, err
	}
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	return cfg, nil
}

// loadRoots reads the trusted CAs of a listener.
func loadRoots(c config.TLSListener) (*x509.CertPool, error) {
	files, err := config.CAFiles(c)
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("VerifyIncoming set but no CA certificates were provided: set ca_file or ca_path in the tls block")
	}
	roots := x509.NewCertPool()
	for _, file := range files {
		pem, err := textfile.ReadPEM(file)
		if err != nil {
			return nil, fmt.Errorf("Error loading from %s: %w", file, err)
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("Error loading from %s: no certificate found", file)
		}
	}
	return roots, nil
}

// warnServerPort logs what the TLS settings of the server port leave unprotected.
func (s *server) warnServerPort() {
	if s.acceptsPlaintext() {
		s.log.Warn("the server port accepts plaintext, so anyone who can reach it can act as a server: once all agents use TLS, "+
			"set tls.internal_rpc.verify_incoming",
			slog.Int("port", s.cfg.Ports.Server))
	}
}

// acceptsPlaintext reports whether the server port accepts plaintext, except on a server for development.
func (s *server) acceptsPlaintext() bool { return !s.cfg.Dev && s.tls.AcceptsPlaintext() }
