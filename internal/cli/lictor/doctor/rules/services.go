package rules

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// services checks the tasks' registrations in the catalog, the proxies and the intentions for upstreams.
func services(r report, f *facts.Facts) {
	eachDeployment(r, f, func(r report, d *facts.Deployment) {
		switch {
		case d.Service() == "", d.Idle():
		case d.Stopped():
			if cause := lastStop(r, f, d); cause.exited {
				r.addResult(cause.Result)
			}
		default:
			earlyStart(r, d)
			if proxyWorks(r, f, d) {
				upstreams(r, f, d)
			}
		}
	})
	switch {
	case !f.ECS.Known():
		r.skip(finding.SkippedForAWSAccess, "cannot check the tasks that were not read from ECS")
	case r.isEmpty():
		r.ok("no service task is running")
	}
}

// earlyStart warns if the application of a running task has not waited for its proxy.
func earlyStart(r report, d *facts.Deployment) {
	for _, c := range d.Task.Containers {
		if c.Name == facts.ReadyContainer && hasFailed(c) {
			r.add(finding.ApplicationStartedEarly, values{"id": d.Task.ID(), "container": c.Name, "code": *c.ExitCode, "task": d.Name()})
		}
	}
}

// proxyWorks adds the result for the newest task, and reports whether its proxy accepts connections.
func proxyWorks(r report, f *facts.Facts, d *facts.Deployment) bool {
	instances, err := f.Services.Instances[d.Subject()].Get()
	id := catalog.ShortID(d.Task.ID())
	problem := containerProblem(r, d)
	switch own := ownInstance(d, instances); {
	case problem != nil:
	case own == nil && errors.Is(err, facts.ErrFiltered):
		r.skip(finding.SkippedForToken, "cannot read service %s: the token lacks permission", d.Service())
		return false
	case own == nil && err != nil:
		r.fail(err, "service %s", d.Service())
		return false
	case own == nil:
		problem = new(withLog(r, d, finding.TaskNotInCatalog, initContainer(d), values{}))
	case slices.ContainsFunc(own.Checks, func(c *api.HealthCheck) bool { return clusterdiag.Stopping(c.Output, f.Now) }):
		r.skip(finding.SkippedDuringChange, "task %s of %s is stopping", id, d.Service())
		return false
	default:
		problem = checkProblem(r, d, own.Checks)
	}

	switch revoked := f.Services.Revocations.Value()[d.Task.ID()]; {
	case problem == nil:
		r.ok("task %s of %s is in the catalog, and none of its checks is critical", id, d.Service())
	case !revoked.IsZero():
		r.add(finding.TaskRevoked, values{
			"id": id, "service": d.Service(), "time": At(revoked, f.Now), "cluster": d.Cluster, "task": d.Task.ID(),
		})
	default:
		unlessStarting(r, f, d, problem, slices.ContainsFunc(instances, getsCalls))
	}
	return problem == nil
}

// ownInstance returns the instance of the deployment's task, or nil.
func ownInstance(d *facts.Deployment, instances []*api.ServiceEntry) *api.ServiceEntry {
	for _, e := range instances {
		if strings.Contains(e.Service.ID+e.Node.Node, d.Task.ID()) {
			return e
		}
	}
	return nil
}

func isCritical(c *api.HealthCheck) bool { return c.Status == api.HealthCritical }

func getsCalls(e *api.ServiceEntry) bool { return !slices.ContainsFunc(e.Checks, isCritical) }

// containerProblem returns why the container of the proxy does not work, or nil.
func containerProblem(r report, d *facts.Deployment) *Result {
	for _, c := range d.Task.Containers {
		if !d.IsProxy(c.Name) || c.LastStatus == taskmeta.Running && c.HealthStatus != "UNHEALTHY" {
			continue
		}
		if c.LastStatus == taskmeta.Running {
			return new(withLog(r, d, finding.ProxyContainerUnhealthy, c.Name, values{}))
		}
		for _, init := range d.Task.Containers {
			if strings.HasSuffix(init.Name, "mesh-init") && (init.ExitCode == nil || *init.ExitCode != 0) {
				return new(withLog(r, d, finding.ProxyNotRegistered, init.Name, values{}))
			}
		}
		return new(withLog(r, d, finding.ProxyNotStarted, c.Name, values{}))
	}
	return nil
}

// checkProblem returns the result for the first critical check, or nil.
func checkProblem(r report, d *facts.Deployment, checks api.HealthChecks) *Result {
	i := slices.IndexFunc(checks, func(c *api.HealthCheck) bool { return isCritical(c) && reason.OfCheck(c.Output) != reason.PortUnused })
	if i < 0 && slices.ContainsFunc(checks, isCritical) {
		v := values{"name": d.Service(), "place": "in task " + catalog.ShortID(d.Task.ID()), "output": "it has never listened on its port"}
		return new(r.result(r.finding(finding.ApplicationPortUnused, v)))
	}
	if i < 0 {
		return nil
	}
	output := truncate(cmp.Or(checks[i].Output, "the check did not report a reason"))
	v := values{"check": strconv.Quote(checks[i].Name), "output": output}
	return new(withLog(r, d, finding.TaskCheckCritical, d.Definition.ContainerDefinitions[0].Name, v))
}

// unlessStarting adds the problem of a task that gets no calls. Unless a container has failed, it is unknown while the task is
// new, and then only a warning for as long as the servers allow for a slow start beside healthy instances.
func unlessStarting(r report, f *facts.Facts, d *facts.Deployment, problem *Result, othersGetCalls bool) {
	age := f.Now.Sub(time.Unix(int64(d.Task.CreatedAt), 0))
	result := *problem
	switch {
	case slices.ContainsFunc(d.Task.Containers, func(c awsapi.Container) bool { return c.HealthStatus == "UNHEALTHY" || hasFailed(c) }):
	case age.Abs() < clusterdiag.StartGrace:
		r.skip(finding.SkippedDuringChange, "task %s of %s has been starting for %v: check it again in two minutes",
			catalog.ShortID(d.Task.ID()), d.Service(), max(age, 0).Round(time.Second))
		return
	case othersGetCalls && age < clusterdiag.SlowStartLimit:
		result.Level = finding.Warning
	}
	r.addResult(result)
}

func initContainer(d *facts.Deployment) string {
	for _, c := range d.Definition.ContainerDefinitions {
		if strings.HasSuffix(c.Name, "mesh-init") || c.IsSidecar() {
			return c.Name
		}
	}
	return ""
}

// upstreams checks the intentions from a service to its upstreams.
func upstreams(r report, f *facts.Facts, d *facts.Deployment) {
	for _, u := range d.Calls() {
		switch access, err := f.Services.Intentions[u].Get(); {
		case err != nil:
			r.skipUnread(err, "cannot check whether %s may call %s", u.Source, u.Destination)
		case access.Allowed:
			r.ok("%s may call %s", u.Source, u.Destination)
		case isDecidedByRequest(u, access.Intentions):
			r.skip(finding.SkippedAsUndecidable,
				"whether %s may call %s depends on the request's path, headers or JWT: check one with lictor explain",
				u.Source, u.Destination)
		default:
			missing := finding.New(finding.UpstreamWithoutIntention, finding.OfService(u.Service),
				values{"service": u.Source, "upstream": u.Destination})
			missing.Source = d.Subject()
			missing.Blocks = true
			r.addFinding(missing)
		}
	}
}

// isDecidedByRequest reports whether the servers deny a connection only because its intention has L7 permissions or requires a JWT.
func isDecidedByRequest(u facts.Upstream, intentions []*api.Intention) bool {
	covers := func(pattern, name string) bool {
		return pattern == tenancy.Wildcard || strings.EqualFold(cmp.Or(pattern, tenancy.DefaultName), cmp.Or(name, tenancy.DefaultName))
	}
	for _, i := range intentions {
		inScope := covers(i.SourcePartition, cmp.Or(u.Partition, i.DestinationPartition)) && covers(i.SourceNS, u.Namespace)
		if i.SourcePeer == "" && inScope && covers(i.SourceName, u.Source) {
			return i.Action != api.IntentionActionDeny
		}
	}
	return false
}
