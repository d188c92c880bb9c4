package clusterdiag

import (
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// reportTTL is the age at which a report is overdue. A controller sends one every 20 s.
	reportTTL = time.Minute
	// reportValidity is how long the stopped tasks in a report count: until its controller is reported as silent.
	reportValidity = 88 * time.Second
)

// Controller is the last report of a controller.
type Controller struct {
	ecsstatus.Report
	Received time.Time
	HasTasks bool // a registered task depends on it
}

// Current reports whether the stopped tasks in the report are those of the present.
func (c *Controller) Current(now time.Time) bool { return now.Sub(c.Received) <= reportValidity }

func (c *Controller) finding(code finding.Code, partition string) finding.Finding {
	f := finding.New(code, ofPartition(partition), finding.Values{
		"controller": c.Command, "cluster": taskmeta.ResourceName(c.Cluster), "time": timestamp(c.Received), "error": c.Error,
	})
	f.Last = c.Received
	f.Key = c.Cluster + " " + c.Command
	return f
}

func silentControllers(facts *Facts) (found []finding.Finding) {
	for _, c := range facts.Controllers {
		if facts.Now.Sub(c.Received) <= reportTTL {
			continue
		}
		f := c.finding(finding.ControllerSilent, facts.Partition)
		if !c.HasTasks {
			f.Severity = finding.Warning
			f.Remedy += ". If you have removed it, this warning ends after a day"
		}
		found = append(found, f)
	}
	return found
}

func failingControllers(facts *Facts) (found []finding.Finding) {
	for _, c := range facts.Controllers {
		if c.Error != "" && facts.Now.Sub(c.Received) <= reportTTL {
			found = append(found, c.finding(finding.ControllerFails, facts.Partition))
		}
	}
	return found
}

// failedTasks reports each revision once, although both kinds of controllers may report it.
func failedTasks(facts *Facts) (found []finding.Finding) {
	listed := map[string]bool{}
	for _, c := range facts.Controllers {
		if !c.Current(facts.Now) {
			continue
		}
		cluster := ECSCluster{Name: c.Cluster, Partition: facts.Partition, Failures: c.Failures}
		for _, f := range FailedTasks(cluster, facts.Now) {
			if !listed[f.Key] {
				listed[f.Key] = true
				f.Affects, f.Tasks = facts.ofRevision(strings.TrimPrefix(f.Key, c.Cluster+" "))
				f.TasksOf = f.Affects
				found = append(found, f)
			}
		}
	}
	return found
}
