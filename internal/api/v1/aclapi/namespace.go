package aclapi

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Bounds on a namespace's Meta.
const (
	maxNamespaceMeta      = 64
	maxNamespaceMetaBytes = 8 << 10
)

// Namespaces are the operations on namespaces.
type Namespaces struct {
	*operation.Backend
	setting sync.Mutex // held during Set, so that the defaults do not change between comparison and replacement
}

// Set creates or replaces a namespace. name is the name in the URL, "" if there is none. It needs operator:write, or a
// rule with write access to the namespace, and also acl:write if the default policies or roles change.
func (e *Namespaces) Set(ctx context.Context, caller acl.Caller, name string, n tenancy.Namespace, cas *uint64) (*tenancy.Namespace, error) {
	if n.Name == "" {
		n.Name = name
	}
	n.Name, n.DeletedAt = strings.ToLower(n.Name), nil
	root := n.Scope().PartitionRoot()
	if err := requireManage(caller, n.Scope(), acl.Write); err != nil {
		return nil, err
	}
	e.setting.Lock()
	defer e.setting.Unlock()
	tx := e.Store.Read()
	read := func(tx *state.Tx) (*tenancy.Namespace, error) { return tx.Namespace(nil, n.Partition, n.Name) }
	old, err := read(tx)
	if err != nil {
		return nil, err
	}
	if err := operation.CheckRow(cas, old); err != nil { // before the errors about a replacement that the caller does not want
		return nil, err
	}
	same, err := sameDefaults(tx, &n)
	if err != nil {
		return nil, err
	}
	if same {
		caller = acl.Caller{Authorizer: acl.AllowAll()} // no caller: the links are not checked for permission
	} else if err := caller.Require(root, acl.ACLWrite, ""); err != nil {
		return nil, err
	}
	if name != "" && !strings.EqualFold(name, n.Name) {
		return nil, errs.New(errs.Invalid, "Namespace name in URL and payload do not match")
	}
	if err := checkNamespace(tx, caller, &n, root); err != nil {
		return nil, err
	}
	cmd := fsm.NamespaceSet{Namespace: n, Management: managementPolicy(n.Scope())}
	if err := operation.ProposeIf(ctx, e.Raft, cmd, cas, read); err != nil {
		return nil, err
	}
	tx = e.Store.Read()
	stored, err := read(tx)
	if err != nil || stored == nil {
		return nil, err
	}
	return showNamespace(tx, stored)
}

// sameDefaults reports whether n, whose links have an ID or a name, has the stored defaults.
func sameDefaults(tx *state.Tx, n *tenancy.Namespace) (bool, error) {
	old, err := tx.Namespace(nil, n.Partition, n.Name)
	if err == nil && old != nil {
		old, err = showNamespace(tx, old)
	}
	if err != nil {
		return false, err
	}
	var requested, stored tenancy.NamespaceACLs
	if n.ACLs != nil {
		requested = *n.ACLs
	}
	if old != nil && old.ACLs != nil {
		stored = *old.ACLs
	}
	same := func(a, b tenancy.Link) bool {
		return strings.EqualFold(a.ID, b.ID) || a.ID == "" && strings.EqualFold(a.Name, b.Name)
	}
	return slices.EqualFunc(requested.PolicyDefaults, stored.PolicyDefaults, same) &&
		slices.EqualFunc(requested.RoleDefaults, stored.RoleDefaults, same), nil
}

// Delete marks a namespace for deletion: from then on it is unusable, and its content is removed in the background, the
// namespace last. It needs operator:write, or a rule with write access to the namespace. An unknown namespace is
// errs.NotFound; a second deletion does nothing.
func (e *Namespaces) Delete(ctx context.Context, caller acl.Caller, partition, name string, cas *uint64) error {
	s := tenancy.Scope{Partition: partition, Namespace: strings.ToLower(name)}
	if err := requireManage(caller, s, acl.Write); err != nil {
		return err
	}
	stored := func(tx *state.Tx) (*tenancy.Namespace, error) { return tx.Namespace(nil, s.Partition, s.Namespace) }
	return operation.ProposeIf(ctx, e.Raft, fsm.NamespaceDelete{Partition: s.Partition, Name: s.Namespace, Now: e.Time().UTC()}, cas, stored)
}

// requireManage decides about a namespace as an object: the operator permission
// serves, and so does a rule about the namespace itself.
func requireManage(caller acl.Caller, s tenancy.Scope, want acl.Access) error {
	denied := caller.Require(tenancy.Default, acl.Permission{Resource: acl.Operator, Access: want}, "")
	if denied != nil && caller.Authorizer.ManagesNamespace(s, want) {
		return nil
	}
	return denied
}

// checkNamespace validates n for the caller, and resolves its links in root, the partition's default namespace.
func checkNamespace(tx *state.Tx, caller acl.Caller, n *tenancy.Namespace, root tenancy.Scope) error {
	if n.Name == "consul" {
		return errs.Errorf(errs.Invalid, "Namespace %q is reserved for future internal use", n.Name)
	}
	if err := tenancy.ValidateNamespace(n.Name); err != nil {
		return err
	}
	if err := tx.CheckScope(root); err != nil {
		return err
	}
	size := 0
	for k, v := range n.Meta {
		size += len(k) + len(v)
	}
	if len(n.Meta) > maxNamespaceMeta || size > maxNamespaceMetaBytes {
		return errs.Errorf(errs.Invalid, "Invalid Namespace: Meta has more than %d pairs or %d bytes", maxNamespaceMeta, maxNamespaceMetaBytes)
	}
	if n.ACLs == nil {
		return nil
	}
	policies, err := operation.PolicyLinks(tx, caller, root, operation.ACLLinks(n.ACLs.PolicyDefaults), `Invalid Namespace: no policy with ID %q`)
	if err != nil {
		return err
	}
	roles, err := operation.RoleLinks(tx, caller, root, operation.ACLLinks(n.ACLs.RoleDefaults))
	if err != nil {
		return err
	}
	n.ACLs = &tenancy.NamespaceACLs{PolicyDefaults: tenancyLinks(policies), RoleDefaults: tenancyLinks(roles)}
	return nil
}

func tenancyLinks(links []acl.Link) []tenancy.Link {
	out := make([]tenancy.Link, len(links))
	for i, l := range links {
		out[i] = tenancy.Link(l)
	}
	return out
}

// showNamespace returns a stored namespace with the names of its links.
func showNamespace(tx *state.Tx, stored *tenancy.Namespace) (*tenancy.Namespace, error) {
	if stored.ACLs == nil {
		return stored, nil
	}
	n, root := *stored, stored.Scope().PartitionRoot()
	policies, err := operation.ShowPolicies(tx, root, operation.ACLLinks(n.ACLs.PolicyDefaults))
	if err != nil {
		return nil, err
	}
	roles, err := operation.ShowRoles(tx, root, operation.ACLLinks(n.ACLs.RoleDefaults))
	if err != nil {
		return nil, err
	}
	n.ACLs = &tenancy.NamespaceACLs{PolicyDefaults: tenancyLinks(policies), RoleDefaults: tenancyLinks(roles)}
	return &n, nil
}

// Read returns a namespace. It needs operator:read, a rule for the namespace, or any permission in the namespace. An
// unknown namespace is errs.NotFound.
func (e *Namespaces) Read(ctx context.Context, caller acl.Caller, partition, name string, r operation.Read) (*tenancy.Namespace, operation.Meta, error) {
	s := tenancy.Scope{Partition: partition, Namespace: strings.ToLower(name)}
	var out *tenancy.Namespace
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		if err := requireRead(caller, s); err != nil {
			return 0, err
		}
		row, err := tx.Namespace(ws, s.Partition, s.Namespace)
		if err != nil {
			return 0, err
		}
		if row == nil {
			return 0, errs.New(errs.NotFound, "Namespace not found")
		}
		if out, err = showNamespace(tx, row); err != nil {
			return 0, err
		}
		return operation.WatchLinks(tx, ws, state.TableNamespaces)
	})
	return out, meta, err
}

func requireRead(caller acl.Caller, s tenancy.Scope) error {
	denied := requireManage(caller, s, acl.Read)
	if denied != nil && caller.Authorizer.AnyIn(s) {
		return nil
	}
	return denied
}

// List returns the namespaces of a partition sorted by name: all with operator:read, otherwise the readable ones.
func (e *Namespaces) List(ctx context.Context, caller acl.Caller, partition string, r operation.Read) ([]*tenancy.Namespace, operation.Meta, error) {
	var out []*tenancy.Namespace
	var filtered bool
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		rows, err := tx.Namespaces(ws, partition)
		if err != nil {
			return 0, err
		}
		out = make([]*tenancy.Namespace, 0, len(rows))
		for _, row := range rows {
			if requireRead(caller, row.Scope()) != nil {
				continue
			}
			n, err := showNamespace(tx, row)
			if err != nil {
				return 0, err
			}
			out = append(out, n)
		}
		filtered = len(out) < len(rows) && !caller.Anonymous()
		return operation.WatchLinks(tx, ws, state.TableNamespaces)
	})
	meta.FilteredByACLs = filtered
	return out, meta, err
}

// managementRules are the rules of the policy that each new namespace gets.
const managementRules = `acl = "write"
key_prefix "" {
  policy = "write"
}
node_prefix "" {
  policy = "read"
}
service_prefix "" {
  policy = "write"
  intentions = "write"
}
session_prefix "" {
  policy = "write"
}
`

// managementPolicy returns the management policy of a new namespace. It can be changed and deleted like any policy.
func managementPolicy(s tenancy.Scope) *acl.Policy {
	p := acl.Policy{
		ID:          uuid.New(),
		Name:        "namespace-management",
		Description: "Manages everything inside the namespace",
		Rules:       managementRules,
		Scope:       s,
	}
	p.SetHash()
	return &p
}
