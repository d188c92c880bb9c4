package rules

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
)

// ecsTasks checks that the selected tasks and their controllers run, and reports stopped ones with the reason.
func ecsTasks(r report, f *facts.Facts) {
	e := &f.ECS
	if !f.AWS.Identified() {
		r.skip(finding.SkippedForAWSAccess, "no AWS credentials")
		return
	}
	if err := e.Clusters.Err(); err != nil {
		r.fail(err, "cannot list the ECS tasks in %s", f.AWS.Region.Value())
		return
	}
	if f.Options.Role == "" {
		for _, family := range e.Undefined {
			r.aboutThe(finding.AboutTaskDefinition, family).skip(finding.SkippedAsUndecidable,
				"cannot check the tasks of %s: ECS no longer has their task definition", family)
		}
	}
	if len(e.Denied) > 0 {
		r.skip(finding.SkippedForAWSAccess, "cannot read tasks %s: the AWS credentials need ecs:ListClusters, ecs:ListTasks, "+
			"ecs:DescribeTasks and ecs:DescribeTaskDefinition", inspect.FirstItems(e.Denied))
	} else if len(e.Selected) == 0 {
		noTasks(r, f)
	}

	checked := map[string]bool{} // the ECS clusters
	for _, d := range e.Selected {
		if f.IsFinished(d) {
			r.aboutService(d).ok("no task of %s runs in ECS cluster %s: the last one stopped %s: %s",
				d.Definition.Family, d.Cluster, At(d.Task.Stopped(), f.Now), d.Task.StoppedReason)
			continue
		}
		sidecarDefinition(r.aboutDefinition(d), d)
		cpuShares(r.aboutDefinition(d), d)
		taskState(r.aboutService(d), f, d)
		if d.Config != nil && d.Config.Dataplane && !checked[d.Cluster] {
			checked[d.Cluster] = true
			controller(r.aboutThe(finding.AboutECSCluster, d.Cluster), f, d)
		}
	}
}

// noTasks names the region where tasks run according to the catalog, if that is another one.
func noTasks(r report, f *facts.Facts) {
	what := "mesh task"
	if f.Options.Role != "" {
		what = "task of " + f.Options.Role
		r = r.aboutThe(finding.AboutRole, f.Options.Role)
	}
	region := f.AWS.Region.Value()
	where := "in " + region + ", where no ECS cluster has tasks"
	if clusters := f.ECS.Clusters.Value(); len(clusters) > 0 {
		where = "in ECS cluster " + inspect.FirstItems(clusters) + " in " + region
	}
	switch other := otherRegion(f.ECS.Nodes[""].Value(), region); {
	case other != "":
		r.about(thisMachine).add(finding.TasksInOtherRegion, values{"tasks": what, "region": region, "other": other})
	case f.Options.Role == "":
		r.ok("no running or recently stopped %s found %s", what, where)
	default:
		r.add(finding.TasksNotFound, values{"tasks": what, "place": where})
	}
}

// otherRegion returns the region in the names of the nodes of ECS clusters, "" if any is in the own region.
func otherRegion(nodes []*api.Node, own string) (other string) {
	for _, n := range nodes {
		cluster, err := arn.Parse(n.Node)
		if err != nil || cluster.Service != "ecs" {
			continue
		}
		if cluster.Region == own {
			return ""
		}
		other = cluster.Region
	}
	return other
}

// controller checks that the ECS cluster of a deployment has a running controller, required by tasks without a client agent.
func controller(r report, f *facts.Facts, d *facts.Deployment) {
	switch c, family := f.ECS.Controllers[d.Cluster], f.ECS.ControlledBy(d.Cluster); {
	case family != "":
		r.ok("the leader of the servers %s does the controller's work for ECS cluster %s", family, d.Cluster)
	case c == nil:
		absentController(r, f, d)
	case c.Stopped():
		r.addResult(stopCauseOf(r, c, "the controller of ECS cluster "+d.Cluster+" stopped "+At(c.Task.Stopped(), f.Now)).Result)
	case c.Task.LastStatus != taskmeta.Running:
		r.skip(finding.SkippedDuringChange, "the controller of ECS cluster %s is %s", d.Cluster, c.Task.LastStatus)
	default:
		r.ok("the controller of ECS cluster %s is running", d.Cluster)
	}
}

// absentController reports an ECS cluster without a controller's task, if it is known to need one.
func absentController(r report, f *facts.Facts, d *facts.Deployment) {
	partition, _ := d.Config.Scope()
	nodes, err := f.ECS.Nodes[partition].Get()
	prefix, _, _ := strings.Cut(d.Task.TaskARN, ":task/")
	needsNone := func(n *api.Node) bool {
		return n.Node == prefix+":cluster/"+d.Cluster && n.Meta[catalog.MetaController] == catalog.NoController
	}
	switch unknown := "cannot check whether ECS cluster " + d.Cluster + " needs a controller"; {
	case !f.Servers.Up():
		r.skip(finding.SkippedWithoutServers, "%s: the servers are unavailable", unknown)
	case slices.ContainsFunc(nodes, needsNone):
		r.skip(finding.SkippedAsUnneeded, "the node of ECS cluster %s is registered without a controller", d.Cluster)
	case err != nil:
		r.skipUnread(err, "%s", unknown)
	case !f.ECS.Known():
		r.skip(finding.SkippedForAWSAccess, "%s: servers that do its work may run in an unreadable ECS cluster", unknown)
	default:
		for _, other := range f.ECS.Deployments {
			if other.Cluster == d.Cluster && other.Config.Dataplane {
				r.affects = append(r.affects, other.Subject())
			}
		}
		r.add(finding.ControllerMissing, values{"cluster": d.Cluster, "quoted_cluster": shellquote.Quote(d.Cluster)})
	}
}

// taskState reports whether tasks run, and keep running. A container that has exited by itself is left to the check services, since
// the checks in between may find the reason.
func taskState(r report, f *facts.Facts, d *facts.Deployment) {
	if d.Idle() {
		r.skip(finding.SkippedDuringChange, "no task of %s runs in ECS cluster %s, as planned: the last one stopped %s: %s",
			d.Definition.Family, d.Cluster, At(d.Task.Stopped(), f.Now), d.Task.StoppedReason)
	} else if d.Stopped() {
		if cause := lastStop(r, f, d); !cause.exited || d.Config == nil {
			r.addResult(cause.Result)
		}
	}

	r = r.fromHere()
	repeatedFailures(r, f, d)
	switch {
	case d.Stopped():
	case d.Task.LastStatus != taskmeta.Running:
		r.skip(finding.SkippedDuringChange, "a task of %s is %s in ECS cluster %s", d.Name(), d.Task.LastStatus, d.Cluster)
	case r.isEmpty():
		r.ok("a task of %s is %s in ECS cluster %s", d.Name(), d.Task.LastStatus, d.Cluster)
	}
}

// repeatedFailures reports the revisions of a family whose tasks keep failing, also while another task runs or starts. The servers apply
// the same rule to the reports of controllers, but lack the task definition for a specific remedy.
func repeatedFailures(r report, f *facts.Facts, d *facts.Deployment) {
	stopped := map[string]*awsapi.Task{}
	for _, t := range d.Former {
		stopped[t.ID()] = (*awsapi.Task)(t)
	}
	cluster := clusterdiag.ECSCluster{Name: d.Cluster, Failures: ecsstatus.Failures(slices.Collect(maps.Values(stopped)))}
	for _, failure := range clusterdiag.FailedTasks(cluster, f.Now) {
		last := *d
		last.Task = (*inspect.Task)(stopped[failure.Registration.ID])
		cause := stopCauseOf(r, &last, "")
		sameDefinition := last.Task.TaskDefinitionARN == d.Task.TaskDefinitionARN

		result := r.result(failure)
		result.kind = attentionapi.Deployments
		result.origin = "ECS"
		result.Remedy = failure.Remedy // its command runs the doctor
		if code := cause.Finding.Code; code == finding.ContainerExited || sameDefinition && code != finding.StoppedForOtherReason {
			result.Remedy = cause.Remedy
		}
		r.addResult(result)
	}
}

// taskTags reports running tasks of the mesh without the tags of their definition. acl-controller creates the namespaces in these tags.
// ECS copies tags only if the service or task is started with propagateTags.
func taskTags(r report, f *facts.Facts) {
	cluster := f.Cluster()
	switch {
	case !f.AWS.Identified():
		r.skip(finding.SkippedForAWSAccess, "no AWS credentials")
		return
	case cluster == "":
		r.skip(finding.SkippedForInput, "cannot check the tags of tasks: select their ECS cluster with -cluster")
		return
	}

	r = r.aboutThe(finding.AboutECSCluster, taskmeta.ResourceName(cluster))
	running, err := f.ECS.TasksIn(taskmeta.ResourceName(cluster), taskmeta.Running)
	untagged, tagged := facts.Untagged(running)
	for _, name := range slices.Sorted(maps.Keys(untagged)) {
		definition := f.ECS.Definitions[name]
		err = cmp.Or(err, definition.Err())
		if err == nil && facts.HasMeshTag(definition.Value().Tags) {
			droppedTags(r, cluster, untagged[name])
		}
	}
	switch {
	case inspect.AccessDenied(err):
		r.skip(finding.SkippedForAWSAccess, "cannot read the tasks of cluster %s: the AWS credentials need ecs:ListTasks, "+
			"ecs:DescribeTasks and ecs:DescribeTaskDefinition", cluster)
	case err != nil:
		r.fail(err, "cannot read the tasks of cluster %s", cluster)
	case r.isEmpty():
		r.ok("checked %s in ECS cluster %s: no task is missing the tag consul.hashicorp.com/mesh that its task definition sets",
			plural.Count(tagged, "task"), cluster)
	}
}

func droppedTags(r report, cluster string, t *inspect.Task) {
	code := finding.TaskDropsTags
	service, ofService := strings.CutPrefix(t.Group, "service:")
	if ofService {
		code = finding.ServiceDropsTags
	}
	definition := taskmeta.ResourceName(t.TaskDefinitionARN)
	r.aboutThe(finding.AboutTaskDefinition, definition).add(code, values{"task": definition, "cluster": cluster, "service": service})
}
