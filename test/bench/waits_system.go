package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const (
	teamSize     = 10 // services whose names begin alike, and which the map groups
	teamTasks    = 2  // of a service
	reportedRate = 5  // calls per second from a task to each upstream
)

// teamSystem is many small services with names. Each calls the first one and three neighbours. Their simulated tasks are in ECS.
type teamSystem struct {
	*fleet
	team     []*service
	started  int // services with tasks
	namePort int
}

// teamServices returns the services of the largest system, without their calls.
func teamServices() (all []*service) {
	for n := range slices.Max(waitSizes) {
		all = append(all, newService(fmt.Sprintf("team%d-app%d", n/teamSize, n%teamSize)))
	}
	return all
}

func (f *fleet) newTeamSystem() (*teamSystem, error) {
	ports, err := freeport.Take(1)
	if err != nil {
		return nil, err
	}
	return &teamSystem{fleet: f, namePort: ports[0]}, nil
}

func (s *teamSystem) grow(size int) {
	first := len(s.team)
	s.team = append(s.team, teamServices()[first:size]...)
	for n := max(first, 1); n < size; n++ {
		s.team[n].upstreams = append([]*service{s.team[0]}, s.team[n+1:min(n+groupSize, size)]...)
	}
}

func (s *teamSystem) writeServicesFile() (dir string, err error) {
	var text strings.Builder
	fmt.Fprintf(&text, "owner: bench\nservices:\n  %s: { calls: [%s] }\n  %[2]s: { protocol: tcp, port: %d }\n",
		callerName, calleeName, s.namePort)
	for _, service := range s.team {
		calls := strings.Join(serviceNames(service.upstreams), ", ")
		fmt.Fprintf(&text, "  %s: { protocol: http, port: %d, calls: [%s] }\n", service.name, s.namePort, calls)
	}
	dir = filepath.Join(s.dir, "mesh")
	return dir, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "services.yaml"), []byte(text.String()), 0o600))
}

// putEntries writes what the file yields.
func (s *teamSystem) putEntries() (err error) {
	put := func(entry object) {
		err = errors.Join(err, s.servers.operator(s.ctx, http.MethodPut, "/v1/config", entry, nil))
	}
	names := []object{{"Name": calleeName, "Port": s.namePort, "Service": calleeName}}
	sources := map[string][]object{}
	put(object{"Kind": "service-defaults", "Name": calleeName, "Protocol": "tcp"})
	for _, service := range s.team {
		put(object{"Kind": "service-defaults", "Name": service.name, "Protocol": "http"})
		names = append(names, object{"Name": service.name, "Port": s.namePort, "Service": service.name})
		for _, upstream := range service.upstreams {
			sources[upstream.name] = append(sources[upstream.name], object{"Name": service.name, "Action": "allow"})
		}
	}
	for name, list := range sources {
		put(object{"Kind": "service-intentions", "Name": name, "Sources": list})
	}
	put(object{"Kind": "proxy-defaults", "Name": "global", "Names": names})
	return err
}

// startTasks returns when the tasks of the new services have reported calls.
func (s *teamSystem) startTasks() error {
	template, err := s.definitionTemplate()
	if err != nil {
		return err
	}
	var group errgroup.Group
	group.SetLimit(concurrency)
	for _, service := range s.team[s.started:] {
		d, err := taskdef.Decode(bytes.ReplaceAll(template, []byte(s.team[0].name), []byte(service.name)))
		if err != nil {
			return err
		}
		s.aws.RegisterDefinition(awslocal.DemoAccount, region, d)
		for n := range teamTasks {
			t := s.newTask(service)
			service.tasks[n] = t
			group.Go(func() error { return s.failOn(s.startTask(t, d)) })
		}
	}
	s.started = len(s.team)
	return group.Wait()
}

// definitionTemplate returns the task definition of the first service, with the addresses of this machine.
func (s *teamSystem) definitionTemplate() ([]byte, error) {
	spec := realSpec{service: s.team[0].name}
	d, err := s.taskDefinition(spec, 8080)
	if err != nil {
		return nil, err
	}
	original := d.Containers[1].Environment[slices.IndexFunc(d.Containers[1].Environment, isConfig)].Value
	local, err := s.localConfig(original, "/consul", "127.0.0.1", spec, taskPorts{public: 20000, ready: 22000})
	if err != nil {
		return nil, err
	}
	document, err := json.Marshal(d.Document)
	return bytes.ReplaceAll(document, []byte(strconv.Quote(original)), []byte(strconv.Quote(local))), err
}

func isConfig(v taskdef.NameValue) bool { return v.Name == ecsconfig.EnvironmentVariable }

func (s *teamSystem) startTask(t *task, d *taskdef.Definition) error {
	spec := awslocal.TaskSpec{Role: d.TaskRoleARN, Family: d.Family, Cluster: ecsCluster, Region: region, IPv4: t.ip}
	for _, c := range d.Containers {
		spec.Containers = append(spec.Containers, c.Name)
	}
	running, err := s.aws.StartTask(spec)
	if err != nil {
		return err
	}
	t.id = running.ID
	upstreams := serviceNames(t.service.upstreams)
	report := func() error { return t.reportCalls(upstreams) }
	if err := inOrder(t.start, t.reportPassing, report); err != nil {
		return err
	}
	s.background.Go(func() { t.pollUntilError(reportInterval, report) })
	return nil
}

// reportCalls sends the reports of a sidecar whose calls all succeed.
func (t *task) reportCalls(upstreams []string) error {
	own := configentry.Service{Name: t.service.name, Scope: tenancy.Default}
	traffic := callstats.Traffic{Seconds: reportInterval.Seconds(), Requests: uint64(reportedRate * reportInterval.Seconds())}
	traffic.Latency[1] = uint32(traffic.Requests)
	calls := callstats.Report{Service: own.Name}
	for _, name := range upstreams {
		pair := callstats.Pair{Source: own, Destination: configentry.Service{Name: name, Scope: tenancy.Default}}
		calls.Calls = append(calls.Calls, callstats.Counts{Pair: pair, Made: traffic.Requests, Last: time.Now().UTC(), Traffic: traffic})
	}
	status := &callstats.Status{ID: t.proxyID(), Node: node, Proxy: callstats.BuiltInProxy, Inbound: traffic}

	const path = "/v1/agent/connect/calls"
	return errors.Join(t.healthSync.write(http.MethodPut, path, calls),
		t.healthSync.write(http.MethodPut, path, callstats.Report{Service: own.Name, Proxy: status}))
}
