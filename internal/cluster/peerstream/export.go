package peerstream

import (
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxService is the maximum size of an exported service as JSON, in bytes.
const maxService = 24 << 20

// tooLarge is the revision of a service over the maximum size.
const tooLarge = "too large"

// exporter compares the exported services with those that the peer has.
type exporter struct {
	log             *slog.Logger
	datacenter      string
	partition, peer string // of the peering
	differences     bool   // see Imported
	rules           *configentry.ExportedServices

	// Names are in lower case.
	known   map[configentry.Service]sent                         // what the peer has
	renamed bool                                                 // a name was added to known or removed
	large   map[configentry.Service]bool                         // services over the maximum size, which are logged once
	routes  map[configentry.Service]map[configentry.Service]bool // for a service, the exported ones whose requests lead there
}

// sent is the last content of a service that the peer has received.
type sent struct {
	revision string
	hashes   map[peering.InstanceKey]digest // nil if the next update has to be the whole service
}

// newExporter returns an exporter for a peer that has imported theirs, or nothing if that is nil.
func newExporter(log *slog.Logger, partition, peer string, theirs *Imported) *exporter {
	e := &exporter{
		log: log, partition: partition, peer: peer, renamed: true,
		known: map[configentry.Service]sent{}, large: map[configentry.Service]bool{},
	}
	if theirs != nil {
		e.differences = theirs.Differences
		for key, revision := range theirs.Revisions {
			e.known[serviceOfKey(partition, key)] = sent{revision: revision}
		}
	}
	return e
}

// importKey is the key of a service in Imported.
func importKey(namespace, name string) string { return namespace + "/" + tenancy.Fold(name) }

// serviceOfKey reverses importKey.
func serviceOfKey(partition, key string) configentry.Service {
	namespace, name, _ := strings.Cut(key, "/")
	return configentry.Service{Name: tenancy.Fold(name), Scope: tenancy.Scope{Partition: partition, Namespace: namespace}}
}

// affected returns the services that may need an update after changes.
func (e *exporter) affected(tx *state.Tx, changed changeSet) ([]configentry.Service, error) {
	services := map[configentry.Service]bool{}
	for s := range changed.resend {
		if _, known := e.known[s]; known {
			e.known[s], services[s] = sent{}, true
		}
	}
	if changed.exports {
		return e.all(tx)
	}
	for s := range changed.services {
		if s.Partition == e.partition {
			services[s] = true
			maps.Copy(services, e.routes[s])
		}
	}
	return slices.Collect(maps.Keys(services)), nil
}

// all reads the rules, and returns the services that the peer has or may get.
func (e *exporter) all(tx *state.Tx) ([]configentry.Service, error) {
	var err error
	if e.rules, _, err = tx.ExportRules(nil, e.partition); err != nil {
		return nil, err
	}
	var exports []configentry.Export
	if e.rules != nil {
		known, err := tx.ServicesWithInstances(nil, e.partition)
		if err != nil {
			return nil, err
		}
		exports = configentry.ResolveExports(e.rules, e.partition, known)
	}
	e.routes = map[configentry.Service]map[configentry.Service]bool{}
	services := maps.Clone(e.known)
	for _, x := range exports {
		if slices.ContainsFunc(x.Consumers, func(c configentry.Consumer) bool { return tenancy.SameName(c.Peer, e.peer) }) {
			services[configentry.Service{Name: tenancy.Fold(x.Name), Scope: x.Scope}] = sent{}
		}
	}
	return slices.SortedFunc(maps.Keys(services), configentry.Service.Compare), nil
}

// update returns the message about a service, nil if the peer has its content already.
func (e *exporter) update(tx *state.Tx, s configentry.Service) (*Service, error) {
	out, err := e.content(tx, s)
	if err != nil {
		return nil, err
	}
	if out == nil {
		delete(e.large, s)
		return e.withdraw(s), nil
	}
	list, err := out.split()
	if err != nil {
		return nil, err
	}
	next := sent{revision: list.revision(out), hashes: list.hashes()}
	if list.size <= maxService {
		delete(e.large, s)
	} else {
		if !e.large[s] {
			e.log.Warn("cannot export a service to the peer: its instances and checks exceed the size limit",
				logging.Service, s.Name, logging.Namespace, s.Namespace, "bytes", list.size, "max", maxService)
		}
		e.large[s] = true
		out, next = &Service{Name: s.Name, Namespace: s.Namespace, TooLarge: true}, sent{revision: tooLarge}
	}
	last, known := e.known[s]
	e.known[s], e.renamed = next, e.renamed || !known
	if last.revision == next.revision {
		return nil, nil
	}
	out.Revision = next.revision
	if e.differences && last.hashes != nil && next.hashes != nil {
		changed, removed := list.since(last.hashes)
		out.Nodes, out.Instances, out.Checks = join(changed)
		out.Difference, out.Count = &peering.Difference{Base: last.revision, Removed: removed}, len(next.hashes)
	}
	return out, nil
}

// withdraw returns the message that removes a service, nil if the peer does not have it.
func (e *exporter) withdraw(s configentry.Service) *Service {
	if _, known := e.known[s]; !known {
		return nil
	}
	delete(e.known, s)
	e.renamed = true
	return &Service{Name: s.Name, Namespace: s.Namespace}
}

// content returns a whole service without its revision, nil if it is not exported or has neither instances nor a router,
// splitter or resolver.
func (e *exporter) content(tx *state.Tx, s configentry.Service) (*Service, error) {
	if e.rules == nil || !e.rules.ExportsToPeer(s.Scope, s.Name, true, e.peer) {
		return nil, nil
	}
	out := &Service{Name: s.Name, Namespace: s.Namespace}
	if err := out.read(tx, s); err != nil {
		return nil, err
	}
	chained, err := hasChain(tx, s)
	if err != nil || len(out.Instances) == 0 && (!chained || !e.rules.ExportsToPeer(s.Scope, s.Name, false, e.peer)) {
		return nil, err
	}
	if out.Protocol, err = configentry.ProtocolOf(entriesOf(tx), s); err != nil {
		return nil, err
	}
	return out, e.addPath(tx, out, s, chained)
}

// read adds the content of a service: what clients in another cluster need. Indexes and the output of checks are left out,
// since they change without a change of the service.
func (s *Service) read(tx *state.Tx, name configentry.Service) error {
	all, err := tx.ServiceInstances(nil, name.Scope, name.Name)
	if err != nil {
		return err
	}
	nodes := map[string]bool{}
	for _, i := range all {
		if i.Kind != catalog.KindTypical {
			continue // peers call sidecars and gateways through the mesh gateways only
		}
		checks, err := tx.InstanceChecks(nil, i)
		if err != nil {
			return err
		}
		node := tenancy.Fold(i.Node)
		for _, c := range checks {
			if c.ServiceID == "" && nodes[node] {
				continue
			}
			s.Checks = append(s.Checks, catalog.Check{
				Node: c.Node, CheckID: c.CheckID, Name: c.Name, Status: c.Status, ServiceID: c.ServiceID, Type: c.Type,
			})
		}
		if !nodes[node] {
			nodes[node] = true
			n, err := tx.Node(nil, i.Partition, i.Node)
			if err != nil {
				return err
			}
			s.Nodes = append(s.Nodes, catalog.Node{
				Node: n.Node, Address: n.Address, Datacenter: n.Datacenter, TaggedAddresses: n.TaggedAddresses, Meta: n.Meta,
				Locality: n.Locality,
			})
		}
		s.Name = i.Service.Service
		s.Instances = append(s.Instances, exported(i))
	}
	return nil
}

// exported returns i without what concerns only this cluster.
func exported(i *catalog.Instance) catalog.Instance {
	c := *i
	c.Scope, c.CreateIndex, c.ModifyIndex, c.Proxy, c.Connect = tenancy.Scope{}, 0, 0, catalog.Proxy{}, catalog.Connect{}
	c.ProvenTask = ""
	if _, virtual := c.TaggedAddresses[catalog.VirtualTag]; virtual {
		c.TaggedAddresses = maps.Clone(c.TaggedAddresses)
		delete(c.TaggedAddresses, catalog.VirtualTag)
	}
	return c
}
