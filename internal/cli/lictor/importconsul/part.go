package importconsul

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// part is a field of a config entry or an auth method, or an element of such a field, that is imported as an object of its
// own. So both clusters can add parts to one object, and a part that the old cluster drops is dropped in the new one.
type part struct {
	in      string // the object that has the field: "", "Meta" or "Config"
	name    string
	element string // "" for the whole field
	value   any
}

// trusts reports whether p is an IAM role that may log in.
func (p *part) trusts() bool { return strings.EqualFold(p.name, "BoundIAMPrincipalARNs") }

// entryParts returns the parts of a config entry, and the rest.
func entryParts(entry fields) (parts []*part, rest fields) {
	names := configentry.Kind(entry.text("Kind")).OwnFields()
	for _, name := range names {
		if list, isList := entry[name].([]any); entry[name] != nil && entry[name] != "" && (!isList || len(list) > 0) {
			parts = append(parts, &part{name: name, value: entry[name]})
		}
	}
	rest = entry.without(names...)
	if meta := entry.object("Meta"); meta[configentry.OwnerKey] != nil {
		rest["Meta"] = map[string]any(meta.without(configentry.OwnerKey))
		if meta[configentry.OwnerKey] != "" {
			parts = append(parts, &part{in: "Meta", name: configentry.OwnerKey, value: meta[configentry.OwnerKey]})
		}
	}
	return parts, rest
}

// methodParts returns the parts of an auth method, and the rest. Controllers and lictor setup share the methods for IAM roles.
func methodParts(method fields) (parts []*part, rest fields) {
	if method.text("Type") != typeIAM {
		return nil, method
	}
	names := []string{"MaxTokenTTL", "NamespaceRules", "TokenLocality", "TokenNameFormat"}
	for _, name := range names {
		if canonical(fields{name: method[name]}, false) != nil {
			parts = append(parts, &part{name: name, value: method[name]})
		}
	}
	config := method.object("Config")
	for _, name := range slices.Sorted(maps.Keys(config)) {
		list, isList := config[name].([]any)
		for _, element := range list {
			if text, _ := element.(string); text != "" {
				parts = append(parts, &part{in: "Config", name: name, element: text})
			}
		}
		if !isList && canonical(fields{name: config[name]}, false) != nil {
			parts = append(parts, &part{in: "Config", name: name, value: config[name]})
		}
	}
	return parts, method.without(append(names, "Config")...)
}

// object returns the part of holder as an object.
func (p *part) object(holder *object, earlier digest) *object {
	o := &object{ref: holder.ref, name: strings.TrimSpace(p.name + " " + p.element), part: p, origin: holder.origin, entry: holder.entry}
	o.id += "\x00" + strings.ToLower(p.name) + "\x00" + p.element // the API ignores the case of keys
	o.label, o.earlier = holder.label+" ("+o.name+")", []digest{earlier}
	o.setContent(fields{"Value": p.value})
	if o.kind == kindAuthMethod || p.name == configentry.OwnerKey {
		o.parent = &holder.ref
	}
	return o
}

// set adds the part to f, or removes it.
func (p *part) set(f fields, present bool) {
	if p.in != "" {
		inner := fields{}
		maps.Copy(inner, f.object(p.in))
		f[p.in], f = map[string]any(inner), inner
	}
	name := p.name
	for key := range f {
		if strings.EqualFold(key, name) {
			name = key
		}
	}
	list, _ := f[name].([]any)
	switch {
	case p.element != "" && present:
		if !slices.Contains(list, any(p.element)) {
			f[name] = append(slices.Clone(list), p.element)
		}
	case p.element != "":
		list = slices.DeleteFunc(slices.Clone(list), func(element any) bool { return element == p.element })
		if f[name] = list; len(list) == 0 && p.trusts() { // an auth method needs one
			f[name] = []any{aclsetup.PlaceholderRole}
		}
	case present:
		f[name] = p.value
	case p.in == "Config":
		delete(f, name)
	case p.in == "Meta":
		f[name] = ""
	default:
		f[name] = nil // a write keeps a field of ours that it leaves out
	}
}

// mode returns the value of an object that is the Mode of service-intentions, or "".
func (o *object) mode() configentry.Mode {
	if o.kind != kindEntry || o.part == nil || o.part.name != "Mode" {
		return ""
	}
	return configentry.Mode(o.content.text("Value"))
}

// holder returns the ref of the config entry or auth method that o is stored in.
func (o *object) holder() ref {
	holder := o.ref
	if holder.id, _, _ = strings.Cut(o.id, "\x00"); o.kind == kindIntention {
		holder.kind = kindEntry
	}
	return holder
}

// editMethod changes an auth method or its parts, and keeps the other parts.
func (c *cluster) editMethod(ctx context.Context, batch ...*change) error {
	first := batch[0]
	var stored fields
	if err := c.get(ctx, first.at.path, first.scope, &stored); err != nil {
		return err
	}
	method := prune(stored)
	if first.part == nil {
		parts, _ := methodParts(method)
		_, method = methodParts(first.fields())
		for _, p := range parts {
			p.set(method, true)
		}
		return c.put(ctx, first.at.path, first.scope, method)
	}
	for _, change := range batch {
		change.part.set(method, change.sign != remove)
	}
	if reflect.DeepEqual(method, prune(stored)) {
		return nil
	}
	return c.put(ctx, first.at.path, first.scope, method)
}

// editEntry changes one config entry, its parts or its intentions, and keeps the other parts and intentions.
func (c *cluster) editEntry(ctx context.Context, batch ...*change) error {
	first := batch[0]
	for { // another write has succeeded in each round
		stored, err := c.storedEntry(ctx, first.object)
		if err != nil {
			return err
		}
		entry, cas := edited(stored, batch), "?cas=0"
		if stored != nil {
			cas = "?cas=" + string(encode(stored["ModifyIndex"]))
		}
		r := request{method: http.MethodDelete, path: first.at.path + cas, scope: first.scope}
		switch {
		case entry != nil:
			r = request{http.MethodPut, "config" + cas, tenancy.Scope{}, encode(scoped(first.object, entry))}
		case stored == nil:
			return nil
		}
		done := false
		err = c.do(ctx, r, func(resp *http.Response) error {
			first.warnings = resp.Header.Values("Warning")
			return decoder(resp.Body).Decode(&done)
		})
		if err != nil || done {
			return err
		}
	}
}

// storedEntry returns the config entry that o belongs to, nil if there is none.
func (c *cluster) storedEntry(ctx context.Context, o *object) (stored fields, err error) {
	if err = c.get(ctx, o.at.path, o.scope, &stored); notFound(err) {
		return nil, nil
	}
	return stored, err
}

// edited returns a stored config entry after its changes.
func edited(stored fields, batch []*change) fields {
	entry := stored.without("Status", "Hash", "CreateIndex", "ModifyIndex")
	for len(batch) > 0 {
		n := 1
		for n < len(batch) && batch[0].editsSourcesLike(batch[n]) {
			n++
		}
		entry, batch = edit(entry, batch[:n]), batch[n:]
	}
	return entry
}

// editsSourcesLike reports whether both changes write intentions, or both delete them.
func (c *change) editsSourcesLike(other *change) bool {
	return c.kind == kindIntention && other.kind == kindIntention && (c.sign == remove) == (other.sign == remove)
}

// edit returns a config entry after one change, or after several of its sources, which take one pass. nil is no entry.
func edit(entry fields, changes []*change) fields {
	c := changes[0]
	if entry == nil && c.sign == remove {
		return nil
	}
	exists, empty := entry != nil, fields{"Kind": c.entry["Kind"], "Name": c.entry["Name"]}
	if !exists {
		entry = empty
	}
	switch {
	case c.kind == kindIntention:
		editSources(entry, changes)
	case c.part != nil:
		c.part.set(entry, c.sign != remove)
	case !exists:
		entry = c.entry.without() // with its sources, since intentions cannot be stored without any
	default:
		parts, rest := entryParts(entry)
		if entry = empty; c.sign != remove {
			entry = c.fields()
		} else if len(parts) == 0 && rest["Sources"] == nil {
			return nil
		}
		if sources := rest["Sources"]; sources != nil {
			entry["Sources"] = sources
		}
		for _, p := range parts {
			p.set(entry, true)
		}
	}
	if entry.text("Kind") == intentionsKind && len(entry.objects("Sources")) == 0 && entry.text("Mode") == "" && entry["JWT"] == nil {
		return nil
	}
	return entry
}

func entryPath(entryKind, name string) string {
	return "config/" + entryKind + "/" + url.PathEscape(name)
}
