package finding

import (
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Relation selects the findings that can be the cause, or the effects, of the one that declares it. It holds only if the cause is at
// least as severe as the effect.
type Relation struct {
	Codes  []Code
	Groups []string // see Definition.Group
	At     Place
}

// Place is where a cause has to be, seen from its effect.
type Place int

// The places. A cause is also at the services in its field Affects.
const (
	// SameSubject is the subject of the effect.
	SameSubject Place = iota
	// SameCalls is the called service, for the same caller or for all. Some failed calls do not explain that all fail.
	SameCalls
	// SameTask is a task that both findings name.
	SameTask
	// CalledTasks is, for the finding of a caller, every task of the called service, or one that has not responded.
	CalledTasks
	// Caller is the calling service, if it passes no calls at all.
	Caller
	// ListedCalls is any subject, if the cause has the caller and the called service of the effect in its field Calls.
	ListedCalls
	// ListedCallers is any subject, if the cause has the subject of the effect as a caller in its field Calls.
	ListedCallers
	// Anywhere is any subject.
	Anywhere
)

// Call is a caller and the service that it calls.
type Call struct{ Source, Destination configentry.Service }

func atSubject(codes ...Code) []Relation { return []Relation{{Codes: codes, At: SameSubject}} }

func atTask(codes ...Code) []Relation { return []Relation{{Codes: codes, At: SameTask}} }

// ID identifies a finding among those of one moment. It stays the same when the finding becomes a Consequence.
type ID struct {
	Code         Code
	Subject      Subject
	Source       configentry.Service
	LoadBalancer bool
	Key          string
}

// ID returns the identity of a finding.
func (f *Finding) ID() ID { return ID{f.own().Code, f.Subject, f.Source, f.LoadBalancer, f.Key} }

func (f *Finding) own() *Finding {
	if f.Own != nil {
		return f.Own
	}
	return f
}

// Causes returns the codes that a row lists as its possible causes.
func (d *Definition) Causes() (codes []Code) {
	for _, r := range d.ExplainedBy {
		for _, code := range r.Codes {
			if !slices.Contains(codes, code) {
				codes = append(codes, code)
			}
		}
	}
	return codes
}

// spot is a place with its values. A cause and an effect are related if they have one in common.
type spot struct {
	subject      Subject
	source       configentry.Service
	task         string
	loadBalancer bool
	blocks       bool
}

// ofCause returns the spots at which a finding can explain others.
func (p Place) ofCause(f *Finding) (spots []spot) {
	if p == Anywhere {
		return []spot{{}}
	}
	if p == ListedCalls {
		for _, call := range f.Calls {
			spots = append(spots, spot{subject: OfService(call.Destination).folded(), source: call.Source.Folded()})
		}
		return spots
	}
	if p == ListedCallers {
		for _, call := range f.Calls {
			spots = append(spots, spot{subject: OfService(call.Source).folded()})
		}
		return spots
	}
	subjects := []Subject{f.Subject.folded()}
	for _, s := range f.Affects {
		subjects = append(subjects, OfService(s).folded())
	}

	for _, subject := range subjects {
		if p == SameSubject || p == Caller && f.Blocks || p == CalledTasks && f.AllTasks {
			spots = append(spots, spot{subject: subject})
		}
		if p == SameTask || p == CalledTasks {
			spots = append(spots, f.taskSpots(subject)...)
		}
		if p == SameCalls {
			calls := spot{subject: subject, source: f.Source, loadBalancer: f.LoadBalancer}
			spots = append(spots, calls)
			calls.blocks = f.Blocks
			spots = append(spots, calls)
		}
	}
	return spots
}

// ofEffect returns the spots at which the cause of a finding can be.
func (p Place) ofEffect(f *Finding) []spot {
	subject, ofCaller := f.Subject.folded(), f.Source.Name != ""
	switch {
	case p == Anywhere:
		return []spot{{}}
	case p == SameSubject, p == ListedCallers:
		return []spot{{subject: subject}}
	case p == SameTask:
		return f.taskSpots(subject)
	case p == SameCalls:
		allCallers := spot{subject: subject, loadBalancer: f.LoadBalancer, blocks: f.Blocks}
		sameCaller := allCallers
		sameCaller.source = f.Source
		return []spot{allCallers, sameCaller}
	case p == ListedCalls:
		return []spot{{subject: subject, source: f.Source.Folded()}}
	case p == CalledTasks && ofCaller:
		return append(f.taskSpots(subject), spot{subject: subject})
	case p == Caller && ofCaller:
		return []spot{{subject: OfService(f.Source).folded()}}
	}
	return nil
}

func (f *Finding) taskSpots(subject Subject) (spots []spot) {
	for _, task := range slices.Concat(f.Instances, f.Tasks) {
		spots = append(spots, spot{subject: subject, task: task})
	}
	return spots
}

// folded returns a subject for comparisons. The catalog keeps the case of a name, and the reports of calls do not.
func (s Subject) folded() Subject {
	s.Name = tenancy.Fold(s.Name)
	return s
}
