package collect

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// registeredARN matches the ARN of a task, with its region, account and ECS cluster. Services choose what they register.
var registeredARN = regexp.MustCompile(`^arn:[a-z-]+:ecs:([a-z]+(?:-[a-z]+)+-\d+):(\d{12}):task/([\w-]+)/[\w-]+$`)

// ReadReview reads the facts of -security, and needs no check before it. The region "" is that of a registered task.
func (c *Collector) ReadReview(ctx context.Context, region string) {
	r := &c.Facts.Review
	c.connectServers(ctx)
	if c.Facts.Servers.Invalid != nil {
		return
	}
	r.Report = facts.Of(get[review.Report](ctx, c.Servers, review.Path, nil))
	report, err := r.Report.Get()
	if err != nil {
		return
	}
	for _, partition := range report.Partitions {
		onceFor(&r.Methods, partition, func() (methods []facts.Read[*api.ACLAuthMethod], err error) {
			listed, err := c.methodsIn(ctx, partition)
			for _, entry := range listed {
				m, _, err := c.Servers.Client.ACL().AuthMethodRead(entry.Name, queryOptions(ctx, partition, entry.Namespace))
				methods = append(methods, facts.Of(m, err))
			}
			return methods, err
		})
	}
	r.TaskRoles = knownRoles(r.Methods, report.TaskRoles)
	c.readRegistered(ctx, report.Proxies, region)
	for _, role := range r.TaskRoles {
		if c.Facts.AWS.IsOf(role.Account) {
			c.readRole(ctx, role.Name)
		}
	}
	for _, p := range report.Privileges {
		if role, isRole := taskrole.ParseRole(p.Who); isRole && c.Facts.AWS.IsOf(role.Account) {
			c.readRole(ctx, role.Name)
		}
	}
}

// knownRoles returns the roles that methods list, and the others of a report. 0.7.0 requires the former: its reports have no roles.
func knownRoles(methods map[string]facts.Read[[]facts.Read[*api.ACLAuthMethod]], reported []string) (roles []facts.KnownRole) {
	seen := map[string]bool{}
	add := func(role taskrole.Role, listed bool) {
		if key := role.Account + strings.ToLower(role.Name); !seen[key] {
			seen[key] = true
			roles = append(roles, facts.KnownRole{Role: role, Listed: listed})
		}
	}
	for _, partition := range methods {
		for _, method := range partition.Value() {
			if method.Value() == nil { // the review reports its error
				continue
			}
			for _, entry := range taskrole.ListedIn(method.Value().Config) {
				add(entry.Role, true)
			}
		}
	}
	for _, arn := range reported {
		if role, isRole := taskrole.ParseRole(arn); isRole {
			add(role, false)
		}
	}
	return roles
}

// readRegistered reads the tasks of proxies. It starts from the catalog, so it includes no task of another mesh, and lists none.
func (c *Collector) readRegistered(ctx context.Context, proxies []review.Proxy, region string) {
	r := &c.Facts.Review
	r.Proxies = map[facts.ECSCluster][]review.Proxy{}
	for _, p := range proxies {
		parts := registeredARN.FindStringSubmatch(p.TaskARN)
		if parts == nil {
			r.OutsideECS = append(r.OutsideECS, p)
			continue
		}
		cluster := facts.ECSCluster{Region: parts[1], Account: parts[2], Name: parts[3]}
		r.Proxies[cluster] = append(r.Proxies[cluster], p)
		region = cmp.Or(region, cluster.Region)
	}
	if len(r.Proxies) > 0 || len(r.TaskRoles) > 0 {
		c.identify(ctx, region, "")
	}

	var roles []string
	for cluster, proxies := range r.Proxies {
		tasks, err := onceFor(&r.Tasks, cluster, func() ([]facts.RegisteredTask, error) { return c.tasksOf(ctx, cluster, proxies) }).Get()
		if err != nil {
			continue
		}
		var ids []string
		for _, t := range tasks {
			if t.Task != nil {
				ids = append(ids, t.Task.NetworkInterface())
				roles = append(roles, taskmeta.ResourceName(t.Definition.TaskRoleARN))
			}
		}
		onceFor(&r.EC2, cluster, func() (inspect.Network, error) {
			return c.withInterfaces(ctx, inspect.Network{}, cluster.Region, "network-interface-id", ids)
		})
	}
	for _, name := range distinct(roles) {
		c.readRole(ctx, name)
	}
}

// tasksOf returns the tasks of proxies. ECSClient.DescribeTasks would drop their overrides.
func (c *Collector) tasksOf(ctx context.Context, cluster facts.ECSCluster, proxies []review.Proxy) (all []facts.RegisteredTask, err error) {
	if err := c.Facts.AWS.CheckAccount(cluster.Account); err != nil {
		return nil, err
	}
	var arns []string
	for _, p := range proxies {
		arns = append(arns, p.TaskARN)
	}
	byARN := map[string]*overriddenTask{}
	for batch := range slices.Chunk(distinct(arns), awsapi.ECSBatch) {
		in := map[string]any{"cluster": cluster.Name, "tasks": batch}
		var out struct{ Tasks []overriddenTask }
		if err := c.AWS.call(ctx, "ecs", cluster.Region, awsapi.ECS+"DescribeTasks", in, &out); err != nil {
			return nil, err
		}
		for _, t := range out.Tasks {
			byARN[t.TaskARN] = &t
		}
	}

	for _, p := range proxies {
		switch t := byARN[p.TaskARN]; {
		case t == nil:
			all = append(all, facts.RegisteredTask{Proxy: p})
		case t.Stopped().IsZero():
			definition, err := c.definition(ctx, cluster.Region, t.TaskDefinitionARN)
			if err != nil {
				return all, err
			}
			all = append(all, facts.RegisteredTask{Proxy: p, Task: &t.Task, Definition: t.apply(*definition)})
		}
	}
	return all, nil
}

// overriddenTask is a task with the overrides of RunTask.
type overriddenTask struct {
	inspect.Task
	Overrides struct {
		TaskRoleARN        string
		ContainerOverrides []taskdef.Container
	}
}

// apply returns the definition as the task runs it.
func (t *overriddenTask) apply(d inspect.Definition) inspect.Definition {
	d.TaskRoleARN, d.ContainerDefinitions = cmp.Or(t.Overrides.TaskRoleARN, d.TaskRoleARN), slices.Clone(d.ContainerDefinitions)
	for _, o := range t.Overrides.ContainerOverrides {
		if i := slices.IndexFunc(d.ContainerDefinitions, func(c taskdef.Container) bool { return c.Name == o.Name }); i >= 0 {
			c := &d.ContainerDefinitions[i]
			c.Environment = slices.Concat(c.Environment, o.Environment)
			c.EnvironmentFiles = slices.Concat(c.EnvironmentFiles, o.EnvironmentFiles)
			if len(o.Command) > 0 {
				c.Command = o.Command
			}
		}
	}
	return d
}
