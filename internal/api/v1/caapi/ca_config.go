package caapi

import (
	"context"
	"maps"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// CAConfigs are the operations on the configuration of the mesh CA. They need the operator permission of the default
// partition.
type CAConfigs struct {
	*operation.Backend
	Rotations *meshca.Rotations
	Off       bool // the service mesh is off, so there is no CA
}

// CAConfig is the configuration of the mesh CA in the API's form.
type CAConfig struct {
	Provider                 string
	Config                   map[string]any    // see ca.ParseSettings
	State                    map[string]string // state of the CA provider; read-only
	ForceWithoutCrossSigning bool
	EndTrust                 bool   `json:",omitempty"` // rotate, and remove the old roots once all have new certificates; write-only
	CreateIndex              uint64 // read-only, as the next
	ModifyIndex              uint64
}

// Read returns the configuration. It needs operator:write, as in Consul. Keys and credentials are never returned.
func (e *CAConfigs) Read(ctx context.Context, caller acl.Caller, r operation.Read) (*CAConfig, operation.Meta, error) {
	var out *CAConfig
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := e.allowed(caller); err != nil {
			return 0, err
		}
		c, err := tx.CAConfig(ws)
		if err != nil {
			return 0, err
		}
		if c.ModifyIndex == 0 && e.Rotations.Initial.IsExternal() && tx.LastIndex(state.TableCARoots) <= 1 {
			return 0, ca.ErrNoRoot // the defaults would name another provider
		}
		out = &CAConfig{
			Provider: c.Provider, Config: c.Show(), State: c.State, ForceWithoutCrossSigning: c.ForceWithoutCrossSigning,
			CreateIndex: c.CreateIndex, ModifyIndex: c.ModifyIndex,
		}
		return tx.LastIndex(state.TableCAConfig), nil
	})
	return out, meta, err
}

// Set stores the configuration, after a test of an external provider. A new root starts a staged rotation. Only within the provider
// consul and without EndTrust is it active at once, cross-signed by the old root unless ForceWithoutCrossSigning is set. Set needs
// operator:write. It returns errs.Invalid for a configuration that does not work.
func (e *CAConfigs) Set(ctx context.Context, caller acl.Caller, c CAConfig) error {
	_, err := e.setWithWarnings(ctx, caller, c)
	return err
}

func (e *CAConfigs) setWithWarnings(ctx context.Context, caller acl.Caller, c CAConfig) (warnings []string, err error) {
	if err := e.allowed(caller); err != nil {
		return nil, err
	}
	settings, err := ca.ParseSettings(c.Provider, c.Config)
	if err != nil {
		return nil, err
	}
	settings.ForceWithoutCrossSigning = c.ForceWithoutCrossSigning
	settings.Written = ca.WithoutKey(c.Config)
	_, err = operation.RetryOnConflict(func() (_ *struct{}, err error) {
		warnings, err = e.set(ctx, settings, &c)
		return nil, err
	})
	if err == nil && settings.RootCert != "" {
		warnings = e.constraintWarnings(ctx, settings)
	}
	return warnings, err
}

// constraintWarnings checks an operator's RootCert. Earlier releases accepted any constraints, so they are no error.
func (e *CAConfigs) constraintWarnings(ctx context.Context, s ca.Settings) []string {
	root, err := ca.BuiltIn{}.NewRoot(ctx, ca.RootSpec{Settings: s, Now: e.Time()})
	if err != nil {
		return nil // the settings repeat the current root, without its key
	}
	warnings, err := e.Rotations.Signers.CheckConstraints(ctx, ca.Signer{Provider: ca.BuiltIn{}, Root: &root}, e.Time())
	if err != nil {
		return []string{err.Error()}
	}
	return warnings
}

func (e *CAConfigs) allowed(caller acl.Caller) error {
	if err := caller.Require(tenancy.Default, acl.OperatorWrite, ""); err != nil {
		return err
	}
	if e.Off {
		return ca.ErrNoMesh
	}
	return nil
}

// set proposes the settings of c, based on the stored configuration.
func (e *CAConfigs) set(ctx context.Context, s ca.Settings, c *CAConfig) (warnings []string, err error) {
	tx := e.Store.Read()
	stored, err := tx.CAState(nil)
	if err != nil {
		return nil, err
	}
	if len(c.State) > 0 && !maps.Equal(c.State, stored.Config.State) {
		return nil, errs.New(errs.Invalid, "the State field is managed by the CA provider: omit it from the CA configuration")
	}
	if s.State == nil && s.Provider == stored.Config.Provider {
		s.State = stored.Config.State
	}
	active := stored.Active()
	if active == nil {
		if !e.Rotations.Initial.IsExternal() {
			return nil, ca.ErrNoRoot
		}
		return e.stage(ctx, stored, tx.CAIndex(), s, false) // replaces initial settings that do not work
	}
	replaces, err := s.Replaces(active)
	if err != nil {
		return nil, err
	}
	if s.IsExternal() || active.IsExternal() || c.EndTrust || stored.Rotation != nil {
		return e.stage(ctx, stored, tx.CAIndex(), s, c.EndTrust)
	}
	cmd := fsm.CASet{Config: s.Config, IfActive: active.ID, IfConfig: stored.Config.ModifyIndex}
	if replaces {
		if cmd.Root, err = e.next(ctx, s, active); err != nil {
			return nil, err
		}
	}
	_, err = e.Raft.Propose(ctx, cmd)
	return nil, err
}

// next creates the successor of the active root, both of the provider consul.
func (e *CAConfigs) next(ctx context.Context, s ca.Settings, active *ca.Root) (*ca.Root, error) {
	now := e.Time().UTC()
	next, err := ca.BuiltIn{}.NewRoot(ctx, ca.RootSpec{TrustDomain: active.TrustDomain, Settings: s, Now: now})
	if err != nil || s.ForceWithoutCrossSigning {
		return &next, err
	}
	next, err = ca.CrossSign(ctx, ca.BuiltIn{}, active, next, s.IntermediateCertTTL, now)
	return &next, err
}
