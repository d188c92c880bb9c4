package peeringapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// View is a peering with the state of its stream, and without secrets. Its JSON is the API's.
type View struct {
	ID        string
	Name      string
	Partition string            `json:",omitempty"` // "" is default
	DeletedAt *time.Time        `json:",omitempty"`
	Meta      map[string]string `json:",omitempty"`
	State     peering.State

	PeerID              string   `json:",omitempty"`
	PeerCAPems          []string `json:",omitempty"`
	PeerServerName      string   `json:",omitempty"`
	PeerServerAddresses []string `json:",omitempty"`

	StreamStatus StreamStatus
	Remote       Remote
	CreateIndex  uint64
	ModifyIndex  uint64
}

// StreamStatus has the names of exchanged services, and the times of the last messages.
type StreamStatus struct {
	ImportedServices, ExportedServices   []string
	LastHeartbeat, LastReceive, LastSend *time.Time

	ImportErrors []string `json:",omitempty"` // see peering.Status

	LastError     string    `json:",omitempty"` // since the last connection began
	LastErrorTime time.Time `json:",omitzero"`
}

// Remote is where the other cluster is.
type Remote struct {
	Partition  string // "" is default
	Datacenter string
	Locality   *Locality `json:",omitempty"`
}

// Locality is a region and a zone in it.
type Locality struct{ Region, Zone string }

func (a *API) view(p *peering.Peering) *View {
	v := &View{
		ID: p.ID, Name: p.Name, Partition: tenancy.OmitDefault(p.Partition), DeletedAt: p.DeletedAt, Meta: p.Meta, State: p.State, PeerID: p.PeerID,
		Remote:      Remote{Partition: tenancy.OmitDefault(p.Remote.Partition), Datacenter: p.Remote.Datacenter},
		CreateIndex: p.CreateIndex, ModifyIndex: p.ModifyIndex,
	}
	if p.Remote.Region != "" || p.Remote.Zone != "" {
		v.Remote.Locality = &Locality{Region: p.Remote.Region, Zone: p.Remote.Zone}
	}
	if d := p.Dialer; d != nil {
		v.PeerCAPems, v.PeerServerName, v.PeerServerAddresses = d.CA, d.ServerName, d.Targets()
	}
	s, _ := a.Streams.Status(p.ID)
	v.StreamStatus = StreamStatus{
		ImportedServices: append([]string{}, s.Imported...), ExportedServices: append([]string{}, s.Exported...), // never null
		LastHeartbeat: s.LastHeartbeat, LastReceive: s.LastReceive, LastSend: s.LastSend, ImportErrors: s.ImportErrors,
		LastError: s.Failure.Text, LastErrorTime: s.Failure.Time,
	}
	return v
}

// List returns the peerings of a partition, by name. It needs peering:read.
func (a *API) List(ctx context.Context, caller acl.Caller, partition string, r operation.Read) ([]*View, operation.Meta, error) {
	var out []*View
	meta, err := a.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := a.check(caller, tenancy.Scope{Partition: partition}, acl.PeeringRead); err != nil {
			return 0, err
		}
		all, err := tx.Peerings(ws, partition)
		out = []*View{}
		for _, p := range all {
			if _, err := tx.Imports(ws, p.ImportedScope()); err != nil {
				return 0, err
			}
			out = append(out, a.view(p))
		}
		return tx.LastIndex(state.TablePeerings, state.TableImports), err
	})
	return out, meta, err
}

// Read returns the peering with a name in a partition, or nil. It needs peering:read.
func (a *API) Read(ctx context.Context, caller acl.Caller, partition, name string, r operation.Read) (*View, operation.Meta, error) {
	var out *View
	meta, err := a.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		out = nil
		if err := a.check(caller, tenancy.Scope{Partition: partition}, acl.PeeringRead); err != nil {
			return 0, err
		}
		p, err := tx.Peering(ws, partition, name)
		if err == nil && p != nil {
			_, err = tx.Imports(ws, p.ImportedScope())
			out = a.view(p)
		}
		return tx.LastIndex(state.TablePeerings, state.TableImports), err
	})
	return out, meta, err
}

// Delete marks a peering, if it exists: the leader removes its imported services, and then the peering. It needs
// peering:write, and works while peering is off.
func (a *API) Delete(ctx context.Context, caller acl.Caller, partition, name string) error {
	if err := caller.Require(tenancy.Scope{Partition: partition}.PartitionRoot(), acl.PeeringWrite, ""); err != nil {
		return err
	}
	_, err := operation.RetryOnConflict(func() (*peering.Peering, error) {
		old, err := a.Store.Read().Peering(nil, partition, name)
		if err != nil || old == nil || old.DeletedAt != nil {
			return old, err
		}
		next, now := *old, a.Time().UTC()
		next.State, next.DeletedAt = peering.Deleting, &now
		_, err = a.Raft.Propose(ctx, fsm.PeeringSet{Peering: next, IfIndex: old.ModifyIndex})
		return &next, err
	})
	return err
}

// deleteTimeout is how long the name of a deleted peering may take to be free again.
const deleteTimeout = 10 * time.Second

// waitDeleted waits until a deleted peering is removed, so that its name can be used again at once. After deleteTimeout it
// returns errs.Invalid.
func (a *API) waitDeleted(ctx context.Context, s tenancy.Scope, name string) error {
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	for {
		ws := memdb.NewWatchSet()
		ws.Add(a.Store.RestoredCh())
		p, err := a.Store.Read().Peering(ws, s.Partition, name)
		if err != nil || p == nil || p.DeletedAt == nil {
			return err
		}
		if ws.WatchCtx(ctx) != nil {
			return errs.Errorf(errs.Invalid, "peering %q is being deleted: try again when it is gone", p.Name)
		}
	}
}

// ImportedService is a service of a peer or of another partition that a partition can use. Its JSON is the API's.
type ImportedService struct {
	Service         string
	Partition       string `json:",omitempty"` // the importing one; "" is default
	Namespace       string `json:",omitempty"` // "" is default
	SourcePeer      string `json:",omitempty"`
	SourcePartition string `json:",omitempty"`
}

// Imported returns the services that peers and other partitions export to the partition of s, by name. It needs
// mesh:read.
func (a *API) Imported(ctx context.Context, caller acl.Caller, s tenancy.Scope, r operation.Read) ([]ImportedService, operation.Meta, error) {
	var out []ImportedService
	meta, err := a.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		out = []ImportedService{}
		if err := caller.Require(s, acl.MeshRead, ""); err != nil {
			return 0, err
		}
		all, err := tx.Peerings(ws, s.Partition)
		if err != nil {
			return 0, err
		}
		for _, p := range all {
			services, err := tx.Imports(ws, p.ImportedScope())
			if err != nil {
				return 0, err
			}
			for _, i := range services {
				out = append(out, ImportedService{Service: i.Name, Partition: tenancy.OmitDefault(s.Partition), Namespace: tenancy.OmitDefault(i.Namespace), SourcePeer: p.Name})
			}
		}
		others, index, err := fromPartitions(tx, ws, s.Partition)
		out = append(out, others...)
		slices.SortFunc(out, func(a, b ImportedService) int {
			return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.SourcePeer, b.SourcePeer), cmp.Compare(a.SourcePartition, b.SourcePartition))
		})
		return max(index, tx.LastIndex(state.TablePeerings, state.TableImports)), err
	})
	return out, meta, err
}

// fromPartitions returns the services that other partitions export to one, and the index of the response.
func fromPartitions(tx *state.Tx, ws memdb.WatchSet, to string) ([]ImportedService, uint64, error) {
	partitions, err := tx.Partitions(ws)
	if err != nil {
		return nil, 0, err
	}
	var out []ImportedService
	index := tx.LastIndex(state.TablePartitions, state.TableConfigEntries, state.TableServiceNames)
	for _, p := range partitions {
		if p.Name == to {
			continue
		}
		sidecars, err := tx.WatchSidecarNames(ws, p.Name)
		if err != nil {
			return nil, 0, err
		}
		index = max(index, sidecars)
		exports, _, err := tx.Exports(ws, p.Name)
		if err != nil {
			return nil, 0, err
		}
		for _, x := range exports {
			if slices.ContainsFunc(x.Consumers, func(c configentry.Consumer) bool { return c.Partition == to }) {
				out = append(out, ImportedService{Service: x.Name, Partition: tenancy.OmitDefault(to), Namespace: tenancy.OmitDefault(x.Namespace), SourcePartition: p.Name})
			}
		}
	}
	return out, index, nil
}
