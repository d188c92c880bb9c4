package frame

import (
	"cmp"
	"html/template"
	"net/url"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Get returns a query parameter of the address.
func (r *Request) Get(name string) string { return r.URL.Query().Get(name) }

// PagePath returns the Path of the page.
func (r *Request) PagePath() string { return strings.TrimPrefix(r.URL.Path, r.ui.base) }

// Partition returns the partition of the page.
func (r *Request) Partition() string {
	return cmp.Or(tenancy.Fold(r.Get("partition")), tenancy.DefaultName)
}

// Namespace returns the namespace of the page.
func (r *Request) Namespace() string { return cmp.Or(tenancy.Fold(r.Get("ns")), tenancy.DefaultName) }

// Link returns the address of a page. Every address in the UI is built here. Pairs are names and values of query parameters; empty
// values are omitted. The address keeps the partition and the namespace of this page, unless the pairs name others as "partition"
// and "ns". Another partition has other namespaces, so a link to it does not keep the namespace.
func (r *Request) Link(page string, pairs ...any) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		name, _ := pairs[i].(string)
		value := text(pairs[i+1])
		if value != "" && (name != "ns" || value != tenancy.Wildcard) {
			q.Set(name, value)
		}
	}
	kept := []string{"partition", "ns"}
	if q.Has("partition") && !tenancy.SameName(q.Get("partition"), r.Partition()) {
		kept = nil
	}
	for _, name := range kept {
		if value := r.Get(name); value != "" && !q.Has(name) {
			q.Set(name, value)
		}
	}
	if len(q) == 0 {
		return r.ui.base + page
	}
	return r.ui.base + page + "?" + q.Encode()
}

// Relink returns the address of this page with another value of one parameter.
func (r *Request) Relink(name, value string) string {
	var pairs []any
	for other := range r.URL.Query() {
		if other != unsavedParameter {
			pairs = append(pairs, other, r.Get(other))
		}
	}
	return r.Link(r.PagePath(), append(pairs, name, value)...)
}

// ServiceLink returns the address of a page about a service, in the partition and namespace of that service. It returns "" for a
// wildcard and for the service of a peer, which have no pages.
func (r *Request) ServiceLink(page string, s configentry.Service) string {
	if s.Peer != "" || s.Name == tenancy.Wildcard || s.Name == "" {
		return ""
	}
	return r.Link(page, "name", s.Name, "ns", s.Namespace, "partition", s.Partition)
}

func text(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case int:
		return strconv.Itoa(v)
	}
	return template.HTMLEscaper(v)
}
