package attentionapi

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// reportTTL is the age at which a report is overdue. A controller sends one every 20 s.
	reportTTL = time.Minute
	// controllerDelay lets a controller repeat a round, or report to a new leader.
	controllerDelay = 28 * time.Second
	maxControllers  = 100 // of a partition
)

type controllerReport struct {
	ecsstatus.Report
	Partition string
	Received  time.Time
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
	return a.History.setController(controllerReport{*report, partition, a.Time().UTC()})
}

// putControllerStatus handles PUT /v1/operator/controller-status.
func (a *API) putControllerStatus(r *httpserver.Request) (any, error) {
	var report ecsstatus.Report
	if err := r.Decode(httpserver.DecodeFailed, &report); err != nil {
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

// controllerReports returns the reports of the partition. It forgets a controller without tasks a day after its last report.
func (l *request) controllerReports() []controllerReport {
	h := l.History
	h.mu.Lock()
	defer h.mu.Unlock()
	h.controllers = slices.DeleteFunc(h.controllers, func(r controllerReport) bool {
		return r.Partition == l.scope.Partition && l.now.Sub(r.Received) > retention && !l.hasTasks(&r)
	})
	return slices.DeleteFunc(slices.Clone(h.controllers), func(r controllerReport) bool { return r.Partition != l.scope.Partition })
}

// runs reports whether an instance is a task of the controller's ECS cluster.
func (r *controllerReport) runs(i *catalog.Instance) bool {
	return i.Node == r.Cluster || strings.HasPrefix(i.Meta["task-arn"], strings.Replace(r.Cluster, ":cluster/", ":task/", 1)+"/")
}

// hasTasks reports whether any task depends on a controller. Those without a client agent share the node of their ECS cluster.
func (l *request) hasTasks(r *controllerReport) bool {
	return slices.ContainsFunc(l.instances, func(i *catalog.Instance) bool {
		return r.runs(i) && (i.Node == r.Cluster) == (r.Command == "controller")
	})
}

// controllers reports controllers without a recent successful round.
func (l *request) controllers(c *Concern) error {
	root := l.scope.PartitionRoot()
	if !l.hasPermission(c, root, acl.ACLRead) {
		return nil
	}
	const effect = "Tasks that were killed keep their tokens and stay registered"
	for _, r := range l.controllerReports() {
		cluster := taskmeta.ResourceName(r.Cluster)
		name := fmt.Sprintf("The %s of ECS cluster %s", r.Command, cluster)
		item := Item{
			Severity: Failure, Scope: root, Last: r.Received, Command: shellquote.Command("lictor", "doctor", "-cluster", cluster),
			key: r.Cluster + " " + r.Command, needs: []need{{Scope: root, Permission: acl.ACLRead}}, delay: controllerDelay,
		}
		switch {
		case l.now.Sub(r.Received) > reportTTL:
			item.Headline = name + " has no recent round"
			item.What = fmt.Sprintf("%s has not reported a round since %s. %s", name, r.Received.Format(time.RFC3339), effect)
			item.Remedy = "check that it runs, reaches the servers and has a valid token"
			if !l.hasTasks(&r) {
				item.Severity, item.Remedy = Warning, item.Remedy+". If you have removed it, this warning ends after a day"
			}
		case r.Error != "":
			item.Headline, item.What = name+" fails", name+" cannot complete its rounds: "+r.Error
			item.Remedy = "read its log, and check the permissions of its task role and its token"
		default:
			continue
		}
		c.add(item)
	}
	return nil
}

// deployments reports the crash loops that controllers have found.
func (l *request) deployments(c *Concern) error {
	root, listed := l.scope.PartitionRoot(), map[string]bool{}
	// ECS does not know the task's service, so its permission cannot apply.
	if !l.hasPermission(c, root, acl.ACLRead) {
		return nil
	}
	for _, r := range l.controllerReports() {
		for _, loop := range r.CrashLoops {
			key := r.Cluster + " " + loop.Headline()
			if listed[key] || l.now.Sub(r.Received) > reportTTL+controllerDelay {
				continue
			}
			listed[key] = true
			c.add(Item{
				Severity: Failure, Scope: root, Headline: loop.Headline(), What: loop.String(), Since: loop.First, Last: loop.Last,
				Remedy:  "read the log of that task, or roll back to the previous revision",
				Command: shellquote.Command("lictor", "doctor", "-cluster", taskmeta.ResourceName(r.Cluster)),
				key:     key, needs: []need{{Scope: root, Permission: acl.ACLRead}},
			})
		}
	}
	return nil
}
