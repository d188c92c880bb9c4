package arrival

import (
	"net"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Address is what an application calls: a host name with a port, or an upstream. It stays the same while config entries change.
type Address struct {
	Host string
	Port int

	Upstream    configentry.Service // with its name in lower case
	ServicePort string              // of Upstream; "" is the default port
}

// AddressOf returns the address of an entry of the name table.
func AddressOf(n configentry.Name) Address { return Address{Host: n.Name, Port: n.Port} }

func (a Address) String() string {
	if a.Host == "" {
		return "the upstream " + a.Upstream.String()
	}
	return net.JoinHostPort(a.Host, strconv.Itoa(a.Port))
}

// Cause is why a call does not simply arrive through the mesh.
type Cause int

// The causes, in the order in which a call meets them.
const (
	None         Cause = iota
	NoAddress          // the table lacks the host name, or the task lacks the upstream
	UnusableName       // the task cannot serve the entry, or none of the host name
	UnlistedPort       // the task has the host name, and the table lacks the port
	FallsBack          // no instance has a proxy, so the name leads to its earlier address
	Unserved           // see Route.Problem
	Denied             // by every target
	Hidden             // the reader may not see a target or its intentions
	PartialName        // only the task knows whether it has published the name
)

// Path is where a call goes.
type Path int

// The paths.
const (
	Mesh    Path = iota
	OldPath      // past the mesh, to wherever the address leads without it
	Fails
	Unknown
)

var paths = map[Cause]Path{
	None: Mesh, NoAddress: OldPath, UnusableName: OldPath, FallsBack: OldPath, UnlistedPort: Fails, Unserved: Fails, Denied: Fails,
	Hidden: Unknown, PartialName: Unknown,
}

// publication is whether a task has a host name in its hosts file.
type publication int

const (
	unpublished publication = iota
	partial                 // it serves some ports, and publishes the name if it had it before, or nothing else resolves it
	published
)

// Outcome is what happens to the calls at an address.
type Outcome struct {
	Cause  Cause
	Entry  configentry.Name    // of the name table; zero if it has none for the address
	Called configentry.Service // that the entry or the upstream names
	Route  *Route              // nil unless the calls can reach the task's proxy

	name        publication
	unusable    configentry.Name // the first entry of the host name that the task cannot serve
	mayFallBack bool             // the entry has Fallback, and its service is in audit mode
}

// Path returns where the calls go.
func (o *Outcome) Path() Path { return paths[o.Cause] }

// Resolve follows the calls of a task to an address. It leaves out what depends on the request or on health.
func (w *World) Resolve(from *tasknames.Task, at Address) Outcome {
	o := Outcome{Called: at.Upstream}
	port := at.ServicePort
	if at.Host != "" {
		o = w.lookUp(from, at)
		port = o.Entry.ServicePort
	} else if from.Upstream(at.Upstream) == nil && w.Source(from.Service).hasKnownAddresses() {
		o.Cause = NoAddress
	}
	if o.Cause != None {
		return o
	}
	return w.follow(from, o, port)
}

// lookUp returns the outcome as far as the task's hosts file and listeners decide it. See docs/ecs/names.md.
func (w *World) lookUp(from *tasknames.Task, at Address) (o Outcome) {
	entries := w.table(from.Service.Scope).Entries(at.Host)
	if i := slices.IndexFunc(entries, func(n configentry.Name) bool { return n.Port == at.Port }); i >= 0 {
		o.Entry = entries[i]
		o.Called = o.Entry.Destination(from.Service.Partition)
	}
	servesAny := false
	for _, n := range slices.Backward(entries) {
		use := from.Use(&n)
		isOwnName := use == proxycfg.ToOwnTask && (o.Called == from.Service || o.Entry.Name == "")
		if use == proxycfg.ToMesh {
			servesAny = true
		} else if !isOwnName {
			o.unusable = n
		}
	}

	if len(entries) > 0 && o.unusable.Name == "" {
		o.name = published
	} else if servesAny {
		o.name = partial
	}
	switch {
	case len(entries) == 0:
		o.Cause = NoAddress
	case o.Entry.Name == "" && servesAny:
		o.Cause = UnlistedPort
	case o.Entry.Name == "" || from.Use(&o.Entry) != proxycfg.ToMesh:
		o.Cause = UnusableName
	}
	return o
}

// follow completes the outcome of calls that reach the proxy.
func (w *World) follow(from *tasknames.Task, o Outcome, port string) Outcome {
	r := w.Route(from, o.Called, port)
	o.Route = r
	o.mayFallBack = o.Entry.Fallback && w.Rules(o.Called).Audit
	leadsOnlyToCalled := !r.Remote && len(r.Failover) == 0 && slices.Equal(r.Services, []configentry.Service{o.Called})
	fallsBack := r.Unserved != "" && o.mayFallBack && leadsOnlyToCalled
	switch {
	case fallsBack && w.deniesAll(from.Service, r):
		o.Cause = Denied
	case fallsBack:
		o.Cause = FallsBack
	case r.Problem != nil:
		o.Cause = Unserved
	case w.deniesAll(from.Service, r):
		o.Cause = Denied
	case r.Hidden || !w.readsIntentionsOn(r):
		o.Cause = Hidden
	case o.name == partial:
		o.Cause = PartialName
	}
	return o
}

func (w *World) readsIntentionsOn(r *Route) bool {
	return !slices.ContainsFunc(r.targets(), func(to configentry.Service) bool { return !w.readsIntentions(to) })
}

// deniesAll reports whether the reader can see that no target lets a call of a source through.
func (w *World) deniesAll(source configentry.Service, r *Route) bool {
	mayAllow := func(to configentry.Service) bool { return !w.readsIntentions(to) || !w.Rules(to).Denies(source) }
	return !r.Remote && !slices.ContainsFunc(r.targets(), mayAllow)
}

// addresses returns those at which a source may call a service, also through the routes of others.
func (w *World) addresses(s *Source, to configentry.Service) (all []Address) {
	for _, entrance := range w.entrances(to) {
		for _, n := range s.EntriesTo(entrance) {
			all = append(all, AddressOf(n))
		}
		if s.needsNoUpstream || len(s.Tasks) == 0 {
			all = append(all, Address{Upstream: entrance})
		}
		all = append(all, s.upstreams[entrance]...)
	}
	return all
}
