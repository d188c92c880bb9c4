package catalogapi

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Registration is a node with an optional service and optional checks. All parts have the scope of the registration.
type Registration struct {
	tenancy.Scope
	Node           catalog.Node
	Service        *catalog.Service
	Checks         []catalog.Check
	SkipNodeUpdate bool // do not change an existing node

	sameNode bool // the stored node is equal
}

// Deregistration selects a service with its checks, or a check, or a node with all services and checks. Node checks are
// in the default namespace.
type Deregistration struct {
	tenancy.Scope
	Node, ServiceID, CheckID string
}

var errNoNode = errs.New(errs.Invalid, "Must provide node")

// Register creates or replaces the node, service and checks in r. Changes of the node or its checks need node:write, a
// service or its checks service:write on the service, and a proxy also what operation.RequireRegistration requires. An invalid
// registration returns errs.Invalid.
func (e *Catalog) Register(ctx context.Context, caller acl.Caller, r Registration) error {
	if r.Node.Node == "" {
		return errNoNode
	}
	r.Node.Datacenter = e.Datacenter
	if err := r.complete(); err != nil {
		return err
	}
	_, err := operation.RetryOnConflict(func() (*struct{}, error) { return nil, e.register(ctx, caller, &r) })
	return err
}

// register checks the permissions for r, which is complete, and proposes it.
func (e *Catalog) register(ctx context.Context, caller acl.Caller, r *Registration) error {
	g := &operation.CheckedState{Tx: e.Store.Read()}
	if err := r.authorize(g, caller); err != nil {
		return err
	}
	if err := r.validate(g.Tx); err != nil {
		return err
	}
	if err := g.Tx.CheckScope(r.Scope); err != nil {
		return err
	}
	if err := e.rejectDuplicateID(r); err != nil {
		return err
	}
	cmd := fsm.Register{Node: r.Node, Checks: r.Checks, SkipNodeUpdate: r.SkipNodeUpdate || r.sameNode, Seen: g.Preconditions()}
	if r.Service != nil {
		cmd.Instance = &catalog.Instance{Node: r.Node.Node, Service: *r.Service, ProvenTask: provenTask(caller, r.Service)}
	}
	_, err := e.Raft.Propose(ctx, cmd)
	return err
}

// provenTask returns catalog.Instance.ProvenTask for a registration.
func provenTask(caller acl.Caller, s *catalog.Service) string {
	if s.Task() == "" || caller.Token == nil {
		return ""
	}
	return caller.Token.ProvenTask
}

// rejectDuplicateID rejects a node with the ID of a live agent under another name or address: the ID would move to the new
// node, and anti-entropy would remove the services of the other agent. Once the other agent is down the same request
// succeeds.
func (e *Catalog) rejectDuplicateID(r *Registration) error {
	if r.sameNode || r.Node.ID == "" || e.DuplicateID == nil {
		return nil
	}
	if m, there := e.DuplicateID(r.Node.ID, r.Node.Node, r.Node.Address); there {
		return errs.Errorf(errs.Unavailable,
			"Node ID %q belongs to agent %s at %s, which is still running. If the data directory was copied, give the new agent its own node-id",
			r.Node.ID, m.Name, m.Addr)
	}
	return nil
}

// complete fills in defaults of a registration.
func (r *Registration) complete() error {
	r.Node.Scope = r.PartitionRoot()
	r.Node.ID = strings.ToLower(r.Node.ID)
	if s := r.Service; s != nil {
		s.Scope = r.Scope
		s.Port = cmp.Or(s.Port, catalog.DefaultPort(s.Ports))
		if s.ID == "" {
			s.ID = s.Service
		}
		if s.Weights == (catalog.Weights{}) {
			s.Weights = catalog.DefaultWeights
		}
	}
	for i := range r.Checks {
		c := &r.Checks[i]
		if c.CheckID == "" {
			c.CheckID = c.Name
		}
		if c.Node == "" {
			c.Node = r.Node.Node
		}
		if !tenancy.SameName(c.Node, r.Node.Node) {
			return errs.Errorf(errs.Invalid, "Node '%s' for check '%s' doesn't match register request node '%s'", c.Node, c.CheckID, r.Node.Node)
		}
		if c.Status == "" {
			c.Status = catalog.Critical
		}
		c.Scope = r.Scope
		if c.ServiceID == "" {
			c.Scope = r.PartitionRoot()
		}
		if s := r.Service; s != nil && c.ServiceID == s.ID {
			c.ServiceName, c.ServiceTags = s.Service, s.Tags
		}
	}
	return nil
}

// authorize checks the caller's permissions for r and for the rows that r overwrites.
func (r *Registration) authorize(g *operation.CheckedState, caller acl.Caller) error {
	if err := r.authorizeNode(g, caller); err != nil {
		return err
	}
	if s := r.Service; s != nil {
		if err := operation.RequireRegistration(caller, r.Scope, s); err != nil {
			return err
		}
		old, err := g.Instance(r.Scope, r.Node.Node, s.ID)
		if err != nil {
			return err
		}
		if old != nil {
			if err := requireService(caller, r.Scope, r.Node.Node, old.Service.Service); err != nil {
				return err
			}
		}
	}
	return r.authorizeChecks(g, caller)
}

// authorizeNode requires node:write, unless the node does not change and the registration has a service or checks. If
// the node's ID belongs to a node with another name, that node also needs permission.
func (r *Registration) authorizeNode(g *operation.CheckedState, caller acl.Caller) error {
	old, err := g.Node(r.Partition, r.Node.Node)
	if err != nil {
		return err
	}
	changes := r.changes(old)
	r.sameNode = !changes
	if changes || r.Service == nil && len(r.Checks) == 0 {
		if err := caller.Require(r.PartitionRoot(), acl.NodeWrite, r.Node.Node); err != nil {
			return err
		}
	}
	if !changes {
		return nil
	}
	other, err := g.NodeByID(r.Partition, r.Node.ID)
	if err != nil || other == nil || tenancy.SameName(other.Node, r.Node.Node) {
		return err
	}
	return requireNode(caller, other)
}

// changes reports whether registering r makes old another node.
func (r *Registration) changes(old *catalog.Node) bool {
	if old == nil || r.SkipNodeUpdate {
		return old == nil
	}
	n := &r.Node
	return n.ID != "" && !strings.EqualFold(n.ID, old.ID) || n.Node != old.Node || n.Address != old.Address ||
		!maps.Equal(n.TaggedAddresses, old.TaggedAddresses) || !maps.Equal(n.Meta, old.Meta) ||
		(n.Locality == nil) != (old.Locality == nil) || n.Locality != nil && *n.Locality != *old.Locality
}

// authorizeChecks requires for each check the permission on its node or service, and on the previous owner of a check
// with the same ID.
func (r *Registration) authorizeChecks(g *operation.CheckedState, caller acl.Caller) error {
	for i := range r.Checks {
		c := &r.Checks[i]
		if c.ServiceID == "" {
			if err := caller.Require(c.Scope, acl.NodeWrite, r.Node.Node); err != nil {
				return err
			}
		} else if s := r.Service; s == nil || c.ServiceID != s.ID {
			if err := requireInstance(g, caller, c); err != nil {
				return err
			}
		}
		old, err := g.Check(c.Scope, r.Node.Node, c.CheckID)
		if err != nil {
			return err
		}
		if old == nil {
			continue
		}
		if err := requireCheck(caller, old); err != nil {
			return err
		}
	}
	return nil
}

// requireService requires service:write on a service on a node. Without read permission the error does not name the
// service.
func requireService(caller acl.Caller, s tenancy.Scope, node, service string) error {
	denied := caller.Require(s, acl.ServiceWrite, service)
	if denied == nil || caller.Allowed(s, acl.ServiceRead, service) {
		return denied
	}
	if err := caller.Require(s.PartitionRoot(), acl.NodeWrite, node); err != nil {
		return err
	}
	return caller.Denial(s, acl.ServiceWrite, "")
}

// requireNode requires node:write on a node that was found by ID. Without read permission the error does not name the
// node.
func requireNode(caller acl.Caller, n *catalog.Node) error {
	denied := caller.Require(n.Scope, acl.NodeWrite, n.Node)
	if denied == nil || caller.Allowed(n.Scope, acl.NodeRead, n.Node) {
		return denied
	}
	return caller.Denial(n.Scope, acl.NodeWrite, "")
}

// requireCheck asks for the permission to change a check.
func requireCheck(caller acl.Caller, c *catalog.Check) error {
	if c.ServiceID != "" {
		return requireService(caller, c.Scope, c.Node, c.ServiceName)
	}
	return caller.Require(c.Scope.PartitionRoot(), acl.NodeWrite, c.Node)
}

// validate runs the checks that do not need the state.
func (r *Registration) validate(tx *state.Tx) error {
	n := &r.Node
	switch {
	case n.Address == "" && !r.SkipNodeUpdate:
		return errs.New(errs.Invalid, "Must provide address if SkipNodeUpdate is not set")
	case n.ID != "" && len(n.ID) != 36:
		return errs.New(errs.Invalid, "Bad node ID: uuid string is wrong length")
	case n.ID != "" && !uuid.Valid(n.ID):
		return errs.New(errs.Invalid, "Bad node ID: uuid is improperly formatted")
	}
	if s := r.Service; s != nil {
		switch {
		case s.Service == "":
			return errs.New(errs.Invalid, "Must provide service name (Service.Service) when service ID is provided")
		case s.Kind == catalog.KindConnectProxy && s.Proxy.DestinationServiceName == "":
			return errs.New(errs.Invalid, "Proxy.DestinationServiceName must be non-empty for Connect proxy services")
		}
		if err := cmp.Or(s.CheckAddresses(), r.checkExtensions(tx)); err != nil {
			return err
		}
	}
	for i := range r.Checks {
		switch c := &r.Checks[i]; {
		case !catalog.ValidStatus(c.Status):
			return errs.Errorf(errs.Invalid, "Invalid check status: '%s'; must be passing, warning or critical", c.Status)
		case c.CheckID == "":
			return errs.New(errs.Invalid, "Must provide check ID or name")
		}
	}
	return nil
}

// checkExtensions rejects a check of access that the proxy would skip, unless the stored instance has it.
func (r *Registration) checkExtensions(tx *state.Tx) error {
	written := configentry.SkippedProxyChecks(r.Service.Proxy.EnvoyExtensions)
	if len(written) == 0 {
		return nil
	}
	old, err := tx.Instance(nil, r.Scope, r.Node.Node, r.Service.ID)
	if err != nil {
		return err
	}
	var stored []configentry.SkippedCheck
	if old != nil {
		stored = configentry.SkippedProxyChecks(old.Proxy.EnvoyExtensions)
	}
	return configentry.RefuseAddedChecks(written, stored)
}

// Deregister removes the node, service or check in d. A missing object is no error. It needs node:write on the node;
// for a service or its checks service:write on the service is sufficient.
func (e *Catalog) Deregister(ctx context.Context, caller acl.Caller, d Deregistration) error {
	if d.Node == "" {
		return errNoNode
	}
	_, err := operation.RetryOnConflict(func() (*struct{}, error) {
		g := &operation.CheckedState{Tx: e.Store.Read()}
		if err := d.authorize(g, caller); err != nil {
			return nil, err
		}
		_, err := e.Raft.Propose(ctx, fsm.Deregister{
			Scope: d.Scope, Node: d.Node, ServiceID: d.ServiceID, CheckID: d.CheckID, Seen: g.Preconditions(),
		})
		return nil, err
	})
	return err
}

func (d *Deregistration) authorize(g *operation.CheckedState, caller acl.Caller) error {
	denied := caller.Require(d.PartitionRoot(), acl.NodeWrite, d.Node)
	if denied == nil {
		return nil
	}
	switch {
	case d.ServiceID != "":
		i, err := g.Instance(d.Scope, d.Node, d.ServiceID)
		if err != nil {
			return err
		}
		if i != nil {
			return requireRemoval(g, caller, i)
		}
	case d.CheckID != "":
		c, err := g.Check(d.Scope, d.Node, d.CheckID)
		if err != nil {
			return err
		}
		if c != nil {
			return requireCheck(caller, c)
		}
	}
	return denied
}

// requireRemoval requires service:write for the deregistration of an instance. After a revocation in its service, revocation:write
// suffices: the stolen token may have written the instance.
func requireRemoval(g *operation.CheckedState, caller acl.Caller, i *catalog.Instance) error {
	if caller.Authorizer.Allowed(i.Scope, acl.RevocationWrite, "") {
		revoked, err := g.Tx.HasRevocation(i.Scope, i.Service.Service)
		if err != nil {
			return err
		}
		if revoked {
			return caller.Require(i.Scope, acl.RevocationWrite, "")
		}
	}
	return requireService(caller, i.Scope, i.Node, i.Service.Service)
}

// requireInstance requires service:write on the service of a check. If the instance does not exist, callers with
// node:write get an error that says so.
func requireInstance(g *operation.CheckedState, caller acl.Caller, c *catalog.Check) error {
	if g.IsCreated(fsm.OwnerCheck{Scope: c.Scope, Node: c.Node, ServiceID: c.ServiceID}) {
		return nil
	}
	i, err := g.Instance(c.Scope, c.Node, c.ServiceID)
	if err != nil {
		return err
	}
	if i != nil {
		return requireService(caller, c.Scope, c.Node, i.Service.Service)
	}
	if err := caller.Require(c.PartitionRoot(), acl.NodeWrite, c.Node); err != nil {
		return err
	}
	_, err = g.Tx.CheckedInstance(*c)
	return err
}
