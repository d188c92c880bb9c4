package catalogapi

import (
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
)

// Prepare completes, validates and decides about an operation of a transaction.
func (e *Catalog) Prepare(g *operation.CheckedState, caller acl.Caller, op *fsm.TxnOp) error {
	switch {
	case op.Node != nil:
		return e.prepareNode(g, caller, op.Node)
	case op.Service != nil:
		return e.prepareService(g, caller, op.Service)
	}
	return e.prepareCheck(g, caller, op.Check)
}

func (e *Catalog) prepareNode(g *operation.CheckedState, caller acl.Caller, op *fsm.NodeOp) error {
	n := &op.Node
	n.Datacenter = e.Datacenter
	if op.Verb == kv.Set || op.Verb == kv.CAS {
		r := Registration{Scope: n.PartitionRoot(), Node: *n}
		if err := r.prepare(g, caller); err != nil {
			return err
		}
		op.Node = r.Node
		if op.Node.ID != "" {
			g.AddCreated(fsm.OwnerCheck{Scope: n.PartitionRoot(), NodeID: op.Node.ID})
		}
		return nil
	}
	access := acl.NodeWrite
	if op.Verb == kv.Get {
		access = acl.NodeRead
	}
	if n.Node != "" {
		return caller.Require(n.PartitionRoot(), access, n.Node)
	}
	if op.Verb == kv.Get && g.IsCreated(fsm.OwnerCheck{Scope: n.PartitionRoot(), NodeID: n.ID}) {
		return nil
	}
	old, err := g.NodeByID(n.Partition, n.ID)
	switch {
	case err != nil:
		return err
	case old != nil && op.Verb != kv.Get:
		return requireNode(caller, old)
	case old != nil && caller.Allowed(old.Scope, access, old.Node):
		return nil
	}
	access.WritePrefix = true
	return operation.RequireReadAll(caller, n.PartitionRoot(), access)
}

func (e *Catalog) prepareService(g *operation.CheckedState, caller acl.Caller, op *fsm.ServiceOp) error {
	s := &op.Service
	if s.Node == "" {
		return errNoNode
	}
	if op.Verb == kv.Set || op.Verb == kv.CAS {
		service := s.Service
		r := Registration{Scope: s.Scope, Node: catalog.Node{Node: s.Node}, Service: &service, SkipNodeUpdate: true}
		if err := r.prepare(g, caller); err != nil {
			return err
		}
		s.Service = service
		s.ProvenTask = provenTask(caller, &service)
		g.AddCreated(fsm.OwnerCheck{Scope: s.Scope, Node: s.Node, ServiceID: s.ID})
		return nil
	}
	if s.ID == "" {
		s.ID = s.Service.Service
	}
	if op.Verb != kv.Get {
		d := Deregistration{Scope: s.Scope, Node: s.Node, ServiceID: s.ID}
		return d.authorize(g, caller)
	}
	if err := caller.Require(s.Scope, acl.NodeRead, s.Node); err != nil {
		return err
	}
	if g.IsCreated(fsm.OwnerCheck{Scope: s.Scope, Node: s.Node, ServiceID: s.ID}) {
		return nil
	}
	old, err := g.Instance(s.Scope, s.Node, s.ID)
	switch name := s.Service.Service; {
	case err != nil || old != nil && caller.Allowed(s.Scope, acl.ServiceRead, old.Service.Service):
		return err
	case name == "" || !caller.Allowed(s.Scope, acl.ServiceRead, name):
		return operation.RequireReadAll(caller, s.Scope, acl.ServiceReadPrefix)
	}
	// With read permission for the named service, the caller may learn that the service has no such instance, but not
	// whether another service has it.
	return errs.Errorf(errs.NotFound, "service %q on node %q doesn't exist", s.ID, s.Node)
}

func (e *Catalog) prepareCheck(g *operation.CheckedState, caller acl.Caller, op *fsm.CheckOp) error {
	c := &op.Check
	if c.Node == "" {
		return errNoNode
	}
	if op.Verb == kv.Set || op.Verb == kv.CAS {
		r := Registration{Scope: c.Scope, Node: catalog.Node{Node: c.Node}, Checks: []catalog.Check{*c}, SkipNodeUpdate: true}
		if err := r.prepare(g, caller); err != nil {
			return err
		}
		*c = r.Checks[0]
		g.AddCreated(fsm.OwnerCheck{Scope: c.Scope, Node: c.Node, CheckID: c.CheckID})
		return nil
	}
	if c.CheckID == "" {
		c.CheckID = c.Name
	}
	if op.Verb != kv.Get {
		d := Deregistration{Scope: c.Scope, Node: c.Node, CheckID: c.CheckID}
		return d.authorize(g, caller)
	}
	if err := caller.Require(c.Scope, acl.NodeRead, c.Node); err != nil {
		return err
	}
	if g.IsCreated(fsm.OwnerCheck{Scope: c.Scope, Node: c.Node, CheckID: c.CheckID}) {
		return nil
	}
	old, err := g.Check(c.Scope, c.Node, c.CheckID)
	if err != nil || old != nil && (old.ServiceID == "" || caller.Allowed(c.Scope, acl.ServiceRead, old.ServiceName)) {
		return err
	}
	return operation.RequireReadAll(caller, c.Scope, acl.ServiceReadPrefix)
}

// prepare completes r, checks the permissions and validates it.
func (r *Registration) prepare(g *operation.CheckedState, caller acl.Caller) error {
	if r.Node.Node == "" {
		return errNoNode
	}
	if err := r.complete(); err != nil {
		return err
	}
	if err := r.authorize(g, caller); err != nil {
		return err
	}
	return r.validate(g.Tx)
}
