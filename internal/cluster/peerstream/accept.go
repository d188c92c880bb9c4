package peerstream

import (
	"context"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/peering"
)

var (
	errUnknownPeering = errs.New(errs.NotFound, "the peering does not exist here: it was deleted")
	errWrongSecret    = errs.New(errs.Denied, "the secret of the peering is not valid: its token was used already, or replaced by a newer one")
)

// Accept serves a stream that another cluster has opened, until it ends. frame is the first message of wire. Accept calls
// authenticated with the peering once the secrets are verified.
func (s *Streams) Accept(ctx context.Context, wire Wire, frame []byte, authenticated func(*peering.Peering)) error {
	s.mu.Lock()
	leads := s.term != nil
	s.mu.Unlock()
	if !leads {
		return errNotLeader
	}
	stream := newConn(wire, frame)
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if err := checkVersion(first); err != nil {
		return err
	}
	p, err := s.authenticate(ctx, first.Hello)
	if err != nil {
		return err
	}
	authenticated(p)
	if err := stream.Send(&Message{Hello: &Hello{Version: peering.Version}}); err != nil {
		return err
	}
	l := s.link(p.ID)
	if l == nil {
		return errNotLeader
	}
	return l.serve(ctx, stream)
}

// authenticate returns the peering of a dialer. The secret of a token is valid for one dialer: from then on the secret
// that this one has chosen is.
func (s *Streams) authenticate(ctx context.Context, h *Hello) (*peering.Peering, error) {
	p, err := s.Store.Read().PeeringByID(nil, h.PeeringID)
	if err != nil {
		return nil, err
	}
	if p == nil || p.DeletedAt != nil {
		return nil, errUnknownPeering
	}
	if peering.EqualHash(p.ConnectedHash, h.Secret) {
		return p, nil
	}
	if len(h.Secret) < 16 || !peering.EqualHash(p.TokenHash, h.TokenSecret) {
		return nil, errWrongSecret
	}
	valid := false
	err = s.update(ctx, p.ID, func(next *peering.Peering) {
		valid = peering.EqualHash(next.TokenHash, h.TokenSecret) // not if another dialer was faster
		if valid {
			next.TokenHash, next.ConnectedHash, next.State = nil, peering.HashSecret(h.Secret), peering.Active
		}
	})
	if err == nil && !valid {
		err = errWrongSecret
	}
	return p, err
}
