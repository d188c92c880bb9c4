package tenancy

import (
	"encoding/json"
	"time"

	"github.com/lictor/lictor/internal/lib/strict"
)

// Descriptions of the built-in partition and namespaces.
const (
	DefaultPartitionDescription = "Builtin Default Partition"
	DefaultNamespaceDescription = "Builtin Default Namespace"
)

// Partition is an admin partition.
type Partition struct {
	Name          string
	Description   string `json:",omitempty"`
	DisableGossip bool   `json:",omitempty" codec:",omitempty"` // kept for clients, without effect
	// DeletedAt is the time of the mark for deletion. For clients a marked partition does not exist, and the content is
	// being deleted.
	DeletedAt   *time.Time `json:",omitempty" codec:",omitempty"`
	CreateIndex uint64     `json:",omitempty"`
	ModifyIndex uint64     `json:",omitempty"`
}

// Namespace is a namespace of a partition.
type Namespace struct {
	Name        string
	Description string            `json:",omitempty"`
	ACLs        *NamespaceACLs    `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"`
	DeletedAt   *time.Time        `json:",omitempty" codec:",omitempty"` // as in Partition
	Partition   string            `json:",omitempty"`
	CreateIndex uint64            `json:",omitempty"`
	ModifyIndex uint64            `json:",omitempty"`
}

// Scope returns the scope of resources in n.
func (n *Namespace) Scope() Scope { return Scope{Namespace: n.Name, Partition: n.Partition} }

// NamespaceACLs are policies and roles that apply to all tokens of a namespace, with lower precedence than the token's
// own. The linked objects are in the default namespace of the partition. Stored links contain only IDs.
type NamespaceACLs struct {
	PolicyDefaults []Link
	RoleDefaults   []Link
}

// Link refers to a policy or a role.
type Link struct {
	ID   string
	Name string
}

// MarshalJSON encodes empty lists as [].
func (a NamespaceACLs) MarshalJSON() ([]byte, error) {
	type plain NamespaceACLs
	out := plain{PolicyDefaults: []Link{}, RoleDefaults: []Link{}}
	out.PolicyDefaults = append(out.PolicyDefaults, a.PolicyDefaults...)
	out.RoleDefaults = append(out.RoleDefaults, a.RoleDefaults...)
	return json.Marshal(out)
}

// UnmarshalJSON also accepts the keys policy_defaults and role_defaults. All other keys are errors.
func (a *NamespaceACLs) UnmarshalJSON(data []byte) error {
	var in struct {
		PolicyDefaults, RoleDefaults []sentLink
		PolicyAlias                  []sentLink `json:"policy_defaults"`
		RoleAlias                    []sentLink `json:"role_defaults"`
	}
	if err := strict.Decode(data, &in); err != nil {
		return err
	}
	*a = NamespaceACLs{
		PolicyDefaults: linksOf(append(in.PolicyDefaults, in.PolicyAlias...)),
		RoleDefaults:   linksOf(append(in.RoleDefaults, in.RoleAlias...)),
	}
	return nil
}

// sentLink is a link in a request. The client for .NET sends its links with "Type": null, which is ignored.
type sentLink struct {
	Link
	Type any
}

func linksOf(sent []sentLink) []Link {
	var links []Link
	for _, l := range sent {
		links = append(links, l.Link)
	}
	return links
}
