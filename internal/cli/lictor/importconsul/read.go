package importconsul

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/model/acl"
	catalogmodel "github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	builtinPrefix       = "00000000-0000-0000-0000-0000000000"
	namespaceManagement = "namespace-management" // has another ID in each cluster
)

// reader reads all objects of a cluster.
type reader struct {
	*cluster
	acls bool

	// details caches the objects that lists return in part, by path and ModifyIndex. Each read replaces it.
	details, oldDetails map[string]fields

	mu       sync.Mutex // guards details and the following, and serializes visit
	visit    func(*object)
	lists    map[location]uint64 // that were read completely, with their indexes
	listed   map[location]bool   // the config entries and auth methods in them, and the intentions with an ID
	problems []error             // responses that were not the list

	withoutEntries bool // it has intentions, but no service-intentions
}

// read passes each object to visit, possibly more than once. It continues after a response that is not the list, so that
// revocations in the other lists arrive: the objects are complete only if there are no problems.
func (r *reader) read(ctx context.Context, visit func(*object)) error {
	r.visit, r.oldDetails, r.details = visit, r.details, map[string]fields{}
	r.lists, r.listed, r.problems, r.withoutEntries = map[location]uint64{}, map[location]bool{}, nil, false
	defer func() { r.oldDetails, r.visit = nil, nil }()
	list := location{"partitions", tenancy.Default}
	partitions, err := r.readTenancy(ctx, list)
	if err != nil {
		return err
	}
	err = forEach(ctx, partitions, func(ctx context.Context, p fields) error {
		root := tenancy.Scope{Partition: p.text("Name"), Namespace: tenancy.DefaultName}
		if root != tenancy.Default {
			r.add(newObject(kindPartition, list, root.Partition, "partition/"), p)
		}
		return r.partition(ctx, root)
	})
	if err != nil {
		return err
	}
	list = location{"query", tenancy.Default}
	return r.tolerate(r.scan(ctx, list, "ID", func(q fields) {
		o := newObject(kindQuery, list, q.text("ID"), "query/")
		o.name = q.text("Name")
		r.add(o, q)
	}))
}

// readComplete is read for the new cluster, where a plan needs every list.
func (r *reader) readComplete(ctx context.Context, visit func(*object)) error {
	if err := r.read(ctx, visit); err != nil {
		return err
	}
	return cmp.Or(r.problems...)
}

// newObject returns an element of a list. route is followed by the ID in a read of the object, or is "".
func newObject(k kind, list location, id, route string) *object {
	o := &object{ref: ref{k, list.scope, id}, origin: origin{list: list}}
	if route != "" {
		o.at = location{route + url.PathEscape(id), list.scope}
	}
	return o
}

// tolerate notes a response that is not the list, and returns other errors.
func (r *reader) tolerate(err error) error {
	if !rejected(err) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problems = append(r.problems, err)
	return nil
}

func (r *reader) noteList(list location, index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lists[list] = index
}

func (r *reader) scan(ctx context.Context, list location, id string, visit func(fields)) error {
	index, err := r.cluster.scan(ctx, list, id, visit)
	if err == nil {
		r.noteList(list, index)
	}
	return err
}

func (r *reader) readTenancy(ctx context.Context, list location) ([]fields, error) {
	all, index, err := r.tenancies(ctx, list)
	if index != nil && err == nil {
		err = checkQuery(ctx, r.do)
	}
	if err != nil {
		return []fields{{"Name": tenancy.DefaultName}}, r.tolerate(err)
	}
	if index != nil {
		r.noteList(list, *index)
	}
	return slices.DeleteFunc(all, func(f fields) bool { return f.text("Name") == recordName && f.object("Meta")[recordName] != nil }), nil
}

func (r *reader) add(o *object, content fields) {
	content = prune(content.without("Namespace", "Partition"))
	if o.kind == kindToken || o.kind == kindRole {
		portableLinks(content, "Policies", "Roles")
	}
	o.setContent(content)
	if o.kind != kindAuthMethod {
		r.emit(o)
		return
	}
	parts, rest := methodParts(content)
	whole := o.digest
	o.label, o.earlier, o.digest = "auth method "+o.id, []digest{whole}, o.digestOf(rest)
	for _, p := range parts {
		r.emit(p.object(o, whole))
	}
	r.emit(o)
}

func (r *reader) emit(o *object) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.entry != nil || o.kind == kindAuthMethod {
		r.listed[o.at] = true
	}
	if o.intention != nil {
		r.listed[intentionAt(o.intention.id)] = true
	}
	r.visit(o)
}

// portableLinks reduces links to the part that is equal in both clusters.
func portableLinks(f fields, names ...string) {
	for _, name := range names {
		for _, link := range f.objects(name) {
			if link.text("Name") == namespaceManagement {
				delete(link, "ID")
			} else {
				delete(link, "Name")
			}
		}
	}
}

func (r *reader) partition(ctx context.Context, root tenancy.Scope) error {
	list := location{"namespaces", root}
	namespaces, err := r.readTenancy(ctx, list)
	if err != nil {
		return err
	}
	nodes, err := r.nodes(ctx, root)
	if err := r.tolerate(err); err != nil {
		return err
	}
	err = forEach(ctx, namespaces, func(ctx context.Context, n fields) error {
		scope := tenancy.Scope{Partition: root.Partition, Namespace: n.text("Name")}
		if scope != root {
			r.add(newObject(kindNamespace, list, scope.Namespace, "namespace/"), n.without("ACLs"))
		}
		if defaults := prune(n).object("ACLs"); len(defaults) > 0 {
			portableLinks(defaults, "PolicyDefaults", "RoleDefaults")
			r.add(newObject(kindNamespaceDefaults, list, scope.Namespace, ""), defaults)
		}
		for _, read := range []func(context.Context, tenancy.Scope) error{r.aclObjects, r.entries, r.keys} {
			if err := read(ctx, scope); err != nil {
				return err
			}
		}
		return forEach(ctx, nodes, func(ctx context.Context, node string) error { return r.tolerate(r.node(ctx, scope, node)) })
	})
	if err != nil {
		return err
	}
	return r.wildcardIntentions(ctx, root)
}

// aclList is a list of ACL objects. route is followed by the value of the field id in a read of one object.
type aclList struct {
	kind            kind
	path, route, id string
	partial         bool // the list omits fields
}

func (r *reader) aclObjects(ctx context.Context, scope tenancy.Scope) error {
	if !r.acls {
		return nil
	}
	for _, l := range []aclList{
		{kindPolicy, "acl/policies", "acl/policy/", "ID", true}, {kindRole, "acl/roles", "acl/role/", "ID", false},
		{kindAuthMethod, "acl/auth-methods", "acl/auth-method/", "Name", true},
		{kindBindingRule, "acl/binding-rules", "acl/binding-rule/", "ID", false}, {kindToken, "acl/tokens", "acl/token/", "AccessorID", true},
	} {
		if err := r.tolerate(r.aclList(ctx, l, location{l.path, scope})); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) aclList(ctx context.Context, l aclList, list location) error {
	all := map[string]fields{}
	index, err := r.cluster.scan(ctx, list, l.id, func(f fields) { all[f.text(l.id)] = f })
	if err != nil {
		return err
	}
	var mu sync.Mutex
	unread := map[string]error{} // by ID
	err = forEach(ctx, slices.Collect(maps.Values(all)), func(ctx context.Context, f fields) error {
		o := newObject(l.kind, list, f.text(l.id), l.route)
		if l.kind == kindPolicy && setuprecord.IsPolicy(f.text("Name")) { // each cluster's controllers have their own
			return nil
		}
		if l.kind == kindPolicy && strings.HasPrefix(o.id, builtinPrefix) ||
			l.kind == kindToken && f.text("AuthMethod") != "" { // a copy of a login's token would survive the logout
			return nil
		}
		if l.kind == kindToken && o.id == "" { // Consul gives a legacy token its accessor ID later
			f["Legacy"] = true
		} else if l.partial && f.text("SecretID") == "" {
			if err := r.complete(ctx, o.at, l.id, f); rejected(err) {
				mu.Lock()
				defer mu.Unlock()
				unread[o.id] = err
				return nil
			} else if err != nil {
				return err
			}
		}
		r.addACLObject(o, f)
		return nil
	})
	var stillListed error
	if err == nil && len(unread) > 0 { // only another list tells a deleted object from a wrong response
		_, err = r.cluster.scan(ctx, list, l.id, func(f fields) { stillListed = cmp.Or(stillListed, unread[f.text(l.id)]) })
	}
	if err = cmp.Or(err, stillListed); err == nil {
		r.noteList(list, index)
	}
	return err
}

func (r *reader) addACLObject(o *object, f fields) {
	switch o.kind {
	case kindPolicy, kindRole:
		if o.name = f.text("Name"); o.kind == kindPolicy && o.name == namespaceManagement {
			o.id, o.name, f = namespaceManagement, "", f.without("ID")
		}
	case kindAuthMethod:
		o.created = uint64(f.integer("CreateIndex"))
	case kindBindingRule:
		o.parent = &ref{kindAuthMethod, o.scope, f.text("AuthMethod")}
	case kindToken:
		if expiry, err := time.Parse(time.RFC3339Nano, f.text("ExpirationTime")); err == nil {
			f["ExpirationTime"] = expiry.UTC().Format(time.RFC3339Nano)
		}
		if o.id == acl.AnonymousAccessor {
			f = f.without("Description", "SecretID")
		}
	}
	r.add(o, f)
}

// complete adds the fields that a list omits. id is the field that identifies the object.
func (r *reader) complete(ctx context.Context, at location, id string, listed fields) error {
	key := string(encode([]any{at.path, at.scope.Partition, at.scope.Namespace, listed["ModifyIndex"]}))
	details, cached := r.oldDetails[key]
	if !cached {
		if err := r.get(ctx, at.path, at.scope, &details); err != nil {
			return err
		}
		if details.text(id) != listed.text(id) || details.modifyIndex() < listed.modifyIndex() {
			return fmt.Errorf("request to the %s cluster: GET /v1/%s: %w", r.name, at.path, notList("is not the listed object"))
		}
		for name := range listed {
			delete(details, name) // the list is more current: a deleted policy leaves a token's index as it is
		}
		details = details.without("Policies", "Roles")
	}
	r.mu.Lock()
	r.details[key] = details
	r.mu.Unlock()
	maps.Copy(listed, details)
	return nil
}

func (f fields) modifyIndex() int64 { return f.integer("ModifyIndex") }

func (f fields) integer(name string) int64 {
	number, _ := f[name].(json.Number)
	value, _ := number.Int64()
	return value
}

// entries reads config entries and intentions.
func (r *reader) entries(ctx context.Context, scope tenancy.Scope) error {
	for _, entryKind := range entryKinds {
		list := location{"config/" + entryKind, scope}
		err := r.entryList(ctx, list)
		if lacksFeature(err) && entryKind == intentionsKind {
			err = r.intentionsByID(ctx, list, scope)
		}
		if lacksFeature(err) {
			continue
		}
		if err := r.tolerate(err); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) entryList(ctx context.Context, list location) error {
	var other error
	index, err := r.cluster.scan(ctx, list, "Kind", func(e fields) {
		switch namespace := e.text("Namespace"); {
		case "config/"+e.text("Kind") != list.path:
			other = fmt.Errorf("request to the %s cluster: GET /v1/%s: %w", r.name, list.path, notList("is another list"))
		case scopeOf(cmp.Or(e.text("Partition"), list.scope.Partition), namespace) == list.scope:
			r.addEntry(list, e) // some kinds belong to the partition, and are listed in each of its namespaces
		}
	})
	if err = cmp.Or(err, other); err == nil {
		r.noteList(list, index)
	}
	return err
}

// addEntry adds a config entry as its parts, its intentions and the rest.
func (r *reader) addEntry(list location, raw fields) {
	entryKind := raw.text("Kind")
	raw = raw.without("Namespace", "Partition", "Status")
	spelled := ref{kindEntry, list.scope, entryKind + "/" + raw.text("Name")}
	if entryKind == "mesh" { // it has no name in Consul
		raw["Name"] = configentry.MeshName
	}
	parts, rest := entryParts(raw)
	name := raw.text("Name")
	o := &object{
		ref:    ref{kindEntry, list.scope, entryKind + "/" + tenancy.Fold(name)},
		origin: origin{list, location{entryPath(entryKind, name), list.scope}},
		label:  "config entry " + entryKind + "/" + name, entry: prune(raw),
	}
	o.earlier = []digest{spelled.digestOf(o.entry), spelled.digestOf(prune(rest))}
	for _, p := range parts {
		r.emit(p.object(o, o.earlier[0]))
	}
	if entryKind == intentionsKind {
		for _, source := range raw.objects("Sources") {
			r.emit(newIntention(o, source))
		}
		if rest = rest.without("Sources"); canonical(prune(rest.without("Kind", "Name")), false) == nil {
			return
		}
	}
	o.content = prune(rest)
	o.digest = o.digestOf(normalized(o).without("Name", "Namespace", "Partition"))
	r.emit(o)
}

// normalized returns a config entry as the new cluster would return it, with its defaults and its spelling.
func normalized(o *object) fields {
	entry, err := configentry.DecodeJSON(encode(o.content))
	if err != nil {
		return o.content
	}
	if entry.Scope = o.scope; entry.Normalize() != nil {
		return o.content
	}
	var content fields
	if decoder(bytes.NewReader(encode(entry))).Decode(&content) != nil {
		return o.content
	}
	return prune(content.without("Status"))
}

// wildcardIntentions reads the intentions to all namespaces, which are in none of them.
func (r *reader) wildcardIntentions(ctx context.Context, root tenancy.Scope) error {
	list := location{"config/" + intentionsKind, tenancy.Scope{Partition: root.Partition, Namespace: tenancy.Wildcard}}
	r.mu.Lock()
	_, hasNamespaces := r.lists[location{"namespaces", root}]
	withoutEntries := r.withoutEntries
	r.mu.Unlock()

	switch {
	case withoutEntries && hasNamespaces:
		return r.tolerate(r.intentionsByID(ctx, list, list.scope))
	case withoutEntries: // the community edition accepts them too
		return r.tolerate(r.intentionsByID(ctx, list, root))
	case hasNamespaces:
		return r.tolerate(r.entryList(ctx, list))
	}
	return nil
}

func scopeOf(partition, namespace string) tenancy.Scope {
	return tenancy.Scope{Partition: cmp.Or(partition, tenancy.DefaultName), Namespace: cmp.Or(namespace, tenancy.DefaultName)}
}

func (r *reader) keys(ctx context.Context, scope tenancy.Scope) error {
	list := location{"kv/?recurse", scope}
	return r.tolerate(r.scan(ctx, list, "Key", func(k fields) {
		o := newObject(kindKey, list, k.text("Key"), "kv/")
		o.index, _ = k["ModifyIndex"].(json.Number)
		if k.text("Session") != "" {
			o.name = heldLock
		}
		r.add(o, k.without("LockIndex", "Session"))
	}))
}

// nodes reads the nodes that no agent or controller maintains, and returns their names.
func (r *reader) nodes(ctx context.Context, root tenancy.Scope) (names []string, err error) {
	list, all, agents := location{"catalog/nodes", root}, map[string]fields{}, map[string]bool{}
	index, err := r.cluster.scan(ctx, list, "Node", func(node fields) { all[node.text("Node")] = node })
	if err != nil {
		return nil, err
	}
	_, err = r.cluster.scan(ctx, location{"health/state/any", root}, "CheckID", func(check fields) {
		if check.text("CheckID") == "serfHealth" {
			agents[check.text("Node")] = true
		}
	})
	if err != nil {
		return nil, err
	}
	r.noteList(list, index)
	for name, node := range all {
		o := newObject(kindNode, list, name, "catalog/node/")
		r.mu.Lock()
		r.listed[o.at] = true
		r.mu.Unlock()
		if isExternal(node, agents[name]) {
			r.add(o, node.without("Datacenter"))
			names = append(names, name)
		}
	}
	return names, nil
}

func isExternal(node fields, hasSerfHealth bool) bool {
	_, ofAgent := node.object("Meta")["consul-network-segment"] // an agent may register before the leader adds serfHealth
	return !ofAgent && !hasSerfHealth && !strings.HasPrefix(node.text("Node"), "arn:") && node.object("Meta").text("synthetic-node") != "true"
}

// node reads the services and checks of an external node.
func (r *reader) node(ctx context.Context, scope tenancy.Scope, name string) error {
	node, list := &ref{kindNode, scope.PartitionRoot(), name}, location{"catalog/node/" + url.PathEscape(name), scope}
	var registered fields
	index, err := r.readIndexed(ctx, list, func(body io.Reader) error {
		err := decoder(body).Decode(&registered)
		if errors.Is(err, io.ErrUnexpectedEOF) || err == nil && registered["Node"] != nil {
			return err
		}
		return notList("is not the listed node") // also if it was deregistered since
	})
	if err != nil {
		return err
	}
	r.noteList(list, index)
	for id := range registered.object("Services") {
		o := newObject(kindService, list, name+"\x00"+id, "")
		o.parent = node
		service := registered.object("Services").object(id)
		maps.DeleteFunc(service.object("TaggedAddresses"), func(tag string, _ any) bool { // each cluster assigns its own
			return tag == catalogmodel.VirtualTag || strings.HasPrefix(tag, catalogmodel.VirtualTag+":")
		})
		r.add(o, service.without("Datacenter"))
	}
	checks := location{"health/node/" + url.PathEscape(name), scope}
	return r.scan(ctx, checks, "CheckID", func(check fields) {
		o := newObject(kindCheck, checks, name+"\x00"+check.text("CheckID"), "")
		if o.parent = node; check.text("ServiceID") != "" {
			o.parent = &ref{kindService, scope, name + "\x00" + check.text("ServiceID")}
		} else if scope != node.scope {
			return
		}
		r.add(o, check.without("ServiceName", "ServiceTags", "Interval", "Timeout", "ExposedPort"))
	})
}
