package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/model/ca"
)

// leafKey identifies a cached leaf. All callers for a service share a leaf, except callers with a private key of their
// own, and tokens from logins: their leaves name the task, and are revoked with it. A leaf with the name of a sidecar is
// not shared either, since only a server can authorize it.
type leafKey struct {
	ca.ServiceID
	csr      string // PEM, for a private key of the caller
	accessor string // of the token, if the leaf is not shared
}

// leafEntry is the cached leaf of a service, guarded by Leafs.mu.
type leafEntry struct {
	id       leafKey
	leaf     *caapi.Leaf // nil if not signed yet; immutable
	rootID   string      // issuer of the leaf
	received time.Time
	renewAt  time.Time // renewal time
	expires  time.Time // expiry, counted from received
	lastUsed time.Time
	callers  int       // number of callers using the entry
	ofProxy  bool      // a proxy has used the entry
	signing  bool      // a caller is requesting a new leaf
	retry    time.Time // earliest time for the next attempt
	pause    backoff.Backoff
	failure  localapi.RenewalFailure // since the last signature
	changed  notify.Signal
}

// acquire returns the entry of a service. Each call needs a call of release.
func (l *Leafs) acquire(id leafKey) *leafEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[id]
	if e == nil {
		if l.entries == nil {
			l.entries = map[leafKey]*leafEntry{}
		}
		l.evict()
		e = &leafEntry{id: id}
		l.entries[id] = e
	}
	e.callers++
	e.lastUsed = l.checkClock()
	return e
}

func (l *Leafs) release(e *leafEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.callers--
	e.lastUsed = l.checkClock()
	if e.callers == 0 && (e.id.csr != "" || e.id.accessor != "" && e.ofProxy) {
		delete(l.entries, e.id) // a restarted proxy has another key or token
	}
}

// evict makes room for an entry. It removes unused entries and, if necessary, any others without callers, which can be
// signed again. l.mu must be held.
func (l *Leafs) evict() {
	now := l.checkClock()
	for id, e := range l.entries {
		if e.callers == 0 && (now.Sub(e.lastUsed) > unusedLeafTTL || !now.Before(e.expires)) {
			delete(l.entries, id)
		}
	}
	for id, e := range l.entries {
		if len(l.entries) < maxLeafs {
			return
		}
		if e.callers == 0 {
			delete(l.entries, id)
		}
	}
}

// leafView is the state of an entry for a caller.
type leafView struct {
	leaf     *caapi.Leaf // nil without a valid leaf
	age      time.Duration
	due      bool          // a renewal is due, or there is no leaf
	signing  bool          // another caller is requesting a leaf
	mustSign bool          // this caller has to request a leaf
	wait     time.Duration // time until the next check
	changed  <-chan struct{}
}

// view returns the state of an entry. If a new leaf is necessary, the first caller with willing set has to call renew.
func (l *Leafs) view(e *leafEntry, willing bool) leafView {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.checkClock()
	v := leafView{changed: e.changed.Next(), signing: e.signing, due: e.leaf == nil || !now.Before(e.renewAt), wait: checkInterval}
	if e.leaf != nil && now.Before(e.expires) {
		v.leaf, v.age = e.leaf, max(0, now.Sub(e.received))
	}
	switch {
	case !v.due:
		v.wait = min(v.wait, e.renewAt.Sub(now))
	case !e.signing && now.Before(e.retry):
		v.wait = min(v.wait, e.retry.Sub(now))
	case !e.signing && willing:
		e.signing, v.mustSign = true, true
	}
	return v
}

// renew requests a leaf for the entry and notifies waiting callers.
func (l *Leafs) renew(ctx context.Context, e *leafEntry, id leafKey, token logging.Secret) error {
	l.mu.Lock()
	before := l.roots
	l.mu.Unlock()
	leaf, answer, err := l.sign(ctx, id, token)
	l.mu.Lock()
	defer l.mu.Unlock()
	e.signing = false
	defer e.changed.Notify()
	now := l.checkClock()
	if err != nil && !errors.Is(err, context.Canceled) { // canceled: the caller has disconnected
		e.recordFailure(err, now)
	}
	switch {
	case retryable(err):
		e.pause.First, e.pause.Last = minRetryWait, maxRetryWait
		if valid := e.leaf != nil && now.Before(e.expires); !valid {
			e.pause.Last = leafTimeout / 4 // callers wait only for a limited time
		}
		e.retry = now.Add(e.pause.Next())
		return err
	case err != nil: // the error may be specific to the caller's token
		return err
	}
	life := max(minLifetime, leaf.ValidBefore.Sub(leaf.ValidAfter)-time.Minute) // ValidAfter is a minute before the signature
	leaf.ModifyIndex = uint64(now.Unix())                                       // increases across restarts of the agent
	if e.leaf != nil {
		leaf.ModifyIndex = max(leaf.ModifyIndex, e.leaf.ModifyIndex+1)
	}
	leaf.CreateIndex = leaf.ModifyIndex
	e.leaf, e.rootID, e.received, e.retry = leaf, answer.RootID, now, time.Time{}
	e.pause.Reset()
	e.failure = localapi.RenewalFailure{}
	e.expires = now.Add(life)
	e.renewAt = now.Add(life*4/10 + rand.N(life*2/10)) //nolint:gosec // jitter; of the default 72 hours, over a day is left
	if now.Before(leaf.ValidAfter) {                   // the server's clock is ahead, and may be corrected
		e.renewAt = now.Add(clockStep)
	}
	if l.roots.active != answer.RootID && (l.roots != before || l.roots.index > answer.Index) {
		l.scheduleRenewal(e) // the roots have changed in the meantime; restored roots may have a lower index
	}
	l.renewRevoked(e) // if that happened during the request
	return nil
}

func (e *leafEntry) recordFailure(err error, now time.Time) {
	f := &e.failure
	f.Reason, f.Last, f.Count = errs.KindOf(err).String(), now.UTC(), f.Count+1
	if errs.KindOf(err) != errs.Throttled {
		f.Throttled = 0
		return
	}
	f.Reason, f.Throttled = "rate_limited", f.Throttled+1
}

// Certificates returns the valid leaves of this agent, and those that cannot be renewed.
func (l *Leafs) Certificates() (all []localapi.Certificate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.checkClock()
	for id, e := range l.entries {
		if e.leaf == nil || !now.Before(e.expires) && e.callers == 0 {
			continue
		}
		c := localapi.Certificate{
			ID: id.Service, Name: id.Service, Type: localapi.LeafCertificate, Subtype: "service", NotAfter: e.expires, Automatic: true, Scope: id.Scope,
		}
		if id.MeshGateway {
			c.ID, c.Name, c.Type, c.Subtype = "mesh-gateway", "mesh-gateway", "gateway", "mesh"
		}
		if e.failure.Count > 0 {
			failure := e.failure
			c.Failure = &failure
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b localapi.Certificate) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// sign requests a leaf and verifies it. Without a CSR in id it generates a key.
func (l *Leafs) sign(ctx context.Context, id leafKey, token logging.Secret) (*caapi.Leaf, *caapi.LeafAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, leafSignTimeout)
	defer cancel()
	req, key := caapi.LeafRequest{CSR: id.csr, For: id.ServiceID}, logging.Secret("")
	if id.csr == "" {
		csr, made, err := ca.NewCSR(id.URI())
		if err != nil {
			return nil, nil, err
		}
		if req.CSR, key = string(csr), made; !id.MeshGateway {
			req.For = ca.ServiceID{} // the request has the name
		}
	}
	answer, err := l.Sign(ctx, token, req)
	if err != nil {
		return nil, nil, err
	}
	if err := checkLeaf(answer.CertPEM, key, id.URI().String()); err != nil {
		return nil, nil, fmt.Errorf("the leaf certificate does not match the request: %w", err)
	}
	return &caapi.Leaf{
		SerialNumber: answer.SerialNumber, CertPEM: answer.CertPEM, PrivateKeyPEM: key,
		Service: answer.Service, ServiceURI: answer.ServiceURI,
		ValidAfter: answer.ValidAfter, ValidBefore: answer.ValidBefore, RootID: answer.RootID,
	}, answer, nil
}

// checkLeaf verifies that a chain starts with the leaf of a service, with the given key unless "".
func checkLeaf(chain string, key logging.Secret, uri string) error {
	if key != "" {
		if _, err := tls.X509KeyPair([]byte(chain), []byte(key.Reveal())); err != nil {
			return err
		}
	}
	block, _ := pem.Decode([]byte(chain))
	if block == nil {
		return errors.New("the certificate is not PEM-encoded")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return err
	}
	if len(cert.URIs) != 1 || cert.URIs[0].String() != uri {
		return fmt.Errorf("the certificate was issued for %v instead of %s", cert.URIs, uri)
	}
	return nil
}

// retryable reports whether err is temporary.
func retryable(err error) bool {
	kind := errs.KindOf(err)
	return err != nil && (kind == errs.Throttled || kind == errs.Unavailable || errors.Is(err, context.DeadlineExceeded))
}
