package caapi

import (
	"cmp"
	"context"
	"strings"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
)

// RotationChange is an operator's decision about a rotation.
type RotationChange struct {
	Action string   // cancel, continue (end the phase without those that are behind) or end-trust
	Phase  ca.Phase `json:",omitempty"` // if set, the request fails in any other phase
}

// Rotation returns the progress of the rotation, and the state of the provider. It needs operator:write.
func (e *CAConfigs) Rotation(ctx context.Context, caller acl.Caller) (*meshca.Status, error) {
	if err := e.allowed(caller); err != nil {
		return nil, err
	}
	return e.Rotations.Status(ctx, e.Store.Read())
}

// ChangeRotation applies a change. It needs operator:write, and returns errs.Conflict if the phase does not allow it.
func (e *CAConfigs) ChangeRotation(ctx context.Context, caller acl.Caller, c RotationChange) error {
	if err := e.allowed(caller); err != nil {
		return err
	}
	tx := e.Store.Read()
	stored, err := tx.CAState(nil)
	switch action := strings.ToLower(c.Action); {
	case err != nil:
	case action != "cancel" && action != "continue" && action != "end-trust":
		err = errs.Errorf(errs.Invalid, "Action must be cancel, continue or end-trust, not %q", c.Action)
	case c.Phase != "" && !strings.EqualFold(string(c.Phase), string(stored.Phase())):
		err = errs.Errorf(errs.Conflict, "the phase of the rotation is %s, not %q", stored.Phase(), c.Phase)
	case action == "end-trust":
		err = stored.EndTrust(e.Time().UTC())
	case stored.Rotation == nil:
		err = errs.New(errs.Conflict, "no rotation is in progress")
	case action == "cancel":
		stored.Cancel()
	default:
		err = e.checkNewRoot(ctx, tx)
		stored.Advance(e.Time().UTC())
	}
	if err == nil {
		_, err = e.Raft.Propose(ctx, fsm.CAStateSet{State: stored, IfIndex: tx.CAIndex()})
	}
	return err
}

func (e *CAConfigs) checkNewRoot(ctx context.Context, tx *state.Tx) error {
	status, err := e.Rotations.Status(ctx, tx)
	if err == nil && !status.NewRootUsable {
		return errs.New(errs.Conflict, "no server can sign under the new root: repair its provider, or cancel the rotation")
	}
	return err
}

// stage proposes settings for the state at index. A new root is only published: the leader activates it later.
func (e *CAConfigs) stage(ctx context.Context, stored ca.State, index uint64, s ca.Settings, endTrust bool) (warnings []string, err error) {
	spec := ca.RootSpec{Settings: s, Now: e.Time().UTC(), Known: stored.Roots}
	if active := stored.Active(); active != nil {
		spec.TrustDomain = active.TrustDomain
	} else {
		spec.Settings.ClusterID = cmp.Or(s.ClusterID, e.Rotations.Initial.ClusterID)
	}
	next := meshca.Tried{Config: s.Config}
	if s.IsExternal() {
		next, err = e.Rotations.Signers.Try(ctx, spec)
	} else {
		next.Root, err = builtInRoot(ctx, &stored, spec, endTrust)
	}
	if err != nil {
		return nil, err
	}
	if err := stored.Configure(next.Config, next.Root, endTrust, spec.Now); err != nil {
		return nil, err
	}
	_, err = e.Raft.Propose(ctx, fsm.CAStateSet{State: stored, IfIndex: index})
	return next.Warnings, err
}

// builtInRoot returns the pending or the active root if it matches the settings, and otherwise a new one. endTrust asks for a
// new key, unless the settings name one.
func builtInRoot(ctx context.Context, stored *ca.State, spec ca.RootSpec, endTrust bool) (ca.Root, error) {
	if !endTrust || spec.Settings.PrivateKey != "" {
		for _, known := range []*ca.Root{stored.Pending(), stored.Active()} {
			if known == nil {
				continue
			}
			if replaces, err := spec.Settings.Replaces(known); err != nil || !replaces {
				return *known, err
			}
		}
	}
	return ca.BuiltIn{}.NewRoot(ctx, spec)
}
