// Package taskaddress has the addresses of sidecars as ECS states them. The relay connects to no others: see decision 161.
package taskaddress

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// Port is the port at which the tasks' security group admits the servers.
	Port = 20000
	// MaxTasks limits a Report, so that it fits into a request.
	MaxTasks    = 5000
	maxClusters = 100 // of a partition

	// lifetime ends the report of a controller that has stopped. AWS gives the address of a stopped task to another one.
	lifetime = 2 * time.Minute
)

// Report has the sidecars of an ECS cluster. It replaces the previous one.
type Report struct {
	Tasks map[string]netip.AddrPort // address and port of the sidecar, by the ID of its task
}

// Validate returns errs.Invalid for a report that no controller sends.
func (r *Report) Validate() error {
	if len(r.Tasks) > MaxTasks {
		return errs.Errorf(errs.Invalid, "a report has at most %d tasks", MaxTasks)
	}
	for id, address := range r.Tasks {
		if !revocation.IsTaskID(id) || !address.IsValid() || address.Addr().Zone() != "" {
			return errs.New(errs.Invalid, "Tasks needs the IDs of ECS tasks, each with an IP address and a port")
		}
	}
	return nil
}

// Cluster is an ECS cluster in an admin partition.
type Cluster struct{ Partition, ARN string }

// folded returns the key of the cluster, whose ARN is also the name of a node.
func (c Cluster) folded() Cluster { return Cluster{c.Partition, tenancy.Fold(c.ARN)} }

// Query names a task.
type Query struct {
	Cluster Cluster
	Task    string
}

// Result is what is known about a task.
type Result struct {
	Reported bool           // the cluster's controller has reported lately
	Address  netip.AddrPort // invalid if the report lacks the task
}

// Table keeps the reports, on the leader. The zero value is empty.
type Table struct {
	mu      sync.Mutex // guards reports
	reports map[Cluster]receivedReport
}

type receivedReport struct {
	Report
	time time.Time
}

// Set replaces the report of a cluster.
func (t *Table) Set(cluster Cluster, report Report, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	cluster = cluster.folded()
	maps.DeleteFunc(t.reports, func(c Cluster, old receivedReport) bool { return c == cluster || now.Sub(old.time) > lifetime })
	others := 0
	for c := range t.reports {
		if c.Partition == cluster.Partition {
			others++
		}
	}
	if others >= maxClusters {
		return errs.Errorf(errs.Throttled, "the partition has the sidecars of %d ECS clusters, which is the maximum", others)
	}

	if t.reports == nil {
		t.reports = map[Cluster]receivedReport{}
	}
	t.reports[cluster] = receivedReport{report, now}
	return nil
}

// Find returns the address of a task's sidecar.
func (t *Table) Find(q Query, now time.Time) Result {
	t.mu.Lock()
	defer t.mu.Unlock()
	report, found := t.reports[q.Cluster.folded()]
	if !found || now.Sub(report.time) > lifetime {
		return Result{}
	}
	return Result{Reported: true, Address: report.Tasks[q.Task]}
}
