package objects

import (
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var namespaces = kind{
	singular: "namespace", plural: "namespaces", group: "Tenancy", columns: []string{"Name", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.Namespaces().List(r.Follow())
		return rowsOf(all, func(n *api.Namespace) row { return row{ID: n.Name, Cells: []string{n.Name, n.Description}} }), err
	},
	read: func(r *frame.Request, id string) (*object, error) {
		if id == "" {
			return &object{Fields: append([]field{{Name: "name", Label: "Name", Required: true}}, namespaceFields(&api.Namespace{})...)}, nil
		}
		n, _, err := r.Client.Namespaces().Read(id, r.Follow())
		if n == nil || err != nil {
			return nil, err
		}
		return &object{
			Name: n.Name, Index: n.ModifyIndex, Deleted: n.DeletedAt != nil, Fields: namespaceFields(n),
			Properties: []property{{"Partition", n.Partition}, {"Deleted", formatTime(n.DeletedAt)}},
		}, nil
	},
	write: writeNamespace,
	remove: func(f *form, unchanged *api.WriteOptions) error {
		if err := confirmScope(f, f.ScopeOf(f.id)); err != nil {
			return err
		}
		_, err := f.Client.Namespaces().Delete(f.id, unchanged)
		return err
	},
}

// defaultsOf returns the policies and roles that a namespace gives to its tokens.
func defaultsOf(n *api.Namespace) (policies, roles []*api.ACLLink) {
	if n.ACLs != nil {
		for _, l := range n.ACLs.PolicyDefaults {
			policies = append(policies, &l)
		}
		for _, l := range n.ACLs.RoleDefaults {
			roles = append(roles, &l)
		}
	}
	return policies, roles
}

func namespaceFields(n *api.Namespace) []field {
	policies, roles := defaultsOf(n)
	return []field{
		{Name: "description", Label: "Description", Value: n.Description},
		{Name: "policies", Label: "Default token policies", Value: linkNames(policies, "\n"), Lines: 2,
			Note: "Names, one per line, from the default namespace of the partition"},
		{Name: "roles", Label: "Default token roles", Value: linkNames(roles, "\n"), Lines: 2, Note: "Names, one per line"},
	}
}

var partitions = kind{
	singular: "partition", plural: "partitions", group: "Tenancy", columns: []string{"Name", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.Partitions().List(r.Context(), r.Follow())
		return rowsOf(all, func(p *api.Partition) row { return row{ID: p.Name, Cells: []string{p.Name, p.Description}} }), err
	},
	read: func(r *frame.Request, id string) (*object, error) {
		description := field{Name: "description", Label: "Description"}
		if id == "" {
			return &object{Fields: []field{{Name: "name", Label: "Name", Required: true}, description}}, nil
		}
		p, _, err := r.Client.Partitions().Read(r.Context(), id, r.Follow())
		if p == nil || err != nil {
			return nil, err
		}
		description.Value = p.Description
		return &object{
			Name: p.Name, Index: p.ModifyIndex, Deleted: p.DeletedAt != nil, Fields: []field{description},
			Properties: []property{{"Deleted", formatTime(p.DeletedAt)}},
		}, nil
	},
	write: writePartition,
	remove: func(f *form, unchanged *api.WriteOptions) error {
		if err := confirmScope(f, tenancy.Scope{Partition: tenancy.Fold(f.id), Namespace: tenancy.Wildcard}); err != nil {
			return err
		}
		_, err := f.Client.Partitions().Delete(unchanged.Context(), f.id, unchanged)
		return err
	},
}

// confirmScope returns an error until the user has confirmed the deletion of what a namespace or a partition contains, and the live
// calls from and to it.
func confirmScope(f *form, scope tenancy.Scope) error {
	if tenancy.SameName(f.id, tenancy.DefaultName) {
		return nil // the API refuses to delete it
	}
	r := f.Request
	var serviceMap struct {
		Calls []struct {
			callstats.Counts
			State string
		}
		Silent []string
	}
	_, err := r.Client.Raw().Query("/v1/connect/map", &serviceMap, frame.WithQuery(r.Once(), queryFor(scope)))
	preview := traffic.Preview{Silent: serviceMap.Silent, Unknown: frame.Missing(err)}
	for _, c := range serviceMap.Calls {
		if c.State == "used" && c.Source.Name != tenancy.Wildcard && c.Destination.Name != tenancy.Wildcard {
			preview.Calls = append(preview.Calls, traffic.DeniedCall{Pair: c.Pair, Calls: c.Allowed, Last: c.Last})
		}
	}
	preview.Effects.Deleted = contentOf(r, scope)
	preview.Effects.Own = ownDeletion(r, func(t *api.ACLToken) bool { return contains(scope, scopeOfToken(t)) })
	return preview.Confirm(r)
}

func writeNamespace(f *form) (string, error) {
	all := f.Client.Namespaces()
	made, err := storage[api.Namespace]{
		all.Read, func(n *api.Namespace) uint64 { return n.ModifyIndex }, all.Create, all.Update,
	}.save(f, func(n *api.Namespace) error {
		f.setText("name", &n.Name)
		f.setText("description", &n.Description)
		if !f.edited("policies", "roles") {
			return nil
		}
		policies, roles := defaultsOf(n)
		policies, roles = f.editedLinks("policies", policies), f.editedLinks("roles", roles)
		n.ACLs = &api.NamespaceACLConfig{}
		for _, l := range policies {
			n.ACLs.PolicyDefaults = append(n.ACLs.PolicyDefaults, *l)
		}
		for _, l := range roles {
			n.ACLs.RoleDefaults = append(n.ACLs.RoleDefaults, *l)
		}
		if f.id == "" {
			return nil
		}
		return confirmEffects(f.Request, traffic.Effects{Own: ownLoss(f.Request, func(own *ownToken) {
			if scopeOfToken(&own.token).Namespace == n.Name {
				own.defaults.Policies, own.defaultRoles = policies, roles
			}
		})})
	})
	if err != nil {
		return "", err
	}
	return made.Name, nil
}

func writePartition(f *form) (string, error) {
	all := f.Client.Partitions()
	made, err := storage[api.Partition]{
		func(name string, q *api.QueryOptions) (*api.Partition, *api.QueryMeta, error) {
			return all.Read(f.Context(), name, q)
		},
		func(p *api.Partition) uint64 { return p.ModifyIndex },
		func(p *api.Partition, w *api.WriteOptions) (*api.Partition, *api.WriteMeta, error) {
			return all.Create(w.Context(), p, w) // that context has the index
		},
		func(p *api.Partition, w *api.WriteOptions) (*api.Partition, *api.WriteMeta, error) {
			return all.Update(w.Context(), p, w)
		},
	}.save(f, func(p *api.Partition) error {
		f.setText("name", &p.Name)
		f.setText("description", &p.Description)
		return nil
	})
	if err != nil {
		return "", err
	}
	return made.Name, nil
}
