package servicesfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Written is a normalized entry that has a file of its own in the directory.
type Written struct {
	*configentry.Entry
	Path string
}

// Described is a normalized entry to which the file contributes.
type Described struct {
	*configentry.Entry
	Written *configentry.Entry // what the directory adds to it, or nil
	Line    int                // of its service, or of the owner
	Lines   map[string]int     // of the elements that come from the file, by their host name, or a path such as Sources[0]
}

// Expansion is what a file means, beside the written entries of its directory.
type Expansion struct {
	Entries []*Described
	// Uncalled has the services that have neither callers nor written intentions. An entry cannot be empty, so they have none.
	Uncalled []*Service
	// Overridden has a sentence for each call that a written denial overrides, or Permissions for more callers than this one.
	Overridden []string
}

type expander struct {
	reader
	Expansion
	file    *File
	scope   tenancy.Scope
	written map[entryID]Written
}

type entryID struct {
	scope tenancy.Scope
	key   string
}

// Expand returns the entries of the file's services in a namespace, or the contradictions with the written entries. It does not change
// these.
func (f *File) Expand(scope tenancy.Scope, written []Written) (*Expansion, error) {
	x := &expander{reader: reader{path: f.Path}, file: f, scope: scope, written: map[entryID]Written{}}
	for _, w := range written {
		x.written[entryID{w.Scope, w.Key()}] = w
	}

	x.table()
	for _, s := range f.Services {
		if s.Protocol != "" {
			x.defaults(s)
		}
		x.intentions(s)
	}
	if len(x.problems) > 0 {
		return nil, x.err()
	}
	return &x.Expansion, nil
}

// begin returns a shallow copy of the written entry with a name, or an empty entry, and the path of the written one.
func (x *expander) begin(kind configentry.Kind, name string, line int) (*Described, string) {
	d := &Described{Entry: &configentry.Entry{Kind: kind, Name: name, Scope: kind.ScopeFor(x.scope)}, Line: line, Lines: map[string]int{}}
	w := x.written[entryID{d.Scope, d.Key()}]
	if w.Entry != nil {
		d.Entry, d.Written = new(w.WithoutWritten()), w.Entry
	}
	return d, w.Path
}

func (x *expander) add(d *Described) {
	if err := d.Normalize(); err != nil {
		x.fail(d.Line, "%s %s: %v", d.Kind, d.Name, err)
	}
	x.Entries = append(x.Entries, d)
}

// cloned returns a shallow copy, or a new value for nil.
func cloned[T any](v *T) *T { return new(*cmp.Or(v, new(T))) }

// table describes the name table even without names, so that the last name can leave it.
func (x *expander) table() {
	d, path := x.begin(configentry.KindProxyDefaults, configentry.GlobalName, x.file.OwnerLine)
	written := byHost(d.ProxyDefaults.NamesFor(x.scope.Namespace))
	d.ProxyDefaults = cloned(d.ProxyDefaults)
	table := slices.Clone(d.ProxyDefaults.Names)
	for _, s := range x.file.Services {
		for _, host := range s.hostNames() {
			if len(written[host]) > 0 {
				x.compareNames(s, written[host], path)
				continue
			}
			d.Lines[host] = s.Line
			for _, name := range s.names(host, x.scope) {
				d.Lines[fmt.Sprintf("Names[%d]", len(table))] = s.Line
				table = append(table, name)
			}
		}
	}
	d.ProxyDefaults.Names = table
	x.add(d)
}

func byHost(table []configentry.Name) map[string][]configentry.Name {
	hosts := map[string][]configentry.Name{}
	for _, name := range table {
		hosts[name.Name] = append(hosts[name.Name], name)
	}
	return hosts
}

// names returns the entries of the name table for one host name of s.
func (s *Service) names(host string, scope tenancy.Scope) (names []configentry.Name) {
	for _, p := range s.Ports {
		name := configentry.Name{Name: host, Port: p.Number, Service: s.Name, ServicePort: p.Name}
		if scope.Namespace != tenancy.DefaultName {
			name.Namespace = scope.Namespace
		}
		names = append(names, name)
	}
	return names
}

// compareNames checks the written names of one host. Callers take their ports from the file, and need all ports of a host.
func (x *expander) compareNames(s *Service, written []configentry.Name, path string) {
	var numbers []int
	for _, name := range written {
		numbers = append(numbers, name.Port)
		if to := name.Destination(x.scope.Partition); to != (configentry.Service{Name: s.Name, Scope: x.scope}) {
			x.fail(s.Line, "%s is a host name of %s here, but leads to %s in %s", name.Name, s.Name, to, path)
			return
		}
		for _, p := range s.Ports {
			if p.Number == name.Port && p.Name != "" && name.ServicePort != "" && p.Name != name.ServicePort {
				x.fail(s.Line, "%s:%d leads to the port %s here, but to %s in %s", name.Name, name.Port, p.Name, name.ServicePort, path)
			}
		}
	}
	remedy := "state exactly those ports"
	if written[0].Name != s.Name {
		remedy = "leave it out of hosts"
	}
	if slices.Sort(numbers); !slices.Equal(numbers, s.numbers()) {
		x.fail(s.Line, "%s is called at %s here, but at %s in %s: %s, or delete its Names there",
			written[0].Name, describePorts(s.numbers()), describePorts(numbers), path, remedy)
	}
}

func describePorts(numbers []int) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(numbers), "[]"), " ", ", ")
	if len(numbers) == 1 {
		return "port " + list
	}
	return "the ports " + list
}

func (x *expander) defaults(s *Service) {
	d, path := x.begin(configentry.KindServiceDefaults, s.Name, s.Line)
	defaults := cloned(d.ServiceDefaults)
	if defaults.Protocol != "" && defaults.Protocol != s.Protocol {
		x.fail(s.Line, "%s has the protocol %s here, but %s in %s: state it only here", s.Name, s.Protocol, defaults.Protocol, path)
	}
	defaults.Protocol, defaults.Ports = s.Protocol, slices.Clone(defaults.Ports)
	for _, p := range s.Ports[1:] {
		i := slices.IndexFunc(defaults.Ports, func(written configentry.PortDefaults) bool { return written.Name == p.Name })
		if i < 0 {
			defaults.Ports = append(defaults.Ports, configentry.PortDefaults{Name: p.Name, Protocol: p.Protocol})
		} else if written := defaults.Ports[i].Protocol; written != p.Protocol {
			x.fail(s.Line, "the port %s of %s has the protocol %s here, but %s in %s", p.Name, s.Name, p.Protocol, written, path)
		}
	}
	d.ServiceDefaults = defaults
	x.add(d)
}

func (x *expander) intentions(s *Service) {
	d, path := x.begin(configentry.KindServiceIntentions, s.Name, s.Line)
	d.ServiceIntentions = cloned(d.ServiceIntentions)
	deciding := []Written{{d.Written, path}}
	for wider, ok := d.Destination().Wider(); ok; wider, ok = wider.Wider() {
		deciding = append(deciding, x.written[entryID{wider.Scope, configentry.Key(d.Kind, wider.Name)}])
	}

	sources, lines := slices.Clone(d.ServiceIntentions.Sources), map[configentry.Service]int{}
	for _, caller := range x.file.callers[s.Name] {
		from := configentry.Service{Name: caller.Name, Scope: x.scope}
		source, in := overriding(deciding, from)
		switch call := caller.Name + " => " + s.Name; {
		case source == nil:
			sources, lines[from] = append(sources, allow(from)), caller.Line
		case source.Action == configentry.Deny:
			x.Overridden = append(x.Overridden, fmt.Sprintf("%s:%d: %s denies the call %s", x.path, caller.Line, in, call))
		case source.Name == tenancy.Wildcard:
			x.Overridden = append(x.Overridden, fmt.Sprintf("%s:%d: the Permissions for * in %s decide about the call %s, "+
				"so it has only the requests that they allow", x.path, caller.Line, in, call))
		}
	}
	if len(lines) == 0 {
		if d.Written == nil {
			x.Uncalled = append(x.Uncalled, s)
		}
		return
	}

	d.ServiceIntentions.Sources = sources
	x.add(d)
	for i, source := range d.ServiceIntentions.Sources { // which are sorted by now
		if line := lines[source.Service()]; line != 0 && source.Peer == "" && source.SamenessGroup == "" {
			d.Lines[fmt.Sprintf("Sources[%d]", i)] = line
		}
	}
}

func allow(caller configentry.Service) configentry.Source {
	return configentry.Source{Name: caller.Name, Partition: caller.Partition, Namespace: caller.Namespace, Action: configentry.Allow}
}

// overriding returns the written source that decides about a caller in place of the file, and its path. entries are the intentions of the
// called service, and then those of its wildcards.
//
// That is the caller's own source, and any other restriction that an intention for the pair would lift. A denial of * is none: it only
// closes a service to those who are not listed.
func overriding(entries []Written, caller configentry.Service) (found *configentry.Source, path string) {
	for i, w := range entries {
		if w.Entry == nil {
			continue
		}
		for n := range w.ServiceIntentions.Sources {
			source := &w.ServiceIntentions.Sources[n]
			from := source.Service()
			if from.Name = tenancy.Fold(from.Name); source.SamenessGroup != "" {
				from.Partition = caller.Partition
			}
			switch {
			case source.Peer != "" || !from.Covers(caller):
			case i == 0 && from == caller && source.SamenessGroup == "":
				return source, w.Path
			case found == nil && (len(source.Permissions) > 0 || source.Action == configentry.Deny && from == caller):
				found, path = source, w.Path
			}
		}
	}
	return found, path
}
