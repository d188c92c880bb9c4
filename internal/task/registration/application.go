package registration

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
)

// proxyDelay is the time that the task's proxy gets for a new address of its application. Callers may use a server that is faster.
const proxyDelay = 500 * time.Millisecond

// moved reports whether the application listens elsewhere than at a registered LocalServiceAddress.
func (h Health) moved(registered string) bool {
	return h.LocalHost != "" && h.LocalHost != cmp.Or(registered, loopback)
}

func logMove(log *slog.Logger, host string) {
	log.Info("the proxy now connects to the address at which the application listens", "address", host)
}

// followApplication registers where the application listens. It does nothing while the checks are about to be critical, so that
// it never delays those.
func (t *Catalog) followApplication(ctx context.Context, h Health) error {
	if h.Stopping || h.ClosedPort != 0 {
		return nil
	}
	if proxy := t.Proxy().Service.Proxy; h.moved(proxy.LocalServiceAddress) {
		proxy.LocalServiceAddress = h.LocalHost
		t.unsent = true
		logMove(t.Log, h.LocalHost)
	}
	if t.setUnusedPorts(h.UnusedPorts) {
		t.unsent = true
	}
	if !t.unsent {
		return nil
	}

	if err := t.registerAgain(ctx); err != nil {
		return fmt.Errorf("failed to register where the application listens: %w", err)
	}
	t.unsent = false
	t.amended = true
	backoff.For(ctx, proxyDelay)
	return nil
}

// lacksAmendment reports whether a service in the catalog is from before a change by followApplication.
func (t *Catalog) lacksAmendment(stored *api.AgentService) bool {
	service, proxy := t.entries[0].Service, t.Proxy().Service
	if stored.ID == service.ID && stored.Meta[metaUnusedPorts] != service.Meta[metaUnusedPorts] {
		return true
	}
	return stored.ID == proxy.ID && stored.Proxy != nil && stored.Proxy.LocalServiceAddress != proxy.Proxy.LocalServiceAddress
}

// followApplication registers where the application listens.
func (a *Agent) followApplication(ctx context.Context, h Health) error {
	if h.moved(a.localHost) {
		a.localHost = h.LocalHost
		a.unsent = true
		logMove(a.Log, h.LocalHost)
	}
	if !a.unsent || h.Stopping || h.ClosedPort != 0 {
		return nil
	}

	if err := a.registerAgain(ctx); err != nil {
		return err
	}
	a.unsent = false
	backoff.For(ctx, proxyDelay)
	return nil
}
