package leader

import (
	"bytes"
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ControlPlaneAccessor identifies the token of lictor ecs-control-plane. The API creates no token with this prefix.
const ControlPlaneAccessor = acl.ReservedUUIDPrefix + "03"

// keepControlPlaneToken runs until ctx is done or a write fails.
func (l *Leader) keepControlPlaneToken(ctx context.Context) error {
	for {
		ws := memdb.NewWatchSet()
		if err := l.ensureControlPlaneToken(ctx, ws); err != nil {
			return err
		}
		if err := ws.WatchCtx(ctx); err != nil {
			return err
		}
	}
}

// ensureControlPlaneToken creates the token with a new secret if it is missing, changed, or older than a management token: the
// holder of the previous management token could read it.
func (l *Leader) ensureControlPlaneToken(ctx context.Context, ws memdb.WatchSet) error {
	tx := l.Store.Read()
	stored, err := tx.Token(ws, tenancy.Default, ControlPlaneAccessor)
	if err != nil {
		return err
	}
	privileged, err := tx.Tokens(ws, tenancy.Default, state.TokenFilter{PolicyID: acl.GlobalManagementID})
	if err != nil {
		return err
	}
	token := acl.Token{
		AccessorID: ControlPlaneAccessor, SecretID: logging.Secret(uuid.New()), Description: "Control Plane Token",
		Policies: []acl.Link{{ID: acl.GlobalManagementID}}, CreateTime: l.now().UTC(), Scope: tenancy.Default,
	}
	token.SetHash()
	if stored != nil {
		outdated := slices.ContainsFunc(privileged, func(t *acl.Token) bool {
			return t.Description == acl.ManagementDescription && t.ModifyIndex > stored.CreateIndex
		})
		if !outdated && bytes.Equal(stored.Hash, token.Hash) {
			return nil
		}
		if _, err := l.Raft.Propose(ctx, fsm.TokenDelete{Scope: token.Scope, AccessorID: token.AccessorID}); err != nil {
			return err
		}
	}
	if _, err := l.Raft.Propose(ctx, fsm.TokenSet{Token: token, Create: true}); err != nil {
		return err
	}
	l.Log.Info("created the control plane's token with a new secret", "accessor_id", token.AccessorID)
	return nil
}
