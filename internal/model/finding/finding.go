// Package finding has the one type that describes a problem, and the table of all codes. The overview, the doctor, explain, the
// history and the alerts present these findings. See decision 122.
package finding

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Severity is how urgent a finding is.
type Severity string

// The severities. OK and Skipped are results of the doctor's checks.
const (
	OK      Severity = "ok"      // the check has evidence that all is well
	Skipped Severity = "skipped" // the check could not be done, so its result is unknown
	Warning Severity = "warning" // a problem may follow, or affects few calls
	Error   Severity = "error"   // there is a problem
)

// Compare orders severities from OK to Error. One of a later release counts as Error.
func (s Severity) Compare(other Severity) int { return s.rank() - other.rank() }

func (s Severity) rank() int {
	if i := slices.Index([]Severity{OK, Skipped, Warning}, s); i >= 0 {
		return i
	}
	return 3
}

// The values of Subject.About.
const (
	AboutService = "service"
	AboutNode    = "node"
	AboutLogin   = "login"
	AboutToken   = "token"
	AboutEntry   = "entry"
	AboutPeering = "peering"
	AboutZone    = "zone"
)

// The values of Subject.About that only lictor doctor has.
const (
	AboutCluster        = "cluster" // without a name
	AboutMachine        = "machine" // the task or workstation on which the doctor runs; without a name
	AboutPartition      = "partition"
	AboutServer         = "server" // by its address
	AboutAgent          = "agent"  // by its address
	AboutAuthMethod     = "auth-method"
	AboutRole           = "role" // in IAM
	AboutSecret         = "secret"
	AboutFile           = "file"
	AboutECSCluster     = "ecs-cluster"
	AboutTaskDefinition = "task-definition"
	AboutSecurityGroup  = "security-group"
)

// Subject is the object that has the problem. Without a name it is the cluster or the partition.
type Subject struct {
	About string `json:",omitempty"` // kind of the affected object: service, node, login, token, entry, peering or zone
	Name  string `json:",omitempty"` // of the affected object, or the ID of a login
	tenancy.Scope
	Peer string `json:",omitempty"` // the peer cluster of a service
}

// OfService returns the subject for a service.
func OfService(s configentry.Service) Subject {
	return Subject{About: AboutService, Name: s.Name, Scope: s.Scope, Peer: s.Peer}
}

// Service returns the subject as a service.
func (s Subject) Service() configentry.Service {
	return configentry.Service{Name: s.Name, Scope: s.Scope, Peer: s.Peer}
}

// Finding is a problem. Its texts never contain secrets.
type Finding struct {
	Code     Code     // stable across releases, and described in docs/reference/findings.md
	Severity Severity // how urgent the problem is
	Subject
	Source configentry.Service `json:",omitzero"`  // the caller of failing calls; zero if all callers are affected
	Cause  string              `json:",omitempty"` // a group of codes, for programs that were written before `Code`
	Blocks bool                `json:",omitempty"` // every call fails

	LoadBalancer bool `json:",omitempty"` // only the calls of a load balancer are meant, which is no service and so no `Source`

	Origin   Subject               `json:",omitzero"`  // the service or zone whose problem causes this one
	Services []configentry.Service `json:",omitempty"` // the affected services of a zone; for advice, those whose proxies it concerns

	Headline string // the problem in a few words, without figures
	What     string // the problem with its details
	Remedy   string // what to do, as text
	Command  string `json:",omitempty"` // solves or explains the problem

	Failed    uint64    `json:",omitempty"` // the number of failed or hanging calls in `What`, unless retries may have saved them
	Counted   uint64    `json:",omitempty"` // all calls of which `Failed` are a part, if they have ended
	Instances []string  `json:",omitempty"` // IDs of the first affected proxies
	Times     int       `json:",omitempty"` // number of occurrences; 0 for a single one
	Last      time.Time `json:",omitzero"`  // time of the last occurrence
	Since     time.Time `json:",omitzero"`  // when the leader first found the problem
	Resolved  time.Time `json:",omitzero"`  // when it no longer found it

	CauseSince time.Time `json:",omitzero"` // when it first found this cause, if the outage has begun with another

	Family  string   `json:",omitempty"` // of the task definition, for a problem of tasks that only ECS reports
	Changes []Change `json:",omitempty"` // the last changes of the service and its callers, the most relevant first

	Rule    string           `json:",omitempty"` // for an error about calls: when it raises an alarm, and how to change that
	Alarm   bool             `json:",omitempty"` // the problem has lasted, and raises an alarm
	Silence *silence.Silence `json:",omitempty"` // that of the service, or of its cause, which keeps it from raising an alarm

	TasksOf    []configentry.Service `json:",omitempty"` // the services with tasks of `Family`, or else the one with its name
	RoutedFrom []configentry.Service `json:",omitempty"` // other services whose routes send calls to the subject, or to that of an effect

	Effects     []Effect `json:",omitempty"` // the first findings that follow from this one, and are not listed by themselves
	MoreEffects int      `json:",omitempty"` // the number of further ones

	Suspects []configentry.Service `json:"-"` // upstreams that may cause the problem, and whose responses are not measured

	Key   string        `json:"-"` // distinguishes the findings with the same code, subject and source
	Delay time.Duration `json:"-"` // how long the problem has to last before it is reported

	// AlarmAfter is how long an error has to last until it raises an alarm, if that is declared.
	AlarmAfter time.Duration `json:"-"`
	// FailedOutside is the number of failed calls in the last minute, if only a load balancer or a gateway has made them.
	FailedOutside uint64 `json:"-"`

	// What a rule knows about causes and effects, beyond the row of the code. See Group.
	Follows     []ID                  `json:"-"` // its causes, whatever their severity
	Explains    []Relation            `json:"-"` // as in Definition; share the slice between findings, so that Group joins them once
	Affects     []configentry.Service `json:"-"` // services that have this problem, beside the subject
	Calls       []Call                `json:"-"` // those that it prevents; see ListedCalls
	Tasks       []string              `json:"-"` // IDs of affected proxies, also those that Instances may not show
	AllTasks    bool                  `json:"-"` // every task of the service has a problem of its proxy or its checks
	Unexplained int64                 `json:"-"` // failed calls beyond those of its causes; in a cycle the highest is the cause
	Own         *Finding              `json:"-"` // what a Consequence was before

	Registration Registration `json:"-"` // of the affected instance or node, for the permission ReadInstance
	Needs        []Need       `json:"-"` // permissions for objects that the texts describe, beyond that of the code
}

// CauseStart returns when the leader first found the cause of a finding, which can be later than the start of its outage.
func (f *Finding) CauseStart() time.Time { return cmp.Or(f.CauseSince, f.Since) }

// String describes the finding for logs and tests. Without it, fmt would print only the subject's scope.
func (f Finding) String() string { return string(f.Severity) + " " + string(f.Code) + ": " + f.What }

// Values are the values for the placeholders in the texts of a Definition.
type Values map[string]any

// Figures is the value of the placeholder {figures} for calls that have failed or hang.
type Figures struct {
	Failed, Counted uint64
	Text            string
}

// String returns the text.
func (f Figures) String() string { return f.Text }

// New returns a finding with the severity, delay and texts of its code. The placeholder {name} defaults to the subject's name.
func New(code Code, subject Subject, values Values) Finding {
	d := code.Definition()
	text := func(template string) string { return expand(template, subject, values) }
	f := Finding{
		Code: code, Severity: d.Severity, Subject: subject, Cause: d.Cause, Delay: d.Delay,
		Headline: text(d.Headline), What: text(d.What), Remedy: text(d.Remedy),
	}
	if figures, ok := values["figures"].(Figures); ok && strings.Contains(d.What, "{figures}") {
		f.Failed, f.Counted = figures.Failed, figures.Counted
	}
	if words := strings.Fields(d.Command); len(words) > 0 {
		for i, word := range words {
			words[i] = text(word)
		}
		f.Command = shellquote.Command(words...)
	}
	return f
}

// Compare is CompareUrgency, with a fixed order for equally urgent findings.
func Compare(a, b Finding) int {
	return cmp.Or(
		CompareUrgency(a, b),
		a.Service().Compare(b.Service()), a.Source.Compare(b.Source), cmp.Compare(a.Code, b.Code), cmp.Compare(a.What, b.What),
		cmp.Compare(a.About, b.About), cmp.Compare(a.Key, b.Key),
	)
}

// Called returns the services whose calls have the problem.
func (f *Finding) Called() []configentry.Service {
	if len(f.Services) > 0 {
		return f.Services
	}
	return []configentry.Service{f.Service()}
}

// InPartition reports whether a partition has the subject or the caller.
func (f *Finding) InPartition(name string) bool {
	return f.Partition == name || f.Source.Partition == name
}
