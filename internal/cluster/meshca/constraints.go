package meshca

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const constraintsWarning = "the CA has name constraints: they must also permit the dns_san and ip_san of client agents, " +
	"and the hosts that you add to ingress gateways"

// CheckConstraints signs each kind of certificate that the cluster issues, and returns an error if the CA's constraints make one
// invalid. Kinds that are not in use count too: nothing checks the CA again when an operator starts to use them.
func (s *Signers) CheckConstraints(ctx context.Context, signer ca.Signer, now time.Time) (warnings []string, err error) {
	domain := signer.Root.TrustDomain
	hosts, hostsErr := s.ingressHosts()
	csr, _, csrErr := ca.NewCSR()
	request, err := ca.ServiceID{TrustDomain: domain, Datacenter: s.Datacenter, Service: "sample", Scope: tenancy.Default}.ReadCSR(csr)
	if err := cmp.Or(hostsErr, csrErr, err); err != nil {
		return nil, err
	}
	agent := ca.AgentNames{ID: ca.AgentID{TrustDomain: domain, Datacenter: s.Datacenter, Node: "sample"}}
	for _, kind := range []struct {
		name string
		sign func() (ca.Leaf, error)
	}{
		{"services", func() (ca.Leaf, error) { return signer.SignService(ctx, request, now) }},
		{"client agents", func() (ca.Leaf, error) { return signer.SignAgent(ctx, csr, agent, now) }},
		{"servers for peers", func() (ca.Leaf, error) {
			return signer.SignServer(ctx, csr, peering.ServerName(s.Datacenter, domain), now)
		}},
		{"ingress gateways", func() (ca.Leaf, error) { return signer.SignService(ctx, request, now, hosts...) }},
	} {
		leaf, err := kind.sign()
		if err != nil {
			return nil, err
		}
		chain, err := verifyLeaf(leaf, signer.Root, now)
		if err != nil {
			return nil, fmt.Errorf("the CA cannot issue the certificates of %s: %w; use a CA whose constraints permit them "+
				"(see docs/mesh/certificates.md#constraints)", kind.name, err)
		}
		if slices.ContainsFunc(chain, constrainsHosts) {
			warnings = []string{constraintsWarning}
		}
	}
	return warnings, nil
}

func constrainsHosts(c *x509.Certificate) bool {
	return len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains)+len(c.PermittedIPRanges)+len(c.ExcludedIPRanges) > 0
}

// ingressHosts returns the DNS names that every ingress gateway with TLS has, and those of the configured ones.
func (s *Signers) ingressHosts() ([]string, error) {
	var sample configentry.IngressGateway
	sample.TLS.Enabled = true
	hosts, tx := sample.CertificateHosts(tenancy.Default, s.Datacenter), s.Store.Read()
	partitions, err := tx.Partitions(nil)
	for _, p := range partitions {
		entries, err := tx.ConfigEntries(nil, configentry.KindIngressGateway, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			hosts = append(hosts, e.IngressGateway.CertificateHosts(e.Scope, s.Datacenter)...)
		}
	}
	return hosts, err
}

// verifyLeaf returns the chain from a leaf to the root, if both proxies accept it at both ends of a connection.
func verifyLeaf(leaf ca.Leaf, root *ca.Root, now time.Time) ([]*x509.Certificate, error) {
	block, rest := pem.Decode([]byte(leaf.Chain))
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, err
	}
	if now.Before(cert.NotBefore) { // the provider's clock is ahead
		now = cert.NotBefore
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now}
	options.Roots.AppendCertsFromPEM([]byte(root.RootCert))
	options.Intermediates.AppendCertsFromPEM(rest)
	var chains [][]*x509.Certificate
	for _, usage := range cert.ExtKeyUsage {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		if chains, err = cert.Verify(options); err != nil {
			return nil, err
		}
	}
	// By RFC 5280 section 4.2.1.10, a URI constraint without a leading dot is one host. Go also accepts its subdomains.
	permits := func(domain string) bool {
		return strings.EqualFold(domain, root.TrustDomain) || strings.EqualFold(domain, ".consul")
	}
	for _, c := range chains[0] {
		if domains := c.PermittedURIDomains; len(domains) > 0 && !slices.ContainsFunc(domains, permits) {
			return nil, fmt.Errorf("the permitted URI domains %q need %s, or .consul with the leading dot", domains, root.TrustDomain)
		}
	}
	return chains[0], nil
}
