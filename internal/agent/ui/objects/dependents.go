package objects

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The functions in this file list what is deleted with an object, and what uses it.

// Bounds on the reads for one deletion.
const (
	maxCounted    = 500 // tokens or keys
	maxNamespaces = 20  // whose services, keys and config entries are listed
)

// confirmEffects returns an error until the user has confirmed the effects of a form.
func confirmEffects(r *frame.Request, effects traffic.Effects) error {
	return (&traffic.Preview{Effects: effects}).Confirm(r)
}

// readObjects lists the objects of a route. Those for which name returns "" do not count.
func readObjects[T any](r *frame.Request, what, path string, query url.Values, name func(T) string) traffic.Objects {
	var all []T
	meta, err := r.Client.Raw().Query(path, &all, frame.WithQuery(r.Once(), query))
	found := traffic.Objects{What: what}
	aclsDisabled := frame.StatusOf(err) == http.StatusUnauthorized
	if err != nil && !frame.IsNotFound(err) && !aclsDisabled {
		found.Unknown = frame.Missing(err)
	}
	if err != nil {
		return found
	}
	found.Hidden, found.More = meta.ResultsFilteredByACLs, query.Has("limit") && len(all) == maxCounted
	found.Names = slices.DeleteFunc(namesOf(all, name), func(name string) bool { return name == "" })
	return found
}

// limited returns a query for the first part of a list that can be very long.
func limited(query url.Values) url.Values {
	query = maps.Clone(query)
	query.Set("limit", strconv.Itoa(maxCounted))
	return query
}

func readTokenNames(r *frame.Request, query url.Values) traffic.Objects {
	query = limited(query)
	query.Set("redact", "")
	return readObjects(r, "Tokens", "/v1/acl/tokens", query, listedTokenName)
}

// loginsOf lists the tokens of an auth method in the page's namespace, which can be in every namespace.
func loginsOf(r *frame.Request, method string) traffic.Objects {
	return readTokenNames(r, url.Values{"authmethod": {method}, "authmethod-ns": {r.Namespace()}, "ns": {tenancy.Wildcard}})
}

// usersOf lists what is linked to a policy or role of the page's namespace.
func usersOf(r *frame.Request, kind api.BindingRuleBindType, id, name string) []traffic.Objects {
	linked := url.Values{string(kind): {id}}
	all := []traffic.Objects{readTokenNames(r, linked), rulesThatBind(r, kind, name)}
	if kind == api.BindingRuleBindTypePolicy {
		all = append(all, readObjects(r, "Roles", "/v1/acl/roles", linked, func(role *api.ACLRole) string { return role.Name }))
	}
	if r.Namespace() != tenancy.DefaultName {
		return all
	}
	return append(all, readObjects(r, "Namespaces, as a default for their tokens", "/v1/namespaces", nil, func(n *api.Namespace) string {
		isLink := func(l api.ACLLink) bool { return strings.EqualFold(l.ID, id) }
		if n.ACLs != nil && slices.ContainsFunc(slices.Concat(n.ACLs.PolicyDefaults, n.ACLs.RoleDefaults), isLink) {
			return n.Name
		}
		return ""
	}))
}

// rulesThatBind lists the binding rules for a policy or role of the page's namespace. Those of the default namespace count too, since
// its auth methods can create tokens in the others.
func rulesThatBind(r *frame.Request, kind api.BindingRuleBindType, name string) traffic.Objects {
	return readObjects(r, "Binding rules", "/v1/acl/binding-rules", url.Values{"ns": {tenancy.Wildcard}}, func(b *api.ACLBindingRule) string {
		namespace := cmp.Or(b.Namespace, tenancy.DefaultName)
		reaches := namespace == r.Namespace() || namespace == tenancy.DefaultName
		if !reaches || b.BindType != kind || !tenancy.SameName(b.BindName, name) {
			return ""
		}
		return ruleName(b) + " of the auth method " + b.AuthMethod
	})
}

// scopedName is an object in a list.
type scopedName struct {
	Name, Namespace          string
	CreateIndex, ModifyIndex uint64
}

// nameIn returns the name of an object as it is shown for a scope, whose namespace may be the wildcard.
func nameIn(scope tenancy.Scope, namespace, name string) string {
	if scope.Namespace != tenancy.Wildcard || namespace == "" || namespace == tenancy.DefaultName {
		return name
	}
	return namespace + "/" + name
}

func queryFor(scope tenancy.Scope) url.Values {
	return url.Values{"partition": {scope.Partition}, "ns": {scope.Namespace}}
}

// contentOf lists the objects in a namespace, or with the wildcard in a partition.
func contentOf(r *frame.Request, scope tenancy.Scope) (all []traffic.Objects) {
	name := func(n scopedName) string { return nameIn(scope, n.Namespace, n.Name) }
	namespaces := []string{scope.Namespace}
	if scope.Namespace == tenancy.Wildcard {
		query := queryFor(tenancy.Scope{Partition: scope.Partition})
		others := readObjects(r, "Namespaces", "/v1/namespaces", query, name)
		others.Names = slices.DeleteFunc(others.Names, func(name string) bool { return name == tenancy.DefaultName })
		namespaces = append([]string{tenancy.DefaultName}, others.Names...)
		all = append(all, others, readObjects(r, "Peers", "/v1/peerings", query, name),
			readObjects(r, "Nodes", "/v1/catalog/nodes", query, func(n *api.Node) string { return n.Node }))
	}

	// These routes list one namespace at a time.
	services := traffic.Objects{What: "Services", More: len(namespaces) > maxNamespaces}
	keys := traffic.Objects{What: "Keys", More: services.More}
	entries := traffic.Objects{What: "Config entries", More: services.More}
	for _, namespace := range namespaces[:min(len(namespaces), maxNamespaces)] {
		one := tenancy.Scope{Partition: scope.Partition, Namespace: namespace}
		qualify := func(name string) string { return nameIn(scope, namespace, name) }
		services.Add(servicesIn(r, one, qualify))
		entries.Add(entriesIn(r, one, qualify))
		query := limited(queryFor(one))
		query.Set("keys", "")
		keys.Add(readObjects(r, "", "/v1/kv/", query, qualify))
	}

	query := queryFor(scope)
	return append(all, services, keys, entries,
		readObjects(r, "Intentions", "/v1/connect/intentions", query, func(i *api.Intention) string {
			if !contains(scope, destinationOf(i).Scope) {
				return "" // it is stored with its destination
			}
			return intentionName(r, i)
		}),
		readTokenNames(r, query),
		readObjects(r, "Policies", "/v1/acl/policies", query, func(p scopedName) string {
			if p.Name == "namespace-management" && p.ModifyIndex == p.CreateIndex { // every new namespace gets it
				return ""
			}
			return name(p)
		}),
		readObjects(r, "Roles", "/v1/acl/roles", query, name),
		readObjects(r, "Auth methods, with their binding rules", "/v1/acl/auth-methods", query, name))
}

// contains reports whether inner is in a scope, whose namespace may be the wildcard.
func contains(scope, inner tenancy.Scope) bool {
	return scope == inner || scope.Partition == inner.Partition && scope.Namespace == tenancy.Wildcard
}

// servicesIn lists the registered services of a namespace, without their sidecars.
func servicesIn(r *frame.Request, scope tenancy.Scope, qualify func(string) string) traffic.Objects {
	services, meta, err := r.Client.Catalog().Services(frame.WithQuery(r.Once(), queryFor(scope)))
	found := traffic.Objects{Unknown: frame.Missing(err), Hidden: err == nil && meta.ResultsFilteredByACLs}
	for _, service := range slices.Sorted(maps.Keys(services)) {
		if !strings.HasSuffix(service, "-sidecar-proxy") {
			found.Names = append(found.Names, qualify(service))
		}
	}
	return found
}

// entriesIn lists the config entries of a namespace, without those for intentions.
func entriesIn(r *frame.Request, scope tenancy.Scope, qualify func(string) string) (entries traffic.Objects) {
	for _, kind := range configentry.Kinds() {
		if kind != configentry.KindServiceIntentions && kind.ScopeFor(scope) == scope {
			entries.Add(readObjects(r, "", "/v1/config/"+string(kind), queryFor(scope), func(e scopedName) string {
				return string(kind) + " " + qualify(e.Name)
			}))
		}
	}
	return entries
}
