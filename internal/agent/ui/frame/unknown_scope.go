package frame

import (
	"net/http"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// refuseUnknownScope shows a notice in place of a page whose partition or namespace does not exist: it would have no problems.
func (u *UI) refuseUnknownScope(w http.ResponseWriter, r *Request) (refused bool) {
	if r.page.AnyScope || r.Method == http.MethodPost || r.Header.Get("Lictor-Since") != "" {
		return false
	}
	unknown := r.unknownPartition()
	if unknown == nil {
		unknown = r.unknownNamespace()
	}
	if unknown == nil {
		return false
	}
	r.Title = http.StatusText(http.StatusNotFound)
	u.render(w, r, http.StatusNotFound, "unknown-scope.html", &View{Request: r, Data: unknown})
	return true
}

// unknownPartition returns nil if the partition exists, or if the token may not know that.
func (r *Request) unknownPartition() *Unknown {
	if r.Partition() == tenancy.DefaultName {
		return nil
	}
	if found, _, err := r.Client.Partitions().Read(r.Context(), Segment(r.Partition()), nil); found != nil || err != nil {
		return nil
	}
	all, _, _ := r.Client.Partitions().List(r.Context(), nil) // the notice needs no near names
	var names []string
	for _, p := range all {
		names = append(names, p.Name)
	}
	return UnknownAmong("partition", r.Partition(), names, func(name string) string { return r.Relink("partition", name) })
}

// unknownNamespace is unknownPartition for the namespace.
func (r *Request) unknownNamespace() *Unknown {
	if r.Namespace() == tenancy.DefaultName || r.Namespace() == tenancy.Wildcard {
		return nil
	}
	if found, _, err := r.Client.Namespaces().Read(Segment(r.Namespace()), nil); found != nil || err != nil {
		return nil
	}
	all, _, _ := r.Client.Namespaces().List(nil)
	var names []string
	for _, n := range all {
		names = append(names, n.Name)
	}
	return UnknownAmong("namespace", r.Namespace(), names, func(name string) string { return r.Relink("ns", name) })
}
