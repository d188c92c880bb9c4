package configdir

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
)

const (
	reconnectTime  = 5 * time.Second  // for a proxy that is disconnected before the first step; most such proxies do not run
	unknownTime    = 2 * time.Second  // after each step, for proxies that cannot acknowledge it
	requestTimeout = 15 * time.Second // of one list of proxies
	maxNamed       = 10               // other things in a message
	maxListed      = 20               // proxies in a message
)

var errInterrupted = errors.New("interrupted")

// proxyStates has the states of proxies by their names for people.
type proxyStates map[string]proxycfg.SyncState

var stateTexts = map[proxycfg.SyncState]string{
	proxycfg.Stale:        "has not accepted its configuration",
	proxycfg.Disconnected: "is not connected",
	proxycfg.Unknown:      "does not acknowledge its configuration",
}

// String returns an indented line for each proxy.
func (p proxyStates) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p))[:min(len(p), maxListed)] {
		fmt.Fprintf(&text, "\n  %s: %s", name, stateTexts[p[name]])
	}
	if len(p) > maxListed {
		text.WriteString("\n  " + plural.More(len(p)-maxListed))
	}
	return text.String()
}

// unsynced returns the proxies that are not known to have their current configuration.
func (s *servers) unsynced(ctx context.Context) (proxyStates, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var list []proxycfg.SyncStatus
	_, err := s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/proxies/unsynced"}, &list)
	states, count := proxyStates{}, map[string]int{}
	for _, p := range list {
		name := fmt.Sprintf("a %s proxy of a service that the token cannot read", p.State)
		if p.Service != "" {
			name = fmt.Sprintf("%q of %s", p.ID, configentry.Service{Name: p.Service, Scope: p.Scope})
		}
		if p.Node != "" {
			name += " on " + p.Node
		}
		if count[name]++; count[name] > 1 {
			name += fmt.Sprintf(" (%d)", count[name])
		}
		states[name] = p.State
	}
	return states, err
}

// proxyWaiter waits until the proxies have acknowledged the steps of a rollout.
type proxyWaiter struct {
	*servers
	timeout time.Duration
	stuck   proxyStates // before the first step
	unknown proxyStates // cannot acknowledge; of the last list
}

// start waits for earlier changes, such as the steps of a run that has stopped. Proxies that do not get them are not waited for
// again, so that they cannot block a revocation.
func (w *proxyWaiter) start(ctx context.Context) (err error) {
	w.stuck, err = w.poll(ctx, min(reconnectTime, w.timeout))
	if len(w.stuck) > 0 {
		w.warn("continuing without these proxies, which were behind before this run; their calls may fail:", w.stuck)
	}
	if len(w.unknown) > 0 {
		w.warn(fmt.Sprintf("these proxies cannot confirm a step, so each step waits %v for them:", unknownTime), w.unknown)
	}
	return err
}

func (w *proxyWaiter) warn(text string, proxies proxyStates) {
	command.Fprintf(w.env.Err, "Warning: %s%s\n", text, command.Lines(proxies.String()))
}

// wait returns once the proxies have all that was written.
func (w *proxyWaiter) wait(ctx context.Context) error {
	behind, err := w.poll(ctx, w.timeout)
	switch {
	case err != nil:
		return err
	case len(behind) > 0:
		return fmt.Errorf("these proxies have not confirmed the step within %v; the next run continues without them:%s", w.timeout, behind)
	case len(w.unknown) > 0 && !backoff.For(ctx, unknownTime):
		return errInterrupted
	}
	return nil
}

// poll returns the proxies that are behind from now until the timeout, or until reconnect if none of them is connected.
func (w *proxyWaiter) poll(ctx context.Context, reconnect time.Duration) (proxyStates, error) {
	var behind proxyStates
	pause := backoff.Backoff{First: 20 * time.Millisecond, Last: 500 * time.Millisecond}
	for begun := time.Now(); ; pause.Wait(ctx) {
		now, err := w.unsynced(ctx)
		waited := time.Since(begun)
		switch {
		case ctx.Err() != nil:
			return nil, errInterrupted
		case err != nil && (waited >= w.timeout || status(err) == http.StatusForbidden):
			return nil, fmt.Errorf("reading the status of the proxies: %w", err)
		case err != nil:
			continue // as during an election
		}
		behind = w.stillBehind(behind, now)
		connected := slices.Contains(slices.Collect(maps.Values(behind)), proxycfg.Stale)
		if len(behind) == 0 || waited >= w.timeout || waited >= reconnect && !connected {
			return behind, nil
		}
	}
}

// stillBehind returns the proxies of a list that are to be waited for. before is the previous result, nil at first: a proxy that
// was up to date once has the step, whatever others have changed since.
func (w *proxyWaiter) stillBehind(before, now proxyStates) proxyStates {
	behind := proxyStates{}
	w.unknown = proxyStates{}
	for name, state := range now {
		switch stuck := w.stuck[name]; {
		case state == proxycfg.Unknown:
			w.unknown[name] = state
		case stuck != proxycfg.Stale && stuck != state && (before == nil || before[name] != ""):
			behind[name] = state
		}
	}
	return behind
}
