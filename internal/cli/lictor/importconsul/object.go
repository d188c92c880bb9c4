package importconsul

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// fields is a JSON object of the API.
type fields map[string]any

func (f fields) text(name string) string {
	text, _ := f[name].(string)
	return text
}

func (f fields) object(name string) fields {
	object, _ := f[name].(map[string]any)
	return object
}

func (f fields) objects(name string) (all []fields) {
	list, _ := f[name].([]any)
	for _, element := range list {
		if object, ok := element.(map[string]any); ok {
			all = append(all, object)
		}
	}
	return all
}

func (f fields) without(names ...string) fields {
	out := maps.Clone(f)
	for _, name := range names {
		delete(out, name)
	}
	return out
}

func encode(v any) []byte {
	text, _ := json.Marshal(v) // only values that were decoded from JSON
	return text
}

// derived are the fields that a cluster sets itself.
var derived = []string{
	"CreateIndex", "ModifyIndex", "Hash", "CreateTime", "CreatedAt", "UpdatedAt", "Precedence", "TemplateID",
	"LegacyID", "LegacyMeta", "LegacyCreateTime", "LegacyUpdateTime",
}

// verbatim are the fields with keys that users choose. An empty value has a meaning there, as in a subset without a filter.
var verbatim = []string{
	"Meta", "NodeMeta", "ServiceMeta", "Config", "Subsets", "Failover", "Add", "Set", "Header", "TaggedAddresses", "Claims", "BindVars",
}

// prune removes derived fields, and the empty ones, which releases differ in.
func prune(f fields) fields {
	out := fields{}
	for name, value := range f {
		switch v := value.(type) {
		case map[string]any:
			if len(v) == 0 && !slices.Contains([]string{"JWT", "PassiveHealthCheck"}, name) {
				continue
			}
			if !slices.Contains(verbatim, name) {
				value = map[string]any(prune(v))
			}
		case []any:
			if len(v) == 0 {
				continue
			}
			list := slices.Clone(v)
			for i := range list {
				if object, ok := list[i].(map[string]any); ok {
					list[i] = map[string]any(prune(object))
				}
			}
			value = list
		}
		if value != nil && value != "" && !slices.Contains(derived, name) {
			out[name] = value
		}
	}
	return out
}

// canonical returns v without the zero values and default scopes that one release returns and another omits.
func canonical(v any, userKeys bool) any {
	switch v := v.(type) {
	case fields:
		return canonical(map[string]any(v), userKeys)
	case map[string]any:
		out := map[string]any{}
		for name, value := range v {
			value = canonical(value, slices.Contains(verbatim, name) && name != "Failover")
			if userKeys || value != nil && (value != tenancy.DefaultName || !isScopeField(name)) && !isZero(value) {
				out[name] = value
			}
		}
		if len(out) == 0 {
			return nil
		}
		return out
	case []any:
		var out []any
		for _, element := range v {
			out = append(out, canonical(element, false))
		}
		if out == nil {
			return nil
		}
		return out
	}
	return v
}

func isScopeField(name string) bool {
	return strings.HasSuffix(name, "Namespace") || strings.HasSuffix(name, "Partition") || strings.HasSuffix(name, "NS")
}

func isZero(v any) bool { return v == "" || v == false || v == json.Number("0") || v == "0s" }

// ref identifies an object in both clusters.
type ref struct {
	kind  kind
	scope tenancy.Scope
	id    string
}

func (r ref) isNamespaceManagement() bool { return r.kind == kindPolicy && r.id == namespaceManagement }

// digest is a hash of an object's ref and content.
type digest [16]byte

// object is something that an import copies.
type object struct {
	ref
	origin
	name    string // for people; "" if the id is the name
	label   string // for people, in place of the kind, id and name
	digest  digest
	earlier []digest // in the state files of earlier releases, where they differ
	content fields   // nil for keys
	body    []byte   // JSON for a write; nil if the object needs none
	parent  *ref     // the object whose deletion deletes this one too
	adopted bool     // it has the ID of the new cluster's equivalent

	index     json.Number // of a key: its ModifyIndex
	created   uint64      // of an auth method: its CreateIndex
	entry     fields      // the whole config entry that the object is, or is in
	part      *part
	intention *intention
}

func byID(a, b *object) int { return cmp.Compare(a.id, b.id) }

// origin is where an object was read.
type origin struct {
	list location
	at   location // of the object itself, or of the one that it is in; without a path if there is none
}

// key identifies an object in the record.
func (r ref) key() digest { return r.digestOf(nil) }

func (o *object) setContent(content fields) { o.content, o.digest = content, o.digestOf(content) }

func (o *object) hasUniqueName() bool {
	return o.name != "" && (o.kind == kindPolicy || o.kind == kindRole || o.kind == kindQuery)
}

// nameRef is equal for the objects whose names conflict.
func (o *object) nameRef() ref { return ref{o.kind, o.scope, strings.ToLower(o.name)} }

// entryKind returns the kind of the config entry that o is, or is in, or "".
func (o *object) entryKind() string { return o.entry.text("Kind") }

func (r ref) digestOf(content fields) digest {
	sum := sha256.Sum256(encode([]any{kindNames[r.kind], r.scope.Partition, r.scope.Namespace, r.id, canonical(content, false)}))
	return digest(sum[:len(digest{})])
}

func (o *object) String() string {
	if o.kind == kindQuery && o.name == "" {
		return "prepared query without a name" // its ID is a secret
	}
	text := kindNames[o.kind] + " " + strings.ReplaceAll(o.id, "\x00", "/")
	if o.name != "" {
		text += " (" + o.name + ")"
	}
	text = cmp.Or(o.label, text)
	if o.scope != tenancy.Default {
		text += " in " + o.scope.Partition + "/" + o.scope.Namespace
	}
	return text
}

// kind is a type of object. Kinds are written in this order, and deleted in the reverse order.
type kind int

const (
	kindPartition kind = iota
	kindNamespace
	kindPolicy
	kindRole
	kindNamespaceDefaults
	kindAuthMethod
	kindBindingRule
	kindToken
	kindEntry
	kindIntention
	kindQuery
	kindKey
	kindNode
	kindService
	kindCheck
)

var kindNames = []string{
	"partition", "namespace", "policy", "role", "defaults of namespace", "auth method", "binding rule", "token", "config entry",
	"intention", "prepared query", "key", "node", "service", "check",
}

// entryKinds are the kinds of config entries, each after those that it depends on. A call is allowed before it is routed.
var entryKinds = []string{
	"proxy-defaults", "mesh", "service-defaults", "sameness-group", "jwt-provider", intentionsKind, "exported-services",
	"service-resolver", "service-splitter", "service-router", "inline-certificate", "file-system-certificate",
	"terminating-gateway", "ingress-gateway", "api-gateway", "http-route", "tcp-route", "control-plane-request-limit", "rate-limit",
}
