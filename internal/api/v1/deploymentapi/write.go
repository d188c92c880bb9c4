package deploymentapi

import (
	"context"

	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/deployment"
)

// event is a step of a deployment that is audited and logged.
type event struct{ stage, action, message string }

var (
	withdrawal        = event{"Withdrawn", "deployment.withdraw", "withdrew a revision that fails more calls than the previous one"}
	earlierWithdrawal = event{"EarlierWithdrawn", "deployment.withdraw_earlier", "withdrew the old revision, which fails most calls"}
	rollingBack       = event{"RollingBack", "deployment.rollback.start", "ECS is rolling a deployment back"}
	stop              = event{"Stopped", "deployment.stop", "CodeDeploy has stopped a deployment, with a rollback or without"}
	rolledBack        = event{"RolledBack", "deployment.rollback.finish", "a deployment has been rolled back"}
)

// write proposes a command unless it is empty, and records its events.
func (a *API) write(ctx context.Context, cmd fsm.DeploymentsSet) error {
	if len(cmd.Put)+len(cmd.Delete) == 0 {
		return nil
	}

	before := a.Store.Read() // has the rows that the command replaces, if that succeeds
	if _, err := a.Raft.Propose(ctx, cmd); err != nil {
		return err
	}
	for _, next := range cmd.Put {
		last, err := before.Deployment(next.Key())
		if err != nil {
			return err
		}
		if last == nil || last.ID != next.ID {
			last = &state.Deployment{}
		}
		for _, e := range eventsOf(&last.Deployment, &next.Deployment) {
			a.announce(e, &next.Deployment)
		}
	}
	return nil
}

// eventsOf returns the steps from one state to the next. A rollback can begin and end between two reports.
func eventsOf(last, next *deployment.Deployment) (events []event) {
	begun := func(d *deployment.Deployment) bool {
		return d.Status == deployment.RollingBack || d.Status == deployment.RolledBack
	}
	if next.Verdict.Result == deployment.Worse && last.Verdict.Result != deployment.Worse {
		events = append(events, withdrawal)
	}
	if next.ID == last.ID && next.Verdict.Result != deployment.Worse && len(next.Withdrawn) > len(last.Withdrawn) {
		events = append(events, earlierWithdrawal)
	}
	if begun(next) && !begun(last) {
		first := rollingBack
		if next.Strategy == deployment.CodeDeploy {
			first = stop
		}
		events = append(events, first)
	}
	if next.Status == deployment.RolledBack && last.Status != deployment.RolledBack {
		events = append(events, rolledBack)
	}
	return events
}

func (a *API) announce(e event, d *deployment.Deployment) {
	verdict := d.Verdict
	about := &audit.Deployment{
		Action: e.action, Partition: d.Partition, Cluster: d.Cluster, ECSService: d.ECSService, ID: d.ID,
		TaskDefinition: d.Revision(d.Target).TaskDefinition, Verdict: string(verdict.Result), Reason: verdict.Reason,
		Calls: verdict.Target.Calls, Failed: verdict.Target.Failed,
		EarlierCalls: verdict.Source.Calls, EarlierFailed: verdict.Source.Failed,
	}
	for _, s := range d.Services {
		about.Services = append(about.Services, s.Namespace+"/"+s.Name)
	}
	a.log().Warn(e.message, "partition", d.Partition, "ecs_service", d.ECSService, "task_definition", about.TaskDefinition,
		"calls", about.Calls, "failed", about.Failed, "earlier_calls", about.EarlierCalls, "earlier_failed", about.EarlierFailed)
	if a.Audit == nil {
		return
	}
	if err := a.Audit.RecordDeployment(e.stage, about); err != nil {
		a.log().Error("failed to write the audit event of a deployment", logging.Err, err)
	}
}
