package peeringapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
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
	dialer := token.Dialer(firstSecret(old, token))
	next, err := dialing(old, req, token, dialer)
	if err != nil {
		return "", err
	}
	if err := a.checkStorable(tx, next); err != nil {
		return "", err
	}
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	noAnswer := a.Streams.Dial(limited, next)
	if noAnswer != nil && errs.KindOf(noAnswer) != errs.Unavailable {
		return "", noAnswer
	}
	if noAnswer == nil {
		dialer = dialer.Accepted(dialer.NextSecret())
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), dialTimeout) // the other cluster may have replaced the secret
	defer cancel()
	_, err = operation.RetryOnConflict(func() (*peering.Peering, error) {
		old, err := a.Store.Read().Peering(nil, req.Scope.Partition, req.PeerName)
		if err != nil {
			return nil, err
		}
		next, err := dialing(old, req, token, dialer)
		if err == nil && noAnswer != nil {
			warning, err = keepConnection(old, next, token, noAnswer)
		}
		if err != nil {
			return nil, err
		}
		_, err = a.Raft.Propose(ctx, fsm.PeeringSet{Peering: *next, IfIndex: next.ModifyIndex})
		return next, err
	})
	return warning, err
}

// renews reports whether a token is for the peering that old, which may be nil, dials already.
func renews(old *peering.Peering, token *peering.Token) bool {
	return old != nil && old.Dialer != nil && old.Dialer.ServerName == token.ServerName && old.PeerID == token.PeeringID
}

// firstSecret returns the secret that is stored until the token is accepted. It is the same for each attempt with an
// existing peering, so one whose response was lost can be repeated.
func firstSecret(old *peering.Peering, token *peering.Token) logging.Secret {
	switch {
	case renews(old, token):
		return old.Dialer.Secret
	case old != nil && old.Dialer != nil:
		return token.Dialer(old.Dialer.Secret).NextSecret() // another peering may not learn the secret
	}
	return logging.Secret(rand.Text())
}

// keepConnection adds to next what old needs for its connection, since nobody has accepted the token yet: it may be used
// or outdated. It returns the warning for the client, or errs.Unavailable if a working connection cannot be kept.
func keepConnection(old, next *peering.Peering, token *peering.Token, noAnswer error) (warning string, err error) {
	active := old != nil && old.State == peering.Active
	if !renews(old, token) {
		if active {
			return "", errs.Errorf(errs.Unavailable, "peering %q stays as it is, since the token is for another one and %w", old.Name, noAnswer)
		}
		return noAnswer.Error(), nil
	}
	d := *next.Dialer
	d.Secret, d.CA = old.Dialer.Secret, union(d.CA, old.Dialer.CA)
	if len(d.ManualAddresses) == 0 {
		d.Addresses = union(d.Addresses, old.Dialer.Targets())
	} else if active { // these last, so only addresses that work are added
		d.ManualAddresses = union(d.ManualAddresses, old.Dialer.Targets())
	}
	next.Dialer = &d
	if !active {
		return noAnswer.Error(), nil
	}
	next.State = peering.Active
	return "the peering keeps its connection, and tries the token with the next one: " + noAnswer.Error(), nil
}

// union returns a, and then the values of b that a lacks.
func union(a, b []string) []string {
	return slices.Concat(a, slices.DeleteFunc(slices.Clone(b), func(v string) bool { return slices.Contains(a, v) }))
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
			return nil, errs.Errorf(errs.Invalid, "peering %q is connected to another cluster, in datacenter %q: delete it first, or use another "+
				"PeerName. A rebuilt cluster is another one; exports and intentions stay, and the token is still valid",
				old.Name, old.Remote.Datacenter)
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
	next.TokenHash, next.ConnectedHash, next.DialerServers, next.CopyServers = nil, nil, nil, nil
	return &next, nil
}
