package review

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/finding"
)

// Path is the route of a Report.
const Path = "/v1/operator/security"

// Report is the servers' part of a review.
type Report struct {
	Datacenter string    // of the servers
	Time       time.Time // of the review
	Partitions []string  // those that were reviewed, with all their namespaces
	Lines      Lines     // one for each requirement; those for auth methods and tasks are not checked
	Proxies    []Proxy   // registered sidecars and gateways, for the lines that need AWS
	Advice     []Advice  // rules about paths that a request can bypass

	Access        []access.Entry     `json:",omitempty"` // who can obtain which access
	Callers       []Caller           `json:",omitempty"` // who may call which services through the servers' relay
	Privileges    []access.Privilege `json:",omitempty"` // what a task would get with a role that the servers do not know as a task's
	TaskRoles     []string           `json:",omitempty"` // ARNs of roles that auth methods for tasks name, or have admitted in 7 days
	RevokedPeople []string           `json:",omitempty"` // names under which no login succeeds, whatever Access has for their role
}

// Caller is a name that the rule `caller` grants, as the setting `call_as` does.
type Caller struct {
	Name      string   // [[partition/]namespace/]name; a final `*` stands for the other names with that beginning
	Who       []string // as in Access
	Service   bool     `json:",omitempty"` // a registered or listed service has the name, so Who may call whatever it may
	Calls     []string // the services whose intentions allow the name; `*` stands for those without intentions of their own
	ByRequest []string `json:",omitempty"` // the services whose intentions decide about each request, by their Permissions
}

// Advice is a finding that belongs to no line, and changes no status or exit code.
type Advice struct {
	Code    finding.Code // stable across releases, and described in docs/reference/findings.md
	Subject string       // the kind and the name of a config entry
	What    string       // what was found
	Fix     string       // what to change or check
}

// Proxy is a registered sidecar or gateway.
type Proxy struct {
	Service      string // [[partition/]namespace/]name
	TaskARN      string // as registered; empty outside ECS
	Ports        []int  // of the application, unless the task has closed them
	MetricsPorts []int  // those that are not on a loopback address
}

// Status is the result for a line or finding.
type Status string

// The statuses.
const (
	Met        Status = "met"
	Accepted   Status = "accepted" // not met or not checked, and the user has accepted that
	NotChecked Status = "not checked"
	NotMet     Status = "not met"
)

func (s Status) rank() int {
	if i := slices.Index([]Status{Met, Accepted, NotChecked}, s); i >= 0 {
		return i
	}
	return 3
}

// Line is a requirement with its result.
type Line struct {
	ID          ID       // stable across releases
	Requirement string   // in words
	Status      Status   // the worst of the findings; without any `met`, or `not checked` if there is no evidence
	Evidence    string   // what was examined
	Findings    []Result // the worst first
}

// Result is a finding as a review has it: something that does not meet a requirement, or could not be checked.
type Result struct {
	Code    finding.Code `json:",omitempty"` // stable across releases, and described in docs/reference/findings.md
	Status  Status       // `not met`, `not checked` or `accepted`
	Subject string       // the server, token, auth method, role or service
	Digest  string       `json:",omitempty"` // of what was found, for `-accept ID:SUBJECT@DIGEST`; absent if Subject ends with one
	What    string       // what was found, or why nothing was
	Fix     string       // the setting or the steps
	Command string       `json:",omitempty"` // the last step of Fix, for a POSIX shell

	Partition string `json:",omitempty"` // of a token, and in the line `setup-drift`
}

// Lines are the lines of a review.
type Lines []*Line

// Find returns the line with an ID, or nil.
func (all Lines) Find(id ID) *Line {
	if i := slices.IndexFunc(all, func(l *Line) bool { return l.ID == id }); i >= 0 {
		return all[i]
	}
	return nil
}

// Examined sets the evidence of lines.
func (all Lines) Examined(evidence string, ids ...ID) {
	for _, id := range ids {
		all.Find(id).Evidence = evidence
	}
}

// Extent is the key of a value for Report that becomes the finding's Key.
const Extent = "extent"

// Add adds a finding to lines. An acceptance with a digest is bound to its code and its Key. The default for that is its text, except if
// nothing was checked, where the text has errors and dates. So set a Key if the text omits what can grow, or changes with a deployment.
func (all Lines) Add(f finding.Finding, ids ...ID) {
	result := Result{Code: f.Code, Status: NotMet, Subject: f.Name, What: f.What, Fix: f.Remedy, Command: f.Command, Partition: f.Partition}
	if f.Severity == finding.Skipped {
		result.Status = NotChecked
	} else {
		f.Key = cmp.Or(f.Key, f.What)
	}
	if !hasDigest(f.Name) {
		result.Digest = access.Digest(string(f.Code), " ", f.Key)
	}
	for _, id := range ids {
		l := all.Find(id)
		l.Findings = append(l.Findings, result)
	}
}

// Report adds the finding with a code to lines. -accept matches its subject.
func (all Lines) Report(code finding.Code, subject string, values finding.Values, ids ...ID) {
	f := finding.New(code, finding.Subject{Name: subject}, values)
	if extent, found := values[Extent]; found {
		f.Key = fmt.Sprint(extent)
	}
	all.Add(f, ids...)
}

// Conclude sorts the findings, removes repeated ones, and sets the status of each line. It returns the worst.
func (all Lines) Conclude() Status {
	worst := Met
	for _, l := range all {
		slices.SortFunc(l.Findings, func(a, b Result) int {
			return cmp.Or(b.Status.rank()-a.Status.rank(), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.What, b.What),
				cmp.Compare(a.Digest, b.Digest))
		})
		switch l.Findings = append([]Result{}, slices.Compact(l.Findings)...); {
		case len(l.Findings) > 0:
			l.Status = l.Findings[0].Status
		case l.Evidence == "":
			l.Status = NotChecked
		default:
			l.Status = Met
		}
		if l.Status.rank() > worst.rank() {
			worst = l.Status
		}
	}
	return worst
}
