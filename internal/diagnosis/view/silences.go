package view

import (
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/silence"
)

// silenceOf returns the active silence that covers a record, or nil. That of a service also covers what its problems cause elsewhere,
// since its callers fail during a maintenance too. A zone or a family needs one for each of its services.
func (v *View) silenceOf(r *tracker.Record) *silence.Silence {
	if len(v.Silences) == 0 || r.List.Kind == "deployments" { // A rollback goes on, and may need somebody.
		return nil
	}
	for _, cause := range r.CausingServices(v.Now) {
		if s := v.activeSilence(cause); s != nil {
			return s
		}
	}

	var found *silence.Silence
	for _, service := range servicesOf(&r.Item) {
		if found = v.activeSilence(service); found == nil {
			return nil
		}
	}
	return found
}

func (v *View) activeSilence(service configentry.Service) *silence.Silence {
	s := v.Silences[service]
	if !s.IsActive(v.Now) || !v.reads(service) {
		return nil
	}
	return s
}

// Silenced returns the services with an active silence, and those whose errors all follow from such a service. They are in lower case.
func (v *View) Silenced() []configentry.Service {
	if len(v.Silences) == 0 {
		return nil
	}
	silenced := map[configentry.Service]bool{}
	groups, records := v.lastRound()
	for _, g := range groups {
		cause := records[g.Cause.ID()]
		covered := v.silenceOf(&cause) != nil
		for _, f := range slices.Concat([]finding.Finding{g.Cause}, g.Effects) {
			service := f.Service().Folded()
			if others, found := silenced[service]; f.About == finding.AboutService && f.Severity == finding.Error {
				silenced[service] = covered && (others || !found)
			}
		}
	}
	for service := range v.Silences {
		silenced[service] = silenced[service] || v.activeSilence(service) != nil
	}

	maps.DeleteFunc(silenced, func(_ configentry.Service, all bool) bool { return !all })
	return slices.SortedFunc(maps.Keys(silenced), configentry.Service.Compare)
}
