package collect

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/ecsserver"
)

// readECS reads the tasks of the mesh, and selects those that later steps examine.
func (c *Collector) readECS(ctx context.Context) {
	f, e := c.Facts, &c.Facts.ECS
	if !f.AWS.Identified() {
		return
	}
	clusters, found, err := c.listDeployments(ctx)
	if inspect.AccessDenied(err) {
		e.Denied = []string{"in " + c.AWS.Config.Region}
		err = nil
	}
	e.Clusters = facts.Of(clusters, err)
	if err != nil {
		return
	}

	e.Controllers = map[string]*facts.Deployment{}
	for _, d := range found {
		if !d.Controller() {
			c.selectDeployment(d)
		} else if have := e.Controllers[d.Cluster]; have == nil || have.Stopped() && !d.Stopped() {
			e.Controllers[d.Cluster] = d
		}
	}

	if len(e.Selected) == 0 { // the catalog may show the region of the tasks
		c.readNodes(ctx, "")
	}
	for _, d := range e.Deployments {
		if d.Config.Dataplane && e.Controllers[d.Cluster] == nil && e.ControlledBy(d.Cluster) == "" { // its node may need none
			partition, _ := d.Config.Scope()
			c.readNodes(ctx, partition)
		}
	}
}

func (c *Collector) selectDeployment(d *facts.Deployment) {
	role, e := c.config.Role, &c.Facts.ECS
	names := []string{"", d.Role(), d.Registered(), lictor.ServiceName(d.Definition.Family)}
	sidecar := d.Definition.Sidecar() // its variable names the service even if another one is invalid
	isSelected := slices.Contains(names, role) || sidecar != nil && strings.EqualFold(sidecar.Getenv(ecsconfig.ServiceVariable), role)
	if !isSelected {
		return
	}
	e.Selected = append(e.Selected, d)
	if d.Config != nil && !c.Facts.IsFinished(d) {
		e.Deployments = append(e.Deployments, d)
	}
}

func (c *Collector) readNodes(ctx context.Context, partition string) {
	if c.Facts.Servers.Up() {
		onceFor(&c.Facts.ECS.Nodes, partition, func() ([]*api.Node, error) {
			nodes, meta, err := c.Servers.Client.Catalog().Nodes(queryOptions(ctx, partition, ""))
			return nodes, c.incomplete(meta, err)
		})
	}
}

// listDeployments returns the names of the ECS clusters to check, and the deployments in those that may be read.
func (c *Collector) listDeployments(ctx context.Context) (clusters []string, all []*facts.Deployment, err error) {
	client, err := c.AWS.ecs(ctx, "")
	if err != nil {
		return nil, nil, err
	}
	arns := []string{c.config.Cluster}
	if c.config.Cluster == "" {
		if arns, err = client.ListClusters(ctx); err != nil {
			return nil, nil, err
		}
	}
	for _, one := range arns {
		cluster := taskmeta.ResourceName(one)
		found, err := c.deploymentsIn(ctx, cluster)
		if inspect.AccessDenied(err) { // permissions can differ by cluster
			c.Facts.ECS.Denied = append(c.Facts.ECS.Denied, "in ECS cluster "+cluster)
		} else if err != nil {
			return nil, nil, err
		}
		clusters = append(clusters, cluster)
		all = append(all, found...)
	}
	return clusters, all, nil
}

// deploymentsIn returns a deployment for each task family of the mesh in a cluster.
func (c *Collector) deploymentsIn(ctx context.Context, cluster string) (found []*facts.Deployment, err error) {
	e := &c.Facts.ECS
	newest := map[string]*facts.Deployment{}
	for _, status := range []string{taskmeta.Running, taskmeta.Stopped} {
		tasks, err := c.tasks(ctx, cluster, status)
		if err != nil {
			return nil, err
		}
		for _, t := range tasks {
			d := newest[t.Family()]
			if d == nil {
				d = &facts.Deployment{Cluster: cluster, Task: t}
				newest[t.Family()] = d
			}
			if cmp.Or(cmp.Compare(rank(t), rank(d.Task)), cmp.Compare(t.CreatedAt, d.Task.CreatedAt)) > 0 {
				d.Task = t
			}
			if status == taskmeta.Stopped {
				d.Former = append(d.Former, t)
				e.Stopped = append(e.Stopped, t)
			}
		}
	}

	for _, family := range slices.Sorted(maps.Keys(newest)) {
		d := newest[family]
		definition, err := c.definition(ctx, "", d.Task.TaskDefinitionARN)
		if err != nil {
			return found, err
		}
		if len(definition.ContainerDefinitions) == 0 && !d.Stopped() {
			e.Undefined = append(e.Undefined, family)
		}
		d.Definition = *definition
		d.Config = definition.MeshConfig()
		c.recordControlPlane(d)
		if d.Config != nil || d.Controller() || definition.Sidecar() != nil {
			found = append(found, d)
		}
	}
	return found, nil
}

// tasks returns the tasks of a cluster with the desired status RUNNING or STOPPED. ECS lists stopped tasks for an hour.
func (c *Collector) tasks(ctx context.Context, cluster, status string) ([]*inspect.Task, error) {
	filter := awsapi.TaskFilter{Cluster: cluster, DesiredStatus: status}
	return untilRead(&c.Facts.ECS.Tasks, filter, func() (tasks []*inspect.Task, err error) {
		client, err := c.AWS.ecs(ctx, "")
		if err != nil {
			return nil, err
		}
		found, err := client.Tasks(ctx, filter)
		for _, t := range found {
			tasks = append(tasks, (*inspect.Task)(t))
		}
		return tasks, err
	})
}

// definition returns a task definition. A deleted one is empty.
func (c *Collector) definition(ctx context.Context, region, arn string) (*inspect.Definition, error) {
	return untilRead(&c.Facts.ECS.Definitions, arn, func() (*inspect.Definition, error) {
		client, err := c.AWS.ecs(ctx, region)
		if err != nil {
			return nil, err
		}
		definition := &inspect.Definition{}
		tags, err := client.DescribeTaskDefinition(ctx, arn, definition)
		if err != nil && !lictor.IsErrorCode(err, "ClientException") {
			return nil, err
		}
		definition.Tags = tags
		return definition, nil
	})
}

// rank ranks the tasks of a family: running tasks first, then stopped tasks. A task that ECS has started after a
// stopped task has no result until the first container runs.
func rank(t *inspect.Task) int {
	switch {
	case !t.Stopped().IsZero():
		return 1
	case t.LastStatus == "RUNNING",
		slices.ContainsFunc(t.Containers, func(c awsapi.Container) bool { return c.LastStatus != "PENDING" && c.LastStatus != "" }):
		return 2
	}
	return 0
}

// recordControlPlane records the ECS clusters and the address of a running deployment of the Terraform module control-plane.
func (c *Collector) recordControlPlane(d *facts.Deployment) {
	e := &c.Facts.ECS
	for _, container := range d.Definition.ContainerDefinitions {
		var config ecsserver.PlaneConfig
		if d.Stopped() || json.Unmarshal([]byte(container.Getenv(ecsserver.PlaneVariable)), &config) != nil {
			continue
		}
		for _, cluster := range config.Controller {
			e.Controlled = append(e.Controlled, facts.ControlledCluster{
				Name: taskmeta.ResourceName(cluster.ARN), Servers: d.Definition.Family, RolePath: cluster.RolePath,
			})
		}
		if addr := d.Task.Address(); addr != "" {
			e.ManagedServers = append(e.ManagedServers, facts.ManagedServer{Host: config.DNSName, Addr: addr})
		}
		return
	}
}

// readTags reads the definitions of the running tasks without the tag of the mesh, until a request fails.
func (c *Collector) readTags(ctx context.Context) {
	if c.Facts.Cluster() == "" || !c.Facts.AWS.Identified() {
		return
	}
	running, _ := c.tasks(ctx, taskmeta.ResourceName(c.Facts.Cluster()), taskmeta.Running) // the rule reports the error
	untagged, _ := facts.Untagged(running)
	for _, arn := range slices.Sorted(maps.Keys(untagged)) {
		if _, err := c.definition(ctx, "", arn); err != nil {
			return
		}
	}
}

// readServices reads the registrations of the running deployments, and the intentions for their upstreams.
func (c *Collector) readServices(ctx context.Context) {
	s := &c.Facts.Services
	c.readServicesAhead(ctx)
	for d := range c.deployments(ctx, facts.CheckServices) {
		if d.Service() == "" || d.Stopped() {
			continue
		}
		c.readRevocations(ctx)
		onceFor(&s.Instances, d.Subject(), func() ([]*api.ServiceEntry, error) { return c.instancesOf(ctx, d) })
		for _, u := range d.Calls() {
			onceFor(&s.Intentions, u, func() (facts.Access, error) { return c.accessTo(ctx, u) })
		}
	}
}

func (c *Collector) readServicesAhead(ctx context.Context) {
	first := map[configentry.Service]*facts.Deployment{}
	var calls []facts.Upstream
	for _, d := range slices.Backward(c.Facts.ECS.Deployments) {
		if d.Service() != "" && !d.Stopped() {
			first[d.Subject()] = d
			calls = append(calls, d.Calls()...)
		}
	}
	s := &c.Facts.Services
	readAhead(ctx, &s.Instances, slices.Collect(maps.Keys(first)),
		func(ctx context.Context, service configentry.Service) ([]*api.ServiceEntry, error) {
			return c.instancesOf(ctx, first[service])
		})
	readAhead(ctx, &s.Intentions, calls, c.accessTo)
}

func (c *Collector) instancesOf(ctx context.Context, d *facts.Deployment) ([]*api.ServiceEntry, error) {
	partition, namespace := d.Config.Scope()
	instances, meta, err := c.Servers.Client.Health().Service(d.Service(), "", false, queryOptions(ctx, partition, namespace))
	return instances, c.incomplete(meta, err)
}

func (c *Collector) accessTo(ctx context.Context, u facts.Upstream) (facts.Access, error) {
	q := queryOptions(ctx, u.Partition, u.Namespace)
	allowed, _, err := c.Servers.Client.Connect().IntentionCheck(&api.IntentionCheck{Source: u.Source, Destination: u.Destination}, q)
	if err != nil || allowed {
		return facts.Access{Allowed: allowed}, err
	}
	match := &api.IntentionMatch{By: api.IntentionMatchDestination, Names: []string{u.Destination}}
	found, _, err := c.Servers.Client.Connect().IntentionMatch(match, q)
	return facts.Access{Intentions: found[u.Destination]}, err
}

func (c *Collector) readRevocations(ctx context.Context) map[string]time.Time {
	return once(&c.Facts.Services.Revocations, func() (map[string]time.Time, error) {
		found, err := get[revocation.List](ctx, c.Servers, revocation.Path, nil)
		times := map[string]time.Time{}
		for _, r := range found.Records {
			times[r.Task] = r.Time
		}
		return times, err
	}).Value()
}
