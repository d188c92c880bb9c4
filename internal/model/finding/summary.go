package finding

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
)

const (
	// maxEffects is the number of effects that a finding lists.
	maxEffects = 100
	// maxNamedServices is the number of affected services that Affected names.
	maxNamedServices = 8
	// sameStart is the time within which the servers find a cause and its first effects.
	sameStart = time.Minute
)

// Effect is the outline of a finding that follows from another one.
type Effect struct {
	Code     Code     // its own, as it would be without the cause
	Severity Severity // its own
	Subject
	Source       configentry.Service `json:",omitzero"`  // the caller, if only its calls are meant
	LoadBalancer bool                `json:",omitempty"` // only the calls of a load balancer are meant
	Headline     string              // the effect in a few words
	Since        time.Time           `json:",omitzero"` // when the leader first found it
}

// Summaries returns one finding for each problem. The result is never nil.
func Summaries(problems []Problem) []Finding {
	all := make([]Finding, len(problems))
	for n := range problems {
		all[n] = problems[n].Summary()
	}
	return all
}

// Summary returns a problem as one finding: the cause, which lists its effects and those that they have listed. A cause without
// changes gets those of an effect at its service.
func (p *Problem) Summary() Finding {
	f := p.Cause
	f.Effects = slices.Clone(f.Effects)
	for n := range p.Effects {
		e := &p.Effects[n]
		f.Effects = append(append(f.Effects, e.outline()), e.Effects...)
		f.MoreEffects += e.MoreEffects
		for _, from := range e.RoutedFrom {
			if !slices.Contains(f.RoutedFrom, from) {
				f.RoutedFrom = append(slices.Clip(f.RoutedFrom), from)
			}
		}
		if len(f.Changes) == 0 {
			f.Changes = p.changesOf(e)
		}
		if p.SharedWith(e) {
			f.UsePlural()
		}
	}

	if extra := len(f.Effects) - maxEffects; extra > 0 {
		f.Effects = f.Effects[:maxEffects]
		f.MoreEffects += extra
	}
	return f
}

// changesOf returns the changes of an effect, if it is about the service that has the cause.
func (p *Problem) changesOf(effect *Finding) []Change {
	subject := effect.folded()
	if slices.Contains(SameSubject.ofCause(&p.Cause), spot{subject: subject}) {
		return effect.Changes
	}
	return nil
}

// UsePlural gives a finding the headline for several tasks or callers, if its row has one.
func (f *Finding) UsePlural() {
	if plural := f.Code.Definition().Plural; plural != "" {
		f.Headline = expand(plural, f.Subject, Values{"service": f.Service(), "headline": f.Headline})
	}
}

// Start returns Since and CauseSince for a cause that has just been found. If an effect that is as severe has begun earlier, so has the
// problem.
func (p *Problem) Start() (since, causeSince time.Time) {
	since = p.Cause.Since
	for _, e := range p.Effects {
		if e.Severity == p.Cause.Severity && !e.Since.IsZero() && e.Since.Before(since) {
			since = e.Since
		}
	}
	if p.Cause.Since.Sub(since) <= sameStart {
		return p.Cause.Since, p.Cause.CauseSince
	}
	return since, p.Cause.CauseStart()
}

// SharedWith reports whether an effect is only the same finding for another caller, and so does not follow from the cause.
func (p *Problem) SharedWith(effect *Finding) bool {
	return effect.isShared() && effect.Code == p.Cause.Code && effect.Subject == p.Cause.Subject
}

// Following returns a finding as a Consequence, for a list that may lack its cause.
func (f *Finding) Following(cause *Finding) Finding {
	origin := cause.Service().String()
	if cause.About == AboutZone {
		origin = "zone " + cause.Name
	}
	own := *f
	effect := f.Recast(Consequence, Values{"origin": origin, "cause": cause.Headline})
	effect.Key = f.Key
	effect.Own = &own
	effect.Origin = cause.Subject
	effect.Follows = []ID{cause.ID()}
	effect.Command = ""
	effect.Needs = slices.Concat(f.Needs, cause.Required())
	return effect
}

func (f *Finding) outline() Effect {
	return Effect{
		Code: f.own().Code, Severity: f.Severity, Subject: f.Subject, Source: f.Source, LoadBalancer: f.LoadBalancer,
		Headline: f.own().Headline, Since: f.Since,
	}
}

// Affected names the other services that the effects of a finding concern, such as "web, job and 3 more". It is "" for none.
func (f *Finding) Affected() string {
	var names []string
	add := func(s configentry.Service) {
		if s.Name != "" && OfService(s).folded() != f.folded() && !slices.Contains(names, s.String()) {
			names = append(names, s.String())
		}
	}
	for _, e := range f.Effects {
		if e.About == AboutService {
			add(e.Service())
		}
		add(e.Source)
	}
	return plural.List(names, maxNamedServices)
}
