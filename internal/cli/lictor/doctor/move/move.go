// Package move implements lictor doctor -move, which shows the progress of a move from Service Connect or Cloud Map.
package move

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// moveState is what the servers and ECS report about a move from Service Connect or Cloud Map.
type moveState struct {
	services   []*movingService
	intentions []*configentry.Entry
	table      configentry.ProxyDefaults
	tableIndex uint64 // of the last change of table
	observed   observed.List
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

	healthySince uint64         // the index since which one of proxies has been healthy
	servicePorts map[string]int // of its instances, by ID

	sockets  observed.Sockets
	reported bool // all its tasks report their sockets
	uses     map[configentry.Service]observed.DirectUse

	exposures            []inspect.Exposure // of the tasks with an instance
	bypasses, exceptions []inspect.Rule     // see inspect.Network.Classify
	relaysOutside        bool               // its sidecar passes calls from outside on to 127.0.0.1
}

// Config is what a run needs.
type Config struct {
	Env     *command.Env
	Servers *inspect.Endpoint
	AWS     *inspect.Account
	Now     func() time.Time

	Partition     string
	Cluster, Role string // select services; "" for all
	JSON          bool
	All           bool          // also print the calls of each service past the mesh
	CleanUp       bool          // show the risks of removing Service Connect, in place of the next step
	Since         time.Duration // ignore what was not observed within this time; 0 for no limit
}

// reader reads the state of a move.
type reader struct {
	Config
	ecsClient awsapi.ECSClient
	ecs       inspect.ECSCache
}

// Run prints the step of each imported service. The error is the exit code 2 until all are enforced.
func Run(ctx context.Context, c Config) error {
	ecs, err := awsapi.NewECS(ctx, c.AWS.Config, "")
	if err != nil {
		return err
	}
	state, err := (&reader{Config: c, ecsClient: ecs}).readMove(ctx)
	if err != nil {
		return err
	}
	progress := state.progress
	if c.CleanUp {
		progress = state.cleanUp
	}
	var all []moveProgress
	for _, s := range state.services {
		if (c.Cluster == "" || taskmeta.ResourceName(c.Cluster) == s.origin.Cluster) &&
			(c.Role == "" || c.Role == s.id.Name || c.Role == s.origin.Service) {
			all = append(all, progress(s))
		}
	}
	if len(all) == 0 {
		return errors.New("no imported service found: run lictor import ecs and then " + applyMesh + ", or check -cluster and -role")
	}
	return c.show(all)
}

// readMoveEntries returns the service-defaults, service-intentions and proxy-defaults of the partition.
func (r *reader) readMoveEntries(ctx context.Context) (map[configentry.Kind][]*configentry.Entry, error) {
	var namespaces []api.Namespace
	if err := r.readComplete(ctx, "/v1/namespaces", tenancy.DefaultName, &namespaces); err != nil {
		return nil, err
	}
	type list struct {
		kind      configentry.Kind
		namespace string
	}
	lists := []list{{configentry.KindProxyDefaults, tenancy.DefaultName}, {configentry.KindServiceIntentions, tenancy.Wildcard}}
	for _, n := range namespaces {
		lists = append(lists, list{configentry.KindServiceDefaults, n.Name}, list{configentry.KindServiceIntentions, n.Name})
	}
	entries := map[configentry.Kind][]*configentry.Entry{}
	for _, l := range lists {
		var texts []json.RawMessage
		if err := r.readComplete(ctx, "/v1/config/"+string(l.kind), l.namespace, &texts); err != nil {
			return nil, err
		}
		for _, text := range texts {
			e, err := decodeEntry(text)
			if err != nil {
				return nil, fmt.Errorf("cannot read an entry of %s: %w", l.kind, err)
			}
			entries[e.Kind] = append(entries[e.Kind], e)
		}
	}
	return entries, nil
}

// decodeEntry decodes a config entry of a response, and restores the scopes that the servers omit.
func decodeEntry(text []byte) (*configentry.Entry, error) {
	e, err := configentry.DecodeJSON(text)
	if err != nil {
		return nil, err
	}
	var stored struct{ ModifyIndex uint64 } // DecodeJSON is for writes, and drops it
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, err
	}
	e.ModifyIndex = stored.ModifyIndex
	e.Partition, e.Namespace = cmp.Or(e.Partition, tenancy.DefaultName), cmp.Or(e.Namespace, tenancy.DefaultName)
	if e.ServiceIntentions != nil {
		_ = e.Normalize() // the servers have accepted it, possibly by the rules of another version
	}
	return e, nil
}

func (r *reader) readMove(ctx context.Context) (*moveState, error) {
	entries, err := r.readMoveEntries(ctx)
	if err != nil {
		return nil, err
	}
	state := &moveState{intentions: entries[configentry.KindServiceIntentions], now: r.Now()}
	for _, e := range entries[configentry.KindProxyDefaults] {
		state.table, state.tableIndex = *e.ProxyDefaults, e.ModifyIndex
	}
	for _, e := range entries[configentry.KindServiceDefaults] {
		origin, ok := lictor.ParseOrigin(e.Meta)
		if !ok {
			continue
		}
		s := &movingService{id: configentry.Service{Name: tenancy.Fold(e.Name), Scope: e.Scope}, origin: origin}
		for _, n := range state.table.Names {
			if n.Destination(e.Partition) == s.id {
				s.names = append(s.names, n)
			}
		}
		if err := r.readInstances(ctx, s); err != nil {
			return nil, err
		}
		state.services = append(state.services, s)
	}
	if err := r.readComplete(ctx, "/v1/connect/intentions/observed", tenancy.Wildcard, &state.observed); err != nil {
		return nil, err
	}
	if r.Since > 0 {
		state.since = state.now.Add(-r.Since)
	}
	state.addSockets()
	state.network.err = r.readNetwork(ctx, state)
	return state, nil
}

const movePermissions = "-move needs a token that reads all nodes, services and intentions"

// readComplete reads a list. A filtered list is an error, since it can hide an obstacle.
func (r *reader) readComplete(ctx context.Context, path, namespace string, out any) error {
	query := url.Values{"ns": {namespace}, "partition": {cmp.Or(r.Partition, tenancy.DefaultName)}}
	header, err := r.Servers.Call(ctx, http.MethodGet, path, query, nil, out)
	switch {
	case inspect.Denied(err) || header.Get(inspect.FilteredHeader) == "true" || r.Servers.Token == "" && r.Servers.NeedsToken(ctx):
		return errors.New(movePermissions)
	case err != nil:
		return fmt.Errorf("cannot read %s: %w", path, err)
	}
	return nil
}

// readInstances reads the healthy proxies of s from the catalog, and its tasks from ECS.
func (r *reader) readInstances(ctx context.Context, s *movingService) error {
	q := inspect.QueryOptions(ctx)
	q.Partition, q.Namespace = s.id.Partition, s.id.Namespace
	instances, meta, err := r.Servers.Client.Health().Connect(s.id.Name, "", false, q)
	if err != nil {
		return fmt.Errorf("cannot read the instances of %s: %w", s.id, err)
	} else if meta.ResultsFilteredByACLs {
		return errors.New(movePermissions)
	}
	s.healthySince = math.MaxUint64
	for _, instance := range instances {
		if instance.Service.Proxy != nil && !slices.ContainsFunc(instance.Checks, fails) {
			s.proxies = append(s.proxies, instance.Service)
			s.healthySince = min(s.healthySince, lastChange(instance))
		}
	}
	applications, _, err := r.Servers.Client.Catalog().Service(s.id.Name, "", q)
	if err != nil {
		return fmt.Errorf("cannot read the instances of %s: %w", s.id, err)
	}
	s.servicePorts = map[string]int{}
	for _, application := range applications {
		s.servicePorts[application.ServiceID] = application.ServicePort
	}

	tasks, err := r.ecs.Tasks(ctx, r.ecsClient, s.origin.Cluster, "RUNNING")
	if err != nil {
		return fmt.Errorf("cannot read the tasks of ECS cluster %s in %s: %w", s.origin.Cluster, r.AWS.Config.Region, err)
	}
	s.tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *inspect.Task) bool { return t.Group != "service:"+s.origin.Service })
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
