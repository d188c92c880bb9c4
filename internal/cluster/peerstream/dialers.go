package peerstream

import (
	"context"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/peering"
)

// maxServerIDs is the maximum number of servers that are kept of a dialer, and of all its copies.
const maxServerIDs = 64

var (
	errSecondDialer = errs.New(errs.Conflict, "another cluster is already connected with this peering's secret. "+
		"One of the two clusters is a copy, restored from the other's snapshot: delete the peering in the copy")
	errCopy = errs.New(errs.Conflict, "refused a connection from a copy of the peer cluster (restored from its snapshot): "+
		"delete the peering in the copy")
)

// dialers tells the cluster that dials from clusters that were restored from its snapshots, and so have its secret. They
// differ in the IDs of their servers.
type dialers struct {
	admitted bool                 // a dialer since this server became the leader
	servers  []string             // of the admitted dialer
	refused  map[string]time.Time // the first refusal of other dialers since then, by their first server
	copySeen time.Time            // the last refusal of a cluster that runs beside the admitted one
}

// admit returns errSecondDialer unless the authenticated dialer with these servers may have the stream. One that has just
// used a token always may.
func (l *link) admit(ctx context.Context, p *peering.Peering, servers []string, usedToken bool) error {
	servers = servers[:min(len(servers), maxServerIDs)]
	l.mu.Lock()
	d := &l.dialers
	first := p.DialerServers
	if d.admitted {
		first = d.servers
	}
	refused, isCopy := !usedToken && l.isSecond(p, first, servers), false
	if refused {
		isCopy = l.noteRefusal(p, servers)
	} else {
		first, d.admitted, d.servers, d.refused = servers, true, servers, nil
	}
	if usedToken {
		d.copySeen = time.Time{}
	}
	l.mu.Unlock()

	// The first dialer is stored at a refusal too: its own update may have failed.
	err := l.update(ctx, l.id, func(next *peering.Peering) {
		replaced := !usedToken && !slices.Equal(next.ConnectedHash, p.ConnectedHash) // by a token, meanwhile
		if replaced {
			return
		}
		next.DialerServers = first
		if isCopy && len(servers) > 0 && !overlap(servers, next.CopyServers) {
			all := slices.Concat(servers, next.CopyServers)
			next.CopyServers = all[:min(len(all), maxServerIDs)]
		}
	})
	if isCopy {
		l.recordFailure(errCopy)
	}
	if refused {
		return errSecondDialer
	}
	return err
}

// isSecond reports whether servers are of another cluster than first, and have to wait for it. A cluster that replaces a
// lost one gets the peering before it fails. The caller holds l.mu.
func (l *link) isSecond(p *peering.Peering, first, servers []string) bool {
	recent := time.Since(l.last) < l.failingAfter()/2
	switch {
	case overlap(servers, first):
		return false
	case overlap(servers, p.CopyServers):
		return true
	case len(first) == 0 || len(servers) == 0: // only an open stream shows that there are two
		return recent && l.end != nil
	}
	return recent && p.State == peering.Active
}

// noteRefusal records a refusal, and reports whether that dialer is known to run beside the first one. The caller holds l.mu.
func (l *link) noteRefusal(p *peering.Peering, servers []string) bool {
	d, key := &l.dialers, ""
	if len(servers) > 0 {
		key = servers[0]
	}
	if _, known := d.refused[key]; !known {
		if d.refused == nil || len(d.refused) >= maxServerIDs {
			d.refused = map[string]time.Time{}
		}
		d.refused[key] = time.Now()
	}
	if !overlap(servers, p.CopyServers) && l.last.Sub(d.refused[key]) < l.heartbeat() {
		return false
	}
	if time.Since(d.copySeen) > l.failingAfter() {
		l.Log.Warn("refused a connection from a copy of the peer cluster (restored from its snapshot): delete the peering in the copy",
			"peer", p.Name, "servers", servers)
	}
	d.copySeen = time.Now()
	return true
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(id string) bool { return slices.Contains(b, id) })
}

// renewOnNewServers ends c after this cluster's servers have changed. The next call names the new ones, so the other cluster
// still knows this one after all of them were replaced.
func (s *Streams) renewOnNewServers(c *call) {
	tick := time.NewTicker(s.heartbeat())
	defer tick.Stop()
	for slices.Equal(c.servers, s.ServerIDs()) {
		select {
		case <-tick.C:
		case <-c.ctx.Done():
			return
		}
	}
	c.cancel()
}
