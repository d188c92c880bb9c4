package builtinproxy

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/reason"
)

// The shortest and longest wait before the agent is called again after an error.
const (
	minRetryWait = 100 * time.Millisecond
	maxRetryWait = time.Second
)

var errAgentTooOld = errors.New("the agent is too old to configure this proxy: " +
	"update the agent, or run the proxy from the same release as the agent")

// watchAgent applies the snapshots streamed by the agent until ctx ends. While the agent is unavailable, the last
// snapshot stays in effect.
func (p *Proxy) watchAgent(ctx context.Context) {
	pause, failure := backoff.Backoff{First: minRetryWait, Last: maxRetryWait}, "" // the last error that was logged
	for {
		err := p.readSnapshots(ctx, func() {
			if failure != "" {
				p.cfg.Log.Info("the agent is responding again")
			}
			failure = ""
			pause.Reset()
		})
		if ctx.Err() != nil {
			return
		}
		var status api.StatusError
		if errors.As(err, &status) && status.Code == http.StatusNotFound {
			err = errAgentTooOld
			select {
			case <-p.identity.Ready():
			default:
				p.agentTooOld <- err
				return
			}
		}
		if tokenDenied(err) {
			p.Revoke()
		}
		if text := err.Error(); text != failure {
			p.cfg.Log.Error("the agent is not responding, retrying", logging.Err, err)
			failure = text
		}
		pause.Wait(ctx)
	}
}

// readSnapshots applies the snapshots of a single response of the agent, and calls received for each. The request
// contains a signing request for a new leaf; the private key is never sent.
func (p *Proxy) readSnapshots(ctx context.Context, received func()) error {
	csr, key, err := ca.NewCSR()
	if err != nil {
		return err
	}
	response, err := p.cfg.Agent(ctx, string(csr))
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		return failed.Err // without the URL, which contains the whole signing request
	}
	if err != nil {
		return err
	}
	defer response.Close()
	var acks *proxycfg.Acks // nil before the first snapshot
	var acknowledging sync.WaitGroup
	defer acknowledging.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for lines := json.NewDecoder(response); ; {
		snapshot := &proxycfg.Snapshot{}
		if err := lines.Decode(snapshot); err != nil {
			return err
		}
		received()
		snapshot.Leaf.Key = key
		if err := p.SetSnapshot(snapshot.Decoded()); err != nil {
			p.cfg.Log.Error("invalid proxy configuration from the agent; the update is ignored", logging.Err, err)
			continue
		}
		if acks == nil {
			acks = &proxycfg.Acks{}
			ack := proxycfg.Ack{Service: snapshot.Proxy.Identity(), Scope: snapshot.Proxy.Scope}
			acknowledging.Go(func() { p.sendAcks(ctx, acks, ack) })
		}
		acks.SetRevocations(snapshot.Revocations != nil)
		acks.Set(snapshot.ConfigIndex)
	}
}

// sendAcks sends the acknowledgements for one response of the agent, until ctx ends.
func (p *Proxy) sendAcks(ctx context.Context, acks *proxycfg.Acks, ack proxycfg.Ack) {
	if p.cfg.Acknowledge != nil {
		acks.Forward(ctx, func(index uint64) error {
			ack.ConfigIndex, ack.Revocations = index, acks.Revocations()
			return p.cfg.Acknowledge(ctx, ack)
		})
	}
}

// tokenDenied reports whether the agent denied the proxy's token. Errors of an agent unable to verify the token, and of
// servers without their state, do not count as a denial: the proxy then continues until the certificate expires.
func tokenDenied(err error) bool {
	var status api.StatusError
	return errors.As(err, &status) && (status.Code == http.StatusForbidden || status.Code == http.StatusUnauthorized) &&
		!reason.Is(err, reason.TokenLost, reason.TokenUnverified)
}
