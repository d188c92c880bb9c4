package peeringapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// dialTimeout is the maximum time for the first connection, while the client waits.
const dialTimeout = 10 * time.Second

// EstablishRequest connects a partition of this cluster with the one that made the token.
type EstablishRequest struct {
	PeerName     string // this cluster's name for the other one
	PeeringToken logging.Secret
	Scope        tenancy.Scope `json:"-"`
	Meta         map[string]string
}

// Establish uses a token of another cluster. It returns errs.Invalid if that refuses the token. A cluster that does not
// answer is called again later: warning is the reason then, else "". It needs peering:write.
func (a *API) Establish(ctx context.Context, caller acl.Caller, req EstablishRequest) (warning string, err error) {
	if err := a.check(caller, req.Scope, acl.PeeringWrite); err != nil {
		return "", err
	}
	if err := cmp.Or(peering.CheckName("PeerName", req.PeerName), peering.CheckMeta(req.Meta)); err != nil {
		return "", err
	}
	token, err := peering.DecodeToken(req.PeeringToken)
	if err != nil {
		return "", err
	}
	if err := a.waitDeleted(ctx, req.Scope, req.PeerName); err != nil {
		return "", err
	}
	tx := a.Store.Read()
	root, err := tx.ActiveCARoot(nil)
	switch {
	case err != nil:
		return "", err
	case root == nil:
		return "", errNoRoot
	case token.ServerName == peering.ServerName(a.Datacenter, root.TrustDomain):
		return "", errs.New(errs.Invalid, "PeeringToken was made by this cluster: use it in the other one")
	}
	old, err := tx.Peering(nil, req.Scope.Partition, req.PeerName)
	if err != nil {
		return "", err
	}
	dialer := token.Dialer(logging.Secret(rand.Text()))
	next, err := dialing(old, req, token, dialer)
	if err != nil {
		return "", err
	}
	if err := a.checkStorable(tx, next); err != nil {
		return "", err
	}
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := a.Streams.Dial(limited, next); err != nil {
		if errs.KindOf(err) != errs.Unavailable {
			return "", err
		}
		warning = err.Error()
	}
	_, err = operation.RetryOnConflict(func() (*peering.Peering, error) {
		old, err := a.Store.Read().Peering(nil, req.Scope.Partition, req.PeerName)
		if err != nil {
			return nil, err
		}
		next, err := dialing(old, req, token, dialer)
		if err != nil {
			return nil, err
		}
		_, err = a.Raft.Propose(ctx, fsm.PeeringSet{Peering: *next, IfIndex: next.ModifyIndex})
		return next, err
	})
	return warning, err
}

// checkStorable returns the error with which p would not be stored. The first connection uses up the token, so it may not
// begin then.
func (a *API) checkStorable(tx *state.Tx, p *peering.Peering) error {
	if err := tx.CheckScope(p.PartitionRoot()); err != nil || a.CheckFormatVersion == nil {
		return err
	}
	return a.CheckFormatVersion(fsm.VersionPeerings)
}

// dialing returns the peering for a token of another cluster. old is the stored one, or nil.
func dialing(old *peering.Peering, req EstablishRequest, token *peering.Token, dialer *peering.Dialer) (*peering.Peering, error) {
	next := peering.Peering{ID: uuid.New(), Name: req.PeerName, Scope: req.Scope.PartitionRoot(), Meta: req.Meta}
	remote := peering.Remote{Datacenter: token.Datacenter, Partition: token.Partition, TrustDomain: token.TrustDomain()}
	if old != nil {
		same := old.Dialer != nil && old.Dialer.ServerName == token.ServerName && old.Remote.Partition == remote.Partition
		switch {
		case old.DeletedAt != nil:
			return nil, fsm.ErrChanged // since waitDeleted
		case old.State == peering.Terminated:
		case old.Dialer == nil:
			return nil, errs.Errorf(errs.Invalid, "peering %q exists, with a token that this cluster made for the other one: delete it first, or use another PeerName", old.Name)
		case !same && old.State != peering.Establishing:
			return nil, errs.Errorf(errs.Invalid, "peering %q is connected to another cluster, in datacenter %q: delete it first, or use another PeerName", old.Name, old.Remote.Datacenter)
		}
		next = *old
		if req.Meta != nil {
			next.Meta = req.Meta
		}
		if same {
			remote = old.Remote
		}
	}
	next.State, next.PeerID, next.Dialer, next.Remote = peering.Establishing, token.PeeringID, dialer, remote
	next.TokenHash, next.ConnectedHash = nil, nil
	return &next, nil
}
