package serverport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// CertificateFault returns why servers reject the configured certificate as that of a Server or an Agent, "" if they accept it. The
// text continues a sentence about the certificate, as in "has expired". It assumes that they trust the same CAs as this agent.
func (t *TLS) CertificateFault(kind Kind) string {
	m := t.load()
	if m.cert == nil {
		if kind == Server && m.required() {
			return "is missing"
		}
		return ""
	}

	chain := []*x509.Certificate{m.cert.Leaf}
	for _, der := range m.cert.Certificate[1:] {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return "has a malformed CA certificate in its chain: " + err.Error()
		}
		chain = append(chain, cert)
	}
	return m.fault(chain, kind)
}

// ServerFault is CertificateFault for the certificate of the server port at addr. It returns "" if it receives none.
func (t *TLS) ServerFault(ctx context.Context, addr string) string {
	m := t.load()
	dialer := tls.Dialer{Config: &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // fault verifies the certificate, and no data is sent
		NextProtos:         []string{protoHTTP},
	}}
	c, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return ""
	}
	defer c.Close()
	return m.fault(c.(*tls.Conn).ConnectionState().PeerCertificates, Server)
}

// explainAlert adds the fault of the client's certificate to a TLS alert from a server, which says only "bad certificate".
func (c *Client) explainAlert(err error) error {
	if alert, ok := errors.AsType[*net.OpError](err); !ok || alert.Op != "remote error" {
		return err
	}
	kind := Agent
	if c.ServersOnly {
		kind = Server
	}
	if fault := c.tls.CertificateFault(kind); fault != "" {
		return fmt.Errorf("%w: this agent's certificate (tls.internal_rpc) %s", err, fault)
	}
	return err
}

// fault returns all reasons that one new certificate can fix, so that an operator does not find them one by one.
func (m *material) fault(chain []*x509.Certificate, kind Kind) string {
	faults := m.chainFaults(chain, kind)
	if name := m.nameFault(chain[0], kind); name != "" {
		faults = append([]string{name}, faults...)
	}
	return strings.Join(faults, ", and ")
}

func (m *material) nameFault(leaf *x509.Certificate, kind Kind) string {
	name := m.certName("server")
	if hasName(leaf, name) {
		return ""
	}
	if kind == Agent {
		name = m.certName("client")
		if _, ofMesh := m.agentNode(leaf); ofMesh || hasName(leaf, name) {
			return ""
		}
	}

	found := "it has none, and a common name does not count"
	if len(leaf.DNSNames) > 0 {
		found = "it has only " + strings.Join(leaf.DNSNames, ", ")
	}
	return fmt.Sprintf("lacks the exact DNS name %s as a subject alternative name (%s)", name, found)
}

func (m *material) chainFaults(chain []*x509.Certificate, kind Kind) (faults []string) {
	leaf := chain[0]
	now := m.now()
	switch {
	case now.After(leaf.NotAfter):
		return []string{"expired at " + leaf.NotAfter.UTC().Format(time.RFC3339)}
	case now.Before(leaf.NotBefore):
		return []string{"is not valid before " + leaf.NotBefore.UTC().Format(time.RFC3339)}
	case m.outgoing == nil:
		return []string{"cannot be verified without ca_file or ca_path"}
	}

	verify := func(usage x509.ExtKeyUsage) error {
		_, err := leaf.Verify(x509.VerifyOptions{
			Roots: m.outgoing, Intermediates: certPool(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
		})
		return err
	}
	switch err := verify(x509.ExtKeyUsageAny); {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return []string{fmt.Sprintf("has no valid chain to a CA in ca_file or ca_path (its issuer is %q)", leaf.Issuer)}
	case err != nil:
		return []string{"has an invalid chain: " + err.Error()}
	}
	if kind == Server && verify(x509.ExtKeyUsageServerAuth) != nil {
		faults = append(faults, "lacks the extended key usage serverAuth")
	}
	if verify(x509.ExtKeyUsageClientAuth) != nil { // servers connect to each other too
		faults = append(faults, "lacks the extended key usage clientAuth")
	}
	return faults
}
