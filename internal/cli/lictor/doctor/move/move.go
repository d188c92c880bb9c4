// Package move derives from the facts of lictor doctor -move the progress of a move from Service Connect or Cloud Map.
package move

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/reason"
)

// moveState is what the servers and ECS report about a move from Service Connect or Cloud Map.
type moveState struct {
	services   []*movingService
	intentions []*configentry.Entry
	routes     []*configentry.Entry // and the service-defaults, which have their protocols
	table      configentry.ProxyDefaults
	tableIndex uint64 // of the last change of table
	tableOwner string // as it is stored
	observed   observed.List
	mesh       *arrival.World // of all the above
	network    network
	now        time.Time
	since      time.Time // what was last seen earlier does not count

	plans map[inspect.Rule]hindrance // the results of planRevocation
}

// movingService is a service of lictor import ecs.
type movingService struct {
	id      configentry.Service
	origin  lictor.Origin
	tasks   []*inspect.Task // that ECS wants to run
	proxies []*api.AgentService
	names   []configentry.Name // its entries in the name table

	described facts.Read[facts.DescribedService] // only for the clean-up

	healthySince uint64         // the index since which one of proxies has been healthy
	servicePorts map[string]int // of its instances, by ID

	mesh     *arrival.Source // the service as a caller
	sockets  observed.Sockets
	reported bool // all its tasks report their sockets
	uses     map[configentry.Service]observed.DirectUse

	exposures            []inspect.Exposure // of the tasks with an instance
	bypasses, exceptions []inspect.Rule     // see inspect.Network.Classify
	relaysOutside        bool               // its sidecar passes calls from outside on to 127.0.0.1
}

// Config selects what is printed.
type Config struct {
	Env     *command.Env
	JSON    bool
	All     bool // also print the calls of each service past the mesh
	CleanUp bool // show the risks of removing Service Connect, in place of the next step
}

// Show prints the step of each imported service. The error is the exit code 2 until all are enforced.
func Show(f *facts.Facts, c Config) error {
	switch err := f.Move.Err(); {
	case errors.Is(err, facts.ErrFiltered): // the hidden part can have an obstacle
		return errors.New("-move needs a token that reads all nodes, services and intentions")
	case err != nil:
		return err
	}
	state := newState(f)
	progress := state.progress
	if c.CleanUp {
		progress = state.cleanUp
	}
	var all []moveProgress
	for _, s := range state.services {
		inCluster := f.Options.Cluster == "" || taskmeta.ResourceName(f.Options.Cluster) == s.origin.Cluster
		if inCluster && slices.Contains([]string{"", s.id.Name, s.origin.Service}, f.Options.Role) {
			all = append(all, progress(s))
		}
	}
	if len(all) == 0 {
		return errors.New("no imported service found: run lictor import ecs and then lictor apply mesh, or check -cluster and -role")
	}
	return c.show(all)
}

func newState(f *facts.Facts) *moveState {
	read := f.Move.Value()
	state := &moveState{intentions: read.Entries[configentry.KindServiceIntentions], observed: read.Observed, now: read.Time}
	for _, e := range read.Entries[configentry.KindProxyDefaults] {
		state.table, state.tableIndex = *e.ProxyDefaults, e.ModifyIndex
		state.tableOwner = e.Meta[configentry.OwnerKey]
	}
	for _, kind := range facts.RouteKinds {
		state.routes = append(state.routes, read.Entries[kind]...)
	}
	for _, imported := range read.Services {
		state.services = append(state.services, newService(imported, state.table.Names))
	}
	if f.Options.Since > 0 {
		state.since = state.now.Add(-f.Options.Since)
	}
	state.addSockets()
	state.addMesh()
	state.network.err = state.addNetwork(f)
	return state
}

// newService returns a service with its names and its healthy proxies.
func newService(read facts.ImportedService, table []configentry.Name) *movingService {
	s := &movingService{id: read.ID, origin: read.Origin, tasks: read.Tasks, healthySince: math.MaxUint64, servicePorts: map[string]int{}}
	s.described = read.Described
	for _, n := range table {
		if n.Destination(s.id.Partition) == s.id {
			s.names = append(s.names, n)
		}
	}
	for _, instance := range read.Proxies {
		if instance.Service.Proxy != nil && !slices.ContainsFunc(instance.Checks, fails) {
			s.proxies = append(s.proxies, instance.Service)
			s.healthySince = min(s.healthySince, lastChange(instance))
		}
	}
	for _, application := range read.Instances {
		s.servicePorts[application.ServiceID] = application.ServicePort
	}
	return s
}

// proxyOf returns the healthy proxy of a task, or nil.
func (s *movingService) proxyOf(t *inspect.Task) *api.AgentService {
	if i := slices.IndexFunc(s.proxies, func(p *api.AgentService) bool { return p.Meta["task-id"] == t.ID() }); i >= 0 {
		return s.proxies[i]
	}
	return nil
}

// lastChange returns the index of an instance's registration, or of the last change of its checks.
func lastChange(instance *api.ServiceEntry) uint64 {
	index := instance.Service.CreateIndex
	for _, c := range instance.Checks {
		index = max(index, c.ModifyIndex)
	}
	return index
}

// fails reports whether a check shows a problem. A worker's unused port is none: the worker gets no calls with or without the mesh.
func fails(c *api.HealthCheck) bool {
	return c.Status != api.HealthPassing && reason.OfCheck(c.Output) != reason.PortUnused
}

func countFunc[T any](list []T, matches func(T) bool) (n int) {
	for _, element := range list {
		if matches(element) {
			n++
		}
	}
	return n
}
