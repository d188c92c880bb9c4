package attentionapi

import (
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxControllers is the limit for a partition.
const maxControllers = 100

type controllerReport struct {
	ecsstatus.Report
	Partition string
	Received  time.Time
	Owner     string // of the controller's list of task roles; "" if it logs in, and so has none
}

// SetControllerStatus replaces the report of a controller. It needs controller:write on its cluster, or acl:write in the partition.
func (a *API) SetControllerStatus(caller acl.Caller, partition string, report *ecsstatus.Report) error {
	root := tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName}
	if !caller.Allowed(root, acl.ControllerWrite, report.Cluster) {
		if err := caller.Require(root, acl.ACLWrite, ""); err != nil {
			return err
		}
	}
	if err := report.Validate(); err != nil {
		return err
	}
	received := controllerReport{Report: *report, Partition: partition, Received: a.Time().UTC()}
	switch {
	case caller.AccessorID == leader.ControlPlaneAccessor:
		received.Owner = access.PlaneOwner
	case caller.Allowed(root, acl.ACLWrite, ""):
		received.Owner = report.Command + " of " + report.Cluster
	}
	return a.History.setController(received)
}

// RunningControllers returns the controllers of all partitions that have a current report and a list of task roles.
func (a *API) RunningControllers() (running []access.Controller) {
	h := a.History
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.controllers {
		c := clusterdiag.Controller{Received: r.Received}
		if r.Owner != "" && c.Current(a.Time()) {
			running = append(running, access.Controller{Partition: r.Partition, Owner: r.Owner})
		}
	}
	return running
}

// putControllerStatus handles PUT /v1/operator/controller-status.
func (a *API) putControllerStatus(r *httpserver.Request) (any, error) {
	var report ecsstatus.Report
	if err := r.DecodeReport(&report); err != nil {
		return nil, err
	}
	return true, a.SetControllerStatus(r.Caller, r.Scope.Partition, &report)
}

func (h *History) setController(report controllerReport) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	others := 0
	for n, r := range h.controllers {
		if r.Partition != report.Partition {
			continue
		}
		if r.Cluster == report.Cluster && r.Command == report.Command {
			h.controllers[n] = report
			return nil
		}
		others++
	}
	if others >= maxControllers {
		return errs.Errorf(errs.Throttled, "the partition has reports of %d controllers, which is the maximum", others)
	}
	h.controllers = append(h.controllers, report)
	return nil
}

// forgetControllers removes the partition's controllers without tasks a day after their last report.
func (l *request) forgetControllers() {
	h := l.History
	h.mu.Lock()
	defer h.mu.Unlock()
	h.controllers = slices.DeleteFunc(h.controllers, func(r controllerReport) bool {
		return r.Partition == l.scope.Partition && l.facts.Now.Sub(r.Received) > tracker.Retention && !l.hasTasks(&r)
	})
}

// controllerReports returns the reports of the partition.
func (l *request) controllerReports() []controllerReport {
	h := l.History
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.controllers), func(r controllerReport) bool { return r.Partition != l.scope.Partition })
}

// runsIn reports whether an instance is a task of the ECS cluster with an ARN.
func runsIn(cluster string, i *catalog.Instance) bool {
	return i.Node == cluster || strings.HasPrefix(i.Meta["task-arn"], strings.Replace(cluster, ":cluster/", ":task/", 1)+"/")
}

// hasTasks reports whether any task depends on a controller. Those without a client agent share the node of their ECS cluster.
func (l *request) hasTasks(r *controllerReport) bool {
	return slices.ContainsFunc(l.facts.Instances, func(i clusterdiag.Instance) bool {
		return runsIn(r.Cluster, i.Instance) && (i.Node == r.Cluster) == (r.Command == "controller")
	})
}

func (l *request) controllers(c *Concern) error {
	if !l.hasPermission(c, l.scope.PartitionRoot(), acl.ACLRead) {
		return nil
	}
	for _, r := range l.controllerReports() {
		fact := clusterdiag.Controller{Report: r.Report, Received: r.Received, HasTasks: l.hasTasks(&r)}
		l.facts.Controllers = append(l.facts.Controllers, fact)
	}
	return nil
}

// deployments uses the facts of controllers. Without their reports the servers know nothing of stopped tasks.
func (l *request) deployments(c *Concern) (err error) {
	if l.ECSDeployments != nil {
		l.facts.DeploymentProblems = l.ECSDeployments.Problems(l.scope.Partition)
		if l.facts.Deployments, err = l.ECSDeployments.Views(l.tx, l.scope.Partition); err != nil {
			return err
		}
	}
	if !l.hasPermission(c, l.scope.PartitionRoot(), acl.ACLRead) {
		return nil
	}
	unreported := func(i clusterdiag.Instance) bool {
		return i.Meta["task-arn"] != "" && !i.IsMirror() && !slices.ContainsFunc(l.facts.Controllers, func(r clusterdiag.Controller) bool {
			return r.Current(l.facts.Now) && runsIn(r.Cluster, i.Instance)
		})
	}
	if slices.ContainsFunc(l.facts.Instances, unreported) {
		c.Unknown = "no controller reports the stopped tasks of some ECS clusters; 'lictor doctor' reads them from ECS"
	}
	return nil
}
