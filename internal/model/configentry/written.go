package configentry

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// Written has the names and scopes of an entry as they were written in the request. Reads return the same spelling:
// tools such as Terraform compare the two and would otherwise write the entry again and again. Written has no effect on
// the mesh.
type Written struct {
	tenancy.Scope           // of the entry; "" if it was given in another way, such as a query parameter
	Services      []Service // the sources or the exported services, in order
	Groups        []string  `codec:",omitempty"` // the sameness groups of the sources, "" for others; nil without any
}

// newWritten returns the names and scopes of a newly decoded entry.
func (e *Entry) newWritten(s tenancy.Scope) *Written {
	w := &Written{Scope: s}
	if e.ServiceIntentions != nil {
		for i := range e.ServiceIntentions.Sources {
			w.Services = append(w.Services, e.ServiceIntentions.Sources[i].Service())
			w.Groups = append(w.Groups, e.ServiceIntentions.Sources[i].SamenessGroup)
		}
		if count(w.Groups...) == 0 {
			w.Groups = nil
		}
	}
	if e.ExportedServices != nil {
		for _, x := range e.ExportedServices.Services {
			w.Services = append(w.Services, Service{Name: x.Name, Scope: tenancy.Scope{Namespace: x.Namespace}})
		}
	}
	return w
}

// sourceID returns the id of a written source in its stored form.
func (w *Written) sourceID(i int, destination tenancy.Scope) string {
	s := Source{Name: w.Services[i].Name, Peer: w.Services[i].Peer, Partition: w.Services[i].Partition, Namespace: w.Services[i].Namespace}
	if len(w.Groups) > 0 {
		s.SamenessGroup = w.Groups[i]
	}
	s.normalize(destination)
	return s.id()
}

// WithoutWritten returns e without Written, to compare the content of two entries.
func (e *Entry) WithoutWritten() Entry {
	out := *e
	out.Written = nil
	return out
}

// apiScope returns the API form of e's scope: "default" is omitted unless it was written.
func (e *Entry) apiScope() tenancy.Scope {
	s := tenancy.Scope{Namespace: tenancy.OmitDefault(e.Namespace), Partition: tenancy.OmitDefault(e.Partition)}
	if e.Written != nil {
		s.Namespace, s.Partition = cmp.Or(s.Namespace, e.Written.Namespace), cmp.Or(s.Partition, e.Written.Partition)
	}
	return s
}

func (x *ServiceIntentions) apiView(e *Entry) any {
	return ServiceIntentions{Sources: e.apiSources(), JWT: x.JWT, Mode: x.Mode}
}

func (x *ExportedServices) apiView(e *Entry) any { return ExportedServices{Services: e.apiServices()} }

// apiSources returns the API form of e's sources: by falling precedence, then in the order of the request. For
// sources that were created one by one, the default scope is omitted.
func (e *Entry) apiSources() []Source {
	places := map[string]int{}
	if e.Written != nil {
		for i := range e.Written.Services {
			places[e.Written.sourceID(i, e.Scope)] = i
		}
	}
	type placed struct {
		Source
		at int
	}
	list := make([]placed, len(e.ServiceIntentions.Sources))
	for i, s := range e.ServiceIntentions.Sources {
		at, written := places[s.id()]
		switch {
		case written:
			as := e.Written.Services[at]
			s.Namespace, s.Partition, s.Peer = as.Namespace, as.Partition, as.Peer
		case e.IsDefault():
			s.Namespace, s.Partition = tenancy.OmitDefault(s.Namespace), tenancy.OmitDefault(s.Partition)
		}
		if !written {
			at = len(places)
		}
		list[i] = placed{s, at}
	}
	slices.SortStableFunc(list, func(a, b placed) int {
		return cmp.Or(-cmp.Compare(a.Precedence, b.Precedence), cmp.Compare(a.at, b.at))
	})
	out := make([]Source, len(list))
	for i := range list {
		out[i] = list[i].Source
	}
	return out
}

// apiServices returns the API form of e's exported services.
func (e *Entry) apiServices() []ExportedService {
	out := slices.Clone(e.ExportedServices.Services)
	for i := range out {
		if e.Written != nil && i < len(e.Written.Services) {
			out[i].Namespace = e.Written.Services[i].Namespace
		} else {
			out[i].Namespace = tenancy.OmitDefault(out[i].Namespace)
		}
	}
	return out
}
