package builtinproxy

import (
	"context"
	"errors"
	"fmt"

	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/model/ca"
)

// ErrUnreachable is the error of CheckUpstream if it cannot connect to any of the healthy instances.
var ErrUnreachable = errors.New("no instance can be reached")

// CheckUpstream connects to an instance of an upstream as a call would, and sends no data. The proxy must be serving.
//
// A handshake also succeeds with an instance that then denies the caller. So allowed is called first, with the service to which
// resolvers and splitters lead, unless that is in another cluster. Its error is returned.
//
// It is no method, since the linker would keep that in consul-ecs.
func CheckUpstream(ctx context.Context, p *Proxy, s Upstream, allowed func(ca.ServiceID) error) error {
	u := p.newUpstream(s)
	u.routesWarning.Do(func() {}) // the upstream that serves the calls logs it, and a check may be repeated
	d := u.refresh().dialer()
	d.failed = nil // no call has failed
	all := d.candidates(new(balancer.Conn))
	if len(all) == 0 {
		return ErrNoInstance
	}
	if to := all[0].to; !to.far {
		if err := allowed(to.service); err != nil {
			return err
		}
	}

	conn, _, err := d.connect(ctx, all)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	_ = conn.Close() // the instance may have closed it first
	return nil
}
