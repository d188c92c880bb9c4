package agent

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// openDNSServer creates the DNS server.
func (b *base) openDNSServer() error {
	client, err := local.NewClient(dnsserver.Transport{RoundTripper: b.own}, b.cfg.Partition)
	if err != nil {
		return err
	}
	b.names = dnsserver.New(&dnsserver.Server{
		Config: b.dnsConfig(b.cfg.DNS), Client: client, Log: logging.Named(b.log, "dns"),
		Token: func() logging.Secret {
			return cmp.Or(b.tokens.Get(localapi.TokenDNS), b.tokens.Get(localapi.TokenDefault))
		},
		Sample: func(name string, began time.Time) { b.metrics.Since(name, began) },
		Count:  func(name string) { b.metrics.Count(name, 1) },
	})
	return nil
}

// dnsConfig returns the DNS configuration, including settings outside of dns_config, which need a restart.
func (b *base) dnsConfig(d config.DNS) dnsserver.Config {
	cfg := d.Config
	cfg.Domain, cfg.Datacenter = b.cfg.Domain, b.cfg.Datacenter
	cfg.Locality = catalog.Locate(&b.cfg.Locality, nil)
	cfg.Home = tenancy.Scope{Partition: cmp.Or(b.cfg.Partition, tenancy.DefaultName), Namespace: tenancy.DefaultName}
	return cfg
}

// openDNS opens the DNS listeners. Errors are only logged: an agent also starts if another program has the port.
func (b *base) openDNS() {
	if b.cfg.Ports.DNS <= 0 {
		return
	}
	for _, addr := range addresses(b.cfg.Addresses.DNS, b.cfg.ClientAddrs) {
		l, err := b.names.Listen(net.JoinHostPort(addr, strconv.Itoa(b.cfg.Ports.DNS)))
		if err != nil {
			b.log.Error("failed to start the DNS listener: check ports.dns and addresses.dns",
				slog.String("address", addr), logging.Err, err)
			continue
		}
		b.log.Info("Started DNS server", slog.String("address", l.Addr().String()))
		b.dns = append(b.dns, l)
	}
}

// serveDNS serves a listener until it is closed.
func serveDNS(l *dnsserver.Listener) func(context.Context) error {
	return func(context.Context) error {
		if err := l.Serve(); err != nil {
			return fmt.Errorf("failed to serve DNS on %s: %w", l.Addr(), err)
		}
		return nil
	}
}
