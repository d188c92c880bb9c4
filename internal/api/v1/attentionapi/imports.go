package attentionapi

import (
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ImportStatus is the report of a running lictor import consul. Each replaces the previous one of its partition.
type ImportStatus struct {
	TTLSeconds int             // time without another report after which the import counts as stopped
	Problems   []ImportProblem // the most urgent first
	Omitted    int             `json:",omitempty"` // number of further problems
}

// ImportProblem is something that an import cannot copy. The texts never contain secrets.
type ImportProblem struct {
	Severity finding.Severity // how urgent the problem is
	What     string           // the object and the reason, as text
	Remedy   string           // what to do, as text

	Resource  string           // of ACL rules, such as service: only callers with read access to it see the problem
	EntryKind configentry.Kind `json:",omitempty"` // of a config entry, whose permission replaces Resource if the kind is known
	Name      string           `json:",omitempty"` // of the object that the permission applies to
	tenancy.Scope
}

// importRetention is how long a stopped import is reported: as long as agents keep its mirrored instances.
const importRetention = 24 * time.Hour

// ImportReports keeps the latest report of each partition in the leader's memory.
type ImportReports struct {
	Term func() uint64 // of this leader. Another leader may have received the successor of a report from an earlier term.

	mu     sync.Mutex // guards latest
	latest map[string]importReport
}

type importReport struct {
	*ImportStatus
	received time.Time
	term     uint64
}

// SetImportStatus replaces the status of a partition's import, or removes it if status is nil. It needs operator:write.
func (a *API) SetImportStatus(caller acl.Caller, partition string, status *ImportStatus) error {
	if err := caller.Require(tenancy.Default, acl.OperatorWrite, ""); err != nil {
		return err
	}
	if err := status.validate(); err != nil {
		return err
	}
	reports, report := a.Imports, importReport{status, a.Time(), a.Imports.Term()}
	reports.mu.Lock()
	defer reports.mu.Unlock()
	if status == nil {
		delete(reports.latest, partition)
		return nil
	}
	if reports.latest == nil {
		reports.latest = map[string]importReport{}
	}
	reports.latest[partition] = report
	return nil
}

func (s *ImportStatus) validate() error {
	if s == nil {
		return nil
	}
	if s.TTLSeconds < 1 || s.Omitted < 0 {
		return errs.New(errs.Invalid, "TTLSeconds must be at least 1, and Omitted must not be negative")
	}
	for i, p := range s.Problems {
		if _, known := acl.ParseResource(p.Resource); !known {
			return errs.Errorf(errs.Invalid, "Problems[%d].Resource: %q is not a resource of ACL rules", i, p.Resource)
		}
		if p.Severity != finding.Warning && p.Severity != finding.Error {
			return errs.Errorf(errs.Invalid, "Problems[%d].Severity: %q is neither warning nor error", i, p.Severity)
		}
		if p.Partition == "" || p.Namespace == "" {
			return errs.Errorf(errs.Invalid, "Problems[%d]: Partition and Namespace are required", i)
		}
	}
	return nil
}

// putImportStatus handles PUT /v1/operator/import-status.
func (a *API) putImportStatus(r *httpserver.Request) (any, error) {
	var status ImportStatus
	if err := r.Decode(httpserver.DecodeFailed, &status); err != nil {
		return nil, err
	}
	return true, a.SetImportStatus(r.Caller, r.Scope.Partition, &status)
}

// deleteImportStatus handles DELETE /v1/operator/import-status.
func (a *API) deleteImportStatus(r *httpserver.Request) (any, error) {
	return true, a.SetImportStatus(r.Caller, r.Scope.Partition, nil)
}

func (r *ImportReports) get(partition string) (report importReport, ok bool) {
	term := r.Term()
	r.mu.Lock()
	defer r.mu.Unlock()
	report, ok = r.latest[partition]
	return report, ok && report.term == term
}

func (l *request) imports(c *Concern) error {
	report, ok := l.Imports.get(l.scope.Partition)
	age := l.facts.Now.Sub(report.received)
	if !ok || age > importRetention {
		return nil
	}
	fact := &clusterdiag.Import{Received: report.received, Overdue: age.Seconds() > float64(report.TTLSeconds), Omitted: report.Omitted}
	if fact.Overdue && !l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		return nil
	}
	for _, p := range report.Problems {
		problem := clusterdiag.ImportProblem{Severity: p.Severity, What: p.What, Remedy: p.Remedy, Object: p.need()}
		fact.Problems = append(fact.Problems, problem)
	}
	l.facts.Import = fact
	return nil
}

func (p *ImportProblem) need() finding.Need {
	if slices.Contains(configentry.Kinds(), p.EntryKind) {
		return finding.Need{Scope: p.Scope, Entry: p.EntryKind, Name: p.Name}
	}
	resource, _ := acl.ParseResource(p.Resource) // validated with the report
	return finding.Need{Scope: p.Scope, Permission: acl.Permission{Resource: resource, Access: acl.Read}, Name: p.Name}
}
