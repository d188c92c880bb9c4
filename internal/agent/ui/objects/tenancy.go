package objects

import (
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

var namespaces = kind{
	singular: "namespace", plural: "namespaces", group: "Tenancy", columns: []string{"Name", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.Namespaces().List(r.Follow())
		return rowsOf(all, func(n *api.Namespace) row { return row{n.Name, []string{n.Name, n.Description}} }), err
	},
	read: func(r *frame.Request, id string) (*object, error) {
		if id == "" {
			return &object{Fields: append([]field{{Name: "name", Label: "Name", Required: true}}, namespaceFields(&api.Namespace{})...)}, nil
		}
		n, _, err := r.Client.Namespaces().Read(id, r.Follow())
		if n == nil || err != nil {
			return nil, err
		}
		return &object{Name: n.Name, Index: n.ModifyIndex, Properties: []property{{"Partition", n.Partition}, {"Deleted", formatTime(n.DeletedAt)}}, Fields: namespaceFields(n)}, nil
	},
	write: writeNamespace,
	remove: func(r *frame.Request, id string) error {
		_, err := r.Client.Namespaces().Delete(id, nil)
		return err
	},
}

func namespaceFields(n *api.Namespace) []field {
	var policies, roles []*api.ACLLink
	if n.ACLs != nil {
		for _, l := range n.ACLs.PolicyDefaults {
			policies = append(policies, &l)
		}
		for _, l := range n.ACLs.RoleDefaults {
			roles = append(roles, &l)
		}
	}
	return []field{
		{Name: "description", Label: "Description", Value: n.Description},
		{Name: "policies", Label: "Default policies of tokens", Value: linkNames(policies, "\n"), Lines: 2, Note: "Names, one per line, from the default namespace of the partition"},
		{Name: "roles", Label: "Default roles of tokens", Value: linkNames(roles, "\n"), Lines: 2, Note: "Names, one per line"},
	}
}

var partitions = kind{
	singular: "partition", plural: "partitions", group: "Tenancy", columns: []string{"Name", "Description"},
	list: func(r *frame.Request) ([]row, error) {
		all, _, err := r.Client.Partitions().List(r.Context(), r.Follow())
		return rowsOf(all, func(p *api.Partition) row { return row{p.Name, []string{p.Name, p.Description}} }), err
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
		return &object{Name: p.Name, Index: p.ModifyIndex, Properties: []property{{"Deleted", formatTime(p.DeletedAt)}}, Fields: []field{description}}, nil
	},
	write: writePartition,
	remove: func(r *frame.Request, id string) error {
		_, err := r.Client.Partitions().Delete(r.Context(), id, nil)
		return err
	},
}

func writeNamespace(r *frame.Request, id string) (string, error) {
	all := r.Client.Namespaces()
	made, err := storage[api.Namespace]{
		"namespace", all.Read, func(n *api.Namespace) uint64 { return n.ModifyIndex }, all.Create, all.Update,
	}.save(r, id, func(n *api.Namespace) error {
		if id == "" {
			n.Name = value(r, "name")
		}
		n.Description, n.ACLs = value(r, "description"), &api.NamespaceACLConfig{}
		for _, name := range lines(r, "policies") {
			n.ACLs.PolicyDefaults = append(n.ACLs.PolicyDefaults, api.ACLLink{Name: name})
		}
		for _, name := range lines(r, "roles") {
			n.ACLs.RoleDefaults = append(n.ACLs.RoleDefaults, api.ACLLink{Name: name})
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return made.Name, nil
}

func writePartition(r *frame.Request, id string) (string, error) {
	ctx, all := r.Context(), r.Client.Partitions()
	made, err := storage[api.Partition]{
		"partition",
		func(name string, q *api.QueryOptions) (*api.Partition, *api.QueryMeta, error) {
			return all.Read(ctx, name, q)
		},
		func(p *api.Partition) uint64 { return p.ModifyIndex },
		func(p *api.Partition, w *api.WriteOptions) (*api.Partition, *api.WriteMeta, error) {
			return all.Create(ctx, p, w)
		},
		func(p *api.Partition, w *api.WriteOptions) (*api.Partition, *api.WriteMeta, error) {
			return all.Update(w.Context(), p, w) // it has the index
		},
	}.save(r, id, func(p *api.Partition) error {
		if id == "" {
			p.Name = value(r, "name")
		}
		p.Description = value(r, "description")
		return nil
	})
	if err != nil {
		return "", err
	}
	return made.Name, nil
}
