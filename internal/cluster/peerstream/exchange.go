package peerstream

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// combineTime is the time for which changes are collected before they are sent together.
const combineTime = 100 * time.Millisecond

var (
	errDeletedHere  = errs.New(errs.NotFound, "the peering was deleted")
	errDeletedThere = errs.New(errs.NotFound, "the other cluster has deleted the peering")
	errSilent       = errs.New(errs.Unavailable, "timeout: no message from the other cluster")
	errReplaced     = errs.New(errs.Unavailable, "a newer connection to the same peer has replaced this connection")
)

// exchange is an open stream of a peering. Both clusters run the same code.
type exchange struct {
	*link
	peering *peering.Peering // at the start
	stream  Stream
	theirs  chan *Imported // receives what the peer has imported
	acks    chan *RootsAck // to be sent

	catalog      *importedCatalog
	subscription *subscription
}

// run sends and receives until an error ends the stream. It returns after everything received was replicated.
func (x *exchange) run(ctx context.Context) error {
	var err error
	if x.catalog, err = newImportedCatalog(x.link, x.peering); err != nil {
		return err
	}
	x.subscription = x.changes.subscribe(x.peering.Partition)
	defer x.changes.unsubscribe(x.subscription)
	ctx, cancel := context.WithCancelCause(ctx)
	var acknowledging sync.WaitGroup
	defer acknowledging.Wait()
	defer cancel(nil)
	if x.Unsynced != nil {
		acknowledging.Go(func() {
			if err := x.ackRoots(ctx); err != nil {
				cancel(err)
			}
		})
	}
	received := make(chan error, 1)
	go func() {
		err := x.receive(ctx)
		cancel(err)
		received <- err
	}()
	err = x.send(ctx)
	if errors.Is(err, errDeletedHere) { // the peer ends the stream, so that the message is not lost
		end := time.AfterFunc(x.timeout(), func() { cancel(err) })
		defer end.Stop()
		<-received
		return err
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	cancel(err)
	<-received
	return err
}

// receive handles the peer's messages.
func (x *exchange) receive(ctx context.Context) (err error) {
	type result struct {
		*Message
		error
	}
	messages := make(chan result)
	go func() { // ends with the stream
		for {
			m, err := x.stream.Recv()
			select {
			case messages <- result{m, err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	in := newImporter(x.Raft, x.log)
	defer func() { err = cmp.Or(err, in.wait()) }()
	silence := time.NewTimer(x.failingAfter())
	defer silence.Stop()
	for {
		silence.Reset(x.failingAfter()) // not while a message is handled, which is not the peer's fault
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-silence.C:
			return errSilent
		case <-in.failed:
			return in.wait()
		case m := <-messages:
			if m.error != nil {
				return m.error
			}
			x.received(m.Message)
			if err := x.handle(ctx, in, m.Message); err != nil {
				return err
			}
		}
	}
}

func (x *exchange) handle(ctx context.Context, in *importer, m *Message) error {
	switch {
	case m.Deleted:
		return errDeletedThere
	case m.Imported != nil:
		select {
		case x.theirs <- m.Imported:
		default: // only the first one counts
		}
	case m.Remote != nil:
		if err := checkRemote(m.Remote); err != nil {
			return err
		}
		x.identity.Lock()
		defer x.identity.Unlock()
		owns, err := x.claimIdentity(m.Remote)
		if err != nil {
			return err
		}
		return x.update(ctx, x.id, func(p *peering.Peering) {
			p.Remote = *m.Remote
			if !owns {
				p.Remote.TrustDomain, p.Remote.Roots = "", nil
			}
			if p.Dialer != nil {
				dialer := *p.Dialer
				if len(m.Servers) > 0 {
					dialer.Addresses = m.Servers
				}
				if len(m.Remote.Roots) > 0 {
					dialer.CA = m.Remote.Roots // a root that was rotated out is not trusted for ever
				}
				p.Dialer = &dialer
			}
		})
	case m.Service != nil:
		return x.catalog.add(ctx, in, m.Service)
	case m.RootsAck != nil:
		x.rootsAck.Store(m.RootsAck)
	case m.Resend != nil:
		x.changes.resend(x.subscription, m.Resend)
	}
	return nil
}

// checkRemote returns errs.Invalid for a description that no cluster has. Its names become parts of SPIFFE IDs and of server
// names.
func checkRemote(r *peering.Remote) error {
	invalid := errs.New(errs.Invalid, "the other cluster sent invalid metadata (names, trust domain, CA roots or gateways)")
	if len(r.Roots) > 64 || len(r.Gateways) > 4096 || len(r.TrustDomain) > 253 || tenancy.ValidatePartition(partitionOf(r)) != nil {
		return invalid
	}
	names := []string{tenancy.Fold(r.PeerName)}
	for _, label := range append(names, strings.Split(tenancy.Fold(r.TrustDomain), ".")...) {
		if label != "" && peering.CheckName("", label) != nil {
			return invalid
		}
	}
	return nil
}

// send sends what the peer has imported, then exported services and descriptions of this cluster after each change.
func (x *exchange) send(ctx context.Context) error {
	revisions, err := x.revisions()
	if err != nil {
		return err
	}
	if err := x.sendMessage(&Message{Imported: &Imported{Revisions: revisions, Differences: true}}); err != nil {
		return err
	}
	s := sender{exchange: x}
	select {
	case theirs := <-x.theirs:
		s.exporter = newExporter(x.log, x.peering.Partition, x.peering.Name, theirs)
		s.exporter.datacenter = x.Datacenter
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	heartbeat := time.NewTicker(x.heartbeat())
	defer heartbeat.Stop()
	for {
		if err := s.sendChanges(ctx, x.changes.take(x.subscription)); err != nil {
			return err
		}
		select {
		case <-x.subscription.wake:
			backoff.For(ctx, combineTime)
		case <-x.catalog.wake:
			if keys := x.catalog.takeMissing(); len(keys) > 0 {
				if err := x.sendMessage(&Message{Resend: keys}); err != nil {
					return err
				}
			}
		case ack := <-x.acks:
			if err := x.sendMessage(&Message{RootsAck: ack}); err != nil {
				return err
			}
		case <-heartbeat.C:
			if err := x.sendMessage(&Message{}); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// sender has what was sent.
type sender struct {
	*exchange
	exporter *exporter
	remote   Message // the last description of this cluster
}

func (s *sender) sendChanges(ctx context.Context, changed changeSet) error {
	tx := s.Store.Read()
	if changed.peerings {
		if err := s.checkPeering(tx); err != nil {
			return err
		}
	}
	for name := range changed.services {
		described, err := inDescription(tx, name)
		if err != nil {
			return err
		}
		changed.remote = changed.remote || described
	}
	if changed.remote {
		if err := s.sendRemote(tx); err != nil {
			return err
		}
	}
	services, err := s.exporter.affected(tx, changed)
	if err != nil {
		return err
	}
	for _, name := range services {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		update, err := s.exporter.update(s.Store.Read(), name) // not tx, which can be old after many messages
		if err != nil {
			return err
		}
		if update != nil {
			if err := s.sendMessage(&Message{Service: update}); err != nil {
				return err
			}
		}
	}
	s.exported(s.exporter)
	return nil
}

// checkPeering returns an error if the stream may not continue, after a message to the peer if the peering was deleted.
func (s *sender) checkPeering(tx *state.Tx) error {
	p, err := tx.PeeringByID(nil, s.id)
	if err != nil {
		return err
	}
	deleted, err := isDeleted(tx, p)
	if err != nil {
		return err
	}
	if deleted {
		return errors.Join(s.sendMessage(&Message{Deleted: true}), errDeletedHere)
	}
	if p.Dialer != nil && (s.peering.Dialer == nil || p.Dialer.Secret != s.peering.Dialer.Secret) {
		return errReplaced // by a new token
	}
	return s.checkWithheld()
}

// sendRemote sends the description of this cluster if it has changed.
func (s *sender) sendRemote(tx *state.Tx) error {
	remote, err := describe(tx, s.Datacenter, s.peering)
	if err != nil {
		return err
	}
	servers, err := tx.PeeringAddresses(nil)
	if err != nil {
		return err
	}
	next := Message{Remote: remote, Servers: servers}
	if reflect.DeepEqual(s.remote, next) {
		return nil
	}
	s.remote = next
	return s.sendMessage(&next)
}
