package proxyapi

import (
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// defaultNamePort is the port of a suggested entry whose service has no known port. Any port works.
const defaultNamePort = 80

// addressing is what is known about the addresses at which a source calls other services.
type addressing int

const (
	withoutSidecar   addressing = iota
	unknownAddress              // an instance is transparent, native or no ECS task, so it may have any address
	hiddenTasks                 // the token may not read all tasks
	namesOrUpstreams            // the registrations and the name table have all its addresses
)

// sourceTasks are the sidecars of a source.
type sourceTasks struct {
	tasknames.Caller
	addressing addressing
	names      *configentry.NameIndex // of Table
}

// Entries is Caller.Entries without a scan of the table.
func (s *sourceTasks) Entries(to configentry.Service) []configentry.Name {
	return s.names.Entries(s.names.Hosts(to)...)
}

// advise is Caller.Advise on the entries of the source and the targets. Only the choice of a new host name needs the whole table.
func (s *sourceTasks) advise(targets []tasknames.Target) tasknames.Advice {
	hosts := s.names.Hosts(s.Service)
	for _, t := range targets {
		named := s.names.Hosts(t.Service)
		if len(named) == 0 {
			return s.Advise(targets)
		}
		hosts = append(hosts, named...)
	}
	narrowed := s.Caller
	narrowed.Table = s.names.Entries(hosts...)
	return narrowed.Advise(targets)
}

// missingAddress is why the source's application cannot call the destination.
type missingAddress struct {
	code   finding.Code
	entry  configentry.Name // that a task cannot serve; zero if the destination has none
	target tasknames.Target
}

// hostPort returns the name and port that a task cannot serve, or "".
func (m *missingAddress) hostPort() string {
	if m.entry.Name == "" {
		return ""
	}
	return net.JoinHostPort(m.entry.Name, strconv.Itoa(m.entry.Port))
}

// readSource returns the sidecars of the source, with the sockets that they have reported.
func (x *explainer) readSource() (*sourceTasks, error) {
	s := &sourceTasks{names: &configentry.NameIndex{}}
	s.Service = configentry.Service{Name: tenancy.Fold(x.Source.Name), Scope: x.Source.Scope}
	sidecars, err := x.tx.ConnectInstances(x.ws, x.Source.Scope, x.Source.Name)
	if err != nil || len(sidecars) == 0 {
		return s, err
	}
	s.addressing = namesOrUpstreams
	for _, i := range sidecars {
		sidecar, err := proxycfg.WithDefaults(i.Service, x.view.Entry, x.view.MayRead)
		if err != nil {
			return nil, err
		}
		task := tasknames.NewTask(i.Scope, &sidecar.Proxy)
		isTask := i.Kind == catalog.KindConnectProxy && (len(task.NamePorts) > 0 || i.Task() != "")
		if !isTask || sidecar.Proxy.Mode == "transparent" {
			s.addressing = unknownAddress
			return s, nil
		}
		if !x.mayReadTask(i) {
			s.addressing = hiddenTasks
		}
		if task.ServicePort, err = x.tx.ServicePort(i); err != nil {
			return nil, err
		}
		s.Tasks = append(s.Tasks, task)
	}

	s.names, err = x.survey.namesOf(x.Source.Scope)
	if err != nil {
		return nil, err
	}
	s.Table = s.names.Table
	if !x.caller.Allowed(x.Source.Scope, acl.IntentionRead, x.Source.Name) {
		return s, nil
	}
	reports, err := x.survey.reports()
	s.Sockets = reports[s.Service]
	return s, err
}

func (x *explainer) mayReadTask(i *catalog.Instance) bool {
	return x.anyNode || x.caller.Allowed(i.Scope, acl.NodeRead, i.Node)
}

// checkAddress returns a finding if no task of the source has an address for the destination. Its remedy has all that is missing.
func (x *explainer) checkAddress() (*finding.Finding, error) {
	source, err := x.readSource()
	if err != nil {
		return nil, err
	}
	missing := source.findMissing(x.Destination)
	if missing == nil {
		return nil, nil
	}
	missing.target.Service = x.Destination
	if missing.target.Port, err = x.destinationPort(); err != nil {
		return nil, err
	}

	f := missing.problem(x.Explain)
	x.out.lacksAddress = true
	x.out.Missing, f.Remedy, err = x.survey.adviseAddress(source, []tasknames.Target{missing.target})
	return f, err
}

func (m *missingAddress) problem(e *Explain) *finding.Finding {
	return e.problem(m.code, finding.Values{"host": m.entry.Name, "port": m.entry.Port})
}

// destinationPort returns the port of the destination's application, or of a service that its routes lead to.
func (x *explainer) destinationPort() (int, error) {
	services := []configentry.Service{x.Destination}
	for _, id := range slices.Sorted(maps.Keys(x.called.Chain.Targets)) {
		if t := x.called.Chain.Targets[id]; t.Peer == "" {
			services = append(services, configentry.Service{Name: t.Service, Scope: t.Scope()})
		}
	}
	for _, s := range services {
		sidecars, err := x.tx.ConnectInstances(x.ws, s.Scope, s.Name)
		if err != nil {
			return 0, err
		}
		for _, i := range sidecars {
			if i.Proxy.LocalServicePort != 0 && x.view.MayRead(s) && x.mayReadTask(i) {
				return x.tx.ServicePort(i)
			}
		}
	}
	return defaultNamePort, nil
}

// findMissing returns why no task can call a service, or nil. During a deployment, one task with an address is enough.
func (s *sourceTasks) findMissing(to configentry.Service) (missing *missingAddress) {
	if s.addressing != namesOrUpstreams {
		return nil
	}
	entries := s.Entries(to)
	for i := range s.Tasks {
		if s.Tasks[i].HasUpstream(to) {
			return nil
		}
		if missing = s.findUnresolved(&s.Tasks[i], to, entries); missing == nil {
			return nil
		}
	}
	return missing
}

// findUnresolved returns why the names of a service do not lead to the mesh in a task, or nil. One name is enough, unless the tasks
// were seen to call another.
func (s *sourceTasks) findUnresolved(task *tasknames.Task, to configentry.Service, entries []configentry.Name) *missingAddress {
	missing := &missingAddress{code: finding.ExplainNoAddress}
	resolves := false
	for _, n := range entries {
		if !s.LeadsTo(&n, to) {
			continue
		}
		found := checkEntry(task, &n, entries)
		switch {
		case found == nil:
			resolves = true
		case slices.ContainsFunc(s.Sockets.Calls, func(c observed.DirectCall) bool { return c.Host == n.Name }):
			return found
		case missing.code != finding.ExplainNameLacksPort: // which may work
			missing = found
		}
	}
	if resolves {
		return nil
	}
	return missing
}

// checkEntry returns why a task may not publish the name of an entry, or nil. entries include all those of the name.
func checkEntry(task *tasknames.Task, n *configentry.Name, entries []configentry.Name) *missingAddress {
	ownName := n.Destination(task.Service.Partition) == task.Service
	i := slices.IndexFunc(entries, func(other configentry.Name) bool {
		use := task.Use(&other)
		served := use == proxycfg.ToMesh || use == proxycfg.ToOwnTask && ownName
		return other.Name == n.Name && !served
	})
	switch {
	case i < 0:
		return nil
	case task.Use(n) == proxycfg.ToMesh: // only the task knows whether it has published the name
		return &missingAddress{code: finding.ExplainNameLacksPort, entry: entries[i]}
	case task.Use(&entries[i]) == proxycfg.PortMissing:
		return &missingAddress{code: finding.ExplainNamePortMissing, entry: entries[i]}
	}
	return &missingAddress{code: finding.ExplainNamePortCollision, entry: entries[i]}
}
