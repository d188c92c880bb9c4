package meshtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Source is an authenticated client of the service.
type Source struct {
	ca.ServiceID
	Peer string // the peering with the cluster of the client; "" in this cluster
}

// NamedIn returns the client as it is named in the service's partition.
func (s Source) NamedIn(own tenancy.Scope) configentry.Service {
	out := configentry.Service{Name: s.Service, Scope: s.Scope, Peer: s.Peer}
	if s.Peer != "" {
		out.Partition = own.Partition
	}
	return out
}

// importer is another cluster whose services may call this one.
type importer struct {
	name, partition string // of the peering here, and of its partition there
	roots           *roots
}

// updateImporters replaces the clusters that may call the service, by the server name that their services use.
func (i *Identity) updateImporters(s *proxycfg.Snapshot) {
	old := map[string]importer{}
	if last := i.importers.Load(); last != nil {
		old = *last
	}
	next := map[string]importer{}
	own := ca.ServiceID{TrustDomain: s.TrustDomain, Datacenter: s.Datacenter, Service: tenancy.Fold(s.Proxy.Proxy.DestinationServiceName), Scope: s.Proxy.Scope}
	for n := range s.Importers {
		p := &s.Importers[n]
		if p.ByRequest {
			continue // only Envoy distinguishes the callers of requests
		}
		name := strings.ToLower(own.PeerServerName(p.Name))
		r := old[name].roots
		if r == nil || r.trustDomain != p.TrustDomain || !slices.Equal(r.pem, p.Roots) {
			var err error
			if r, err = parseRoots(p.TrustDomain, p.Roots); err != nil {
				i.log.Error("cannot load the CA roots of a peer; its connections are refused", "peer", p.Name, logging.Err, err)
				continue
			}
		}
		next[name] = importer{p.Name, p.Partition, r}
	}
	i.importers.Store(&next)
}

// Client verifies the client of a connection to the service, and returns it. The server name tells the cluster, and only that cluster's
// roots count for the certificate.
func (i *Identity) Client(s tls.ConnectionState) (Source, error) {
	if all := i.importers.Load(); all != nil {
		if p, ok := (*all)[strings.ToLower(s.ServerName)]; ok {
			id, err := i.verify(p.roots, s.PeerCertificates, x509.ExtKeyUsageClientAuth)
			if err == nil && id.Partition != p.partition {
				err = fmt.Errorf("the certificate belongs to partition %s, but the peering is with partition %s", id.Partition, p.partition)
			}
			return Source{id, p.name}, err
		}
	}
	id, err := i.verify(i.roots.Load(), s.PeerCertificates, x509.ExtKeyUsageClientAuth)
	if err == nil {
		err = i.checkRevoked(id, &s)
	}
	return Source{ServiceID: id}, err
}

// PeerTLS returns the TLS configuration for connections to a service of another cluster, which its mesh gateways forward.
func (i *Identity) PeerTLS(to *proxycfg.PeerService, namespace, service string) *tls.Config {
	want := to.Identity(namespace, service).URI().String()
	pool := x509.NewCertPool()
	for _, root := range to.Roots {
		pool.AppendCertsFromPEM([]byte(root))
	}
	config := i.outgoingTLS(to.ServerName(namespace, service))
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if i.revoked.Load() {
			return errRevoked
		}
		if len(s.PeerCertificates) == 0 {
			return errors.New("no certificate was presented")
		}
		intermediates := x509.NewCertPool()
		for _, cert := range s.PeerCertificates[1:] {
			intermediates.AddCert(cert)
		}
		cert := s.PeerCertificates[0]
		if _, err := cert.Verify(x509.VerifyOptions{
			Roots: pool, Intermediates: intermediates, CurrentTime: i.now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		}); err != nil {
			return err
		}
		if len(cert.URIs) != 1 || !strings.EqualFold(cert.URIs[0].String(), want) {
			return fmt.Errorf("the upstream's certificate identifies %v, expected %s", cert.URIs, want)
		}
		return nil
	}
	return config
}
