package attentionapi

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// need is a permission for an object.
type need struct {
	Scope      tenancy.Scope
	Permission acl.Permission
	Entry      configentry.Kind `json:",omitempty"` // if set, the permission to read that config entry replaces Permission
	Name       string           `json:",omitempty"`
}

func (l *request) allowed(needs ...need) bool {
	return !slices.ContainsFunc(needs, func(n need) bool {
		if n.Entry != "" {
			return !l.CanRead(l.caller, &configentry.Entry{Kind: n.Entry, Name: n.Name, Scope: n.Scope})
		}
		return !l.caller.Allowed(n.Scope, n.Permission, n.Name)
	})
}

// needsOf returns the permissions for an item. The leader finds it without a caller, and its object may be gone when one reads it.
func needsOf(kind string, i *Item) []need {
	switch {
	case i.needs != nil:
		return i.needs
	case kind == Calls:
		needs := []need{serviceNeed(i.Scope, i.Name), {Scope: i.Scope, Permission: acl.IntentionRead, Name: i.Name}}
		if i.Source.Name != "" {
			needs = append(needs, serviceNeed(i.Source.Scope, i.Source.Name))
		}
		return needs
	case i.About == "login":
		return []need{{Scope: i.Scope, Permission: acl.ACLRead}}
	case i.About == "token":
		return []need{{Scope: i.Scope, Permission: acl.ACLRead}, {Scope: i.PartitionRoot(), Permission: acl.ACLRead}}
	case i.About == "peering":
		return []need{{Scope: i.PartitionRoot(), Permission: acl.PeeringRead}}
	case i.About == "entry":
		entry, name, _ := strings.Cut(i.Name, "/")
		return []need{{Scope: i.Scope, Entry: configentry.Kind(entry), Name: name}}
	}
	return []need{{Scope: tenancy.Default, Permission: acl.OperatorRead}}
}

func serviceNeed(s tenancy.Scope, name string) need {
	return need{Scope: s, Permission: acl.ServiceRead, Name: name}
}

// instanceNeeds returns the permissions for an instance of a service, or without a service for a node.
func instanceNeeds(s tenancy.Scope, node, service string) []need {
	needs := []need{{Scope: s, Permission: acl.NodeRead, Name: node}}
	if service != "" {
		needs = append(needs, serviceNeed(s, service))
	}
	return needs
}

// resolved returns the latest resolved problems of a kind that the caller may read.
func (l *request) resolved(k *kind) (items []Item) {
	details := k.name != Calls || l.readsCatalog() // those of calls may name any task or service
	for _, r := range l.History.resolved(k.list(l.scope.Partition)) {
		if len(items) == maxItems || len(r.Needs) == 0 || !l.allowed(r.Needs...) {
			continue
		}
		if r.Item.Remedy, r.Item.Command = "", ""; !details {
			r.Item.What = r.Item.Headline
		}
		items = append(items, r.Item)
	}
	return items
}

// readsCatalog reports whether the caller may read all services and nodes.
func (l *request) readsCatalog() bool {
	partitions, err := l.tx.Partitions(nil)
	for _, p := range partitions {
		all := tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard}
		if !l.caller.Authorizer.AllowedAll(all, acl.ServiceRead) || !l.caller.Authorizer.AllowedAll(all, acl.NodeRead) {
			return false
		}
	}
	return err == nil
}
