package configentry

import (
	"time"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Reference refers to an entry, or to a section of an entry. Missing parts of the scope are those of the referring
// entry.
type Reference struct {
	Kind        string
	Name        string
	SectionName string
	Partition   string `json:",omitempty"`
	Namespace   string `json:",omitempty"`
}

// Of returns the name and scope of the entry that r refers to. s is the scope of the referring entry.
func (r *Reference) Of(s tenancy.Scope) Service {
	return Service{Scope: s}.Referenced(r.Name, r.Namespace, r.Partition)
}

// Status is the current status of an entry. It is computed when the entry is read, and never stored.
type Status struct{ Conditions []Condition }

// HasStatus reports whether entries of kind k have a Status, or affect the Status of other entries.
func (k Kind) HasStatus() bool {
	switch k {
	case KindAPIGateway, KindHTTPRoute, KindTCPRoute, KindInlineCertificate, KindFileSystemCertificate:
		return true
	}
	return false
}

// Parents returns the gateways that a route binds to.
func (e *Entry) Parents() []Reference {
	switch {
	case e.HTTPRoute != nil:
		return e.HTTPRoute.Parents
	case e.TCPRoute != nil:
		return e.TCPRoute.Parents
	}
	return nil
}

// LinkedEntries returns the entries that e refers to: the gateways of a route, or the certificates of a gateway.
func (e *Entry) LinkedEntries() []Reference {
	if e.APIGateway == nil {
		return e.Parents()
	}
	var all []Reference
	for i := range e.APIGateway.Listeners {
		all = append(all, e.APIGateway.Listeners[i].TLS.Certificates...)
	}
	return all
}

// WithStatus returns a copy of e with a status. Entries of kinds without a status are copied unchanged.
func (e *Entry) WithStatus(s Status) *Entry {
	out := *e
	switch {
	case e.APIGateway != nil:
		own := *e.APIGateway
		own.Status, out.APIGateway = s, &own
	case e.HTTPRoute != nil:
		own := *e.HTTPRoute
		own.Status, out.HTTPRoute = s, &own
	case e.TCPRoute != nil:
		own := *e.TCPRoute
		own.Status, out.TCPRoute = s, &own
	}
	return &out
}

// Condition is a part of a status, in the API's JSON form.
type Condition struct {
	Type               string
	Status             string // "True" or "False"
	Reason             string
	Message            string
	Resource           *Reference // nil if the condition applies to the whole entry
	LastTransitionTime *time.Time
}
