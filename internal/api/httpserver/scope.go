package httpserver

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ErrMismatch is returned for requests with two different scopes.
var ErrMismatch = errs.New(errs.Invalid, "Mismatched partition/namespace")

// setScope determines the scope of the operation from, in this order, the query, the headers, the caller's token, and
// the default.
func (r *Request) setScope(a *API, row *Route) error {
	var err error
	if r.inQuery, err = queryScope(r.Query); err != nil {
		return err
	}
	r.Named = tenancy.Scope{
		Namespace: cmp.Or(r.inQuery.Namespace, r.Header.Get("X-Consul-Namespace")),
		Partition: cmp.Or(r.inQuery.Partition, r.Header.Get("X-Consul-Partition")),
	}
	if !row.namespaced() {
		r.inQuery.Namespace, r.Named.Namespace = "", ""
	}
	if row.Target == Local && (row.options&AnyPartition == 0 || !a.Server) {
		return a.setLocalScope(r, row)
	}
	parse := tenancy.Parse
	if row.options&AnyNamespace != 0 {
		parse = tenancy.ParseWildcard
	}
	where := r.inherit(r.Named)
	r.Scope, err = parse(where.Partition, where.Namespace)
	return err
}

// setLocalScope is setScope for routes served by the agent itself, which belongs to a single partition.
func (a *API) setLocalScope(r *Request, row *Route) error {
	own := cmp.Or(a.Partition, tenancy.DefaultName)
	if p := r.Named.Partition; p != "" && row.options&NoPartition == 0 && !strings.EqualFold(p, own) {
		return errs.Errorf(errs.Invalid, "request targets partition %q which does not match agent partition %q", p, own)
	}
	r.Scope = tenancy.Scope{Namespace: tenancy.DefaultName, Partition: own}
	if row.options&LocalNamespace == 0 {
		return nil
	}
	parse := tenancy.Parse
	if row.options&AnyNamespace != 0 {
		parse = tenancy.ParseWildcard
	}
	var err error
	r.Scope, err = parse(own, r.inherit(tenancy.Scope{Namespace: r.Named.Namespace, Partition: own}).Namespace)
	return err
}

// queryScope returns the scope in the query. Both spellings of a parameter can be present if their values are equal.
func queryScope(query url.Values) (tenancy.Scope, error) {
	one := func(keys ...string) (string, bool) {
		value := ""
		for _, key := range keys {
			for _, v := range query[key] {
				if value != "" && v != "" && !strings.EqualFold(v, value) {
					return "", false
				}
				value = cmp.Or(value, v)
			}
		}
		return value, true
	}
	namespace, ok1 := one("ns", "namespace")
	partition, ok2 := one("partition", "ap")
	if !ok1 || !ok2 {
		return tenancy.Scope{}, ErrMismatch
	}
	return tenancy.Scope{Namespace: namespace, Partition: partition}, nil
}

// inherit completes s from the scope of the caller's token. The token's namespace is used only within its own
// partition.
func (r *Request) inherit(s tenancy.Scope) tenancy.Scope {
	t := r.Caller.Token
	if t == nil || s.Partition != "" && !strings.EqualFold(s.Partition, t.Partition) {
		return s
	}
	return tenancy.Scope{Namespace: cmp.Or(s.Namespace, t.Namespace), Partition: t.Partition}
}

// BodyScope completes the scope in a body. It overrides the headers, but must not contradict the query.
func (r *Request) BodyScope(where *tenancy.Scope) error { return r.BodyScopeBy(tenancy.Parse, where) }

// BodyScopeBy is BodyScope with a function to validate the names.
func (r *Request) BodyScopeBy(parse func(partition, namespace string) (tenancy.Scope, error), where *tenancy.Scope) error {
	if NamesDiffer(where.Namespace, r.inQuery.Namespace) || NamesDiffer(where.Partition, r.inQuery.Partition) {
		return ErrMismatch
	}
	open := r.inherit(tenancy.Scope{
		Namespace: cmp.Or(where.Namespace, r.Named.Namespace),
		Partition: cmp.Or(where.Partition, r.Named.Partition),
	})
	var err error
	*where, err = parse(open.Partition, open.Namespace)
	return err
}

// LocalScope completes the scope in a body for an object on this agent.
func (r *Request) LocalScope(where *tenancy.Scope) error {
	where.Partition = cmp.Or(where.Partition, r.Scope.Partition)
	return r.BodyScope(where)
}

// NamesDiffer reports whether both names are set and different.
func NamesDiffer(a, b string) bool { return a != "" && b != "" && !strings.EqualFold(a, b) }
