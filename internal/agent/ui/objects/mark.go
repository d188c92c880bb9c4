package objects

import (
	"slices"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Silenced has the services with a silence, by traffic.Key.
type Silenced map[configentry.Service]bool

// ReadSilenced returns those of the page's partition. Pages work without them.
func ReadSilenced(r *frame.Request) Silenced {
	all, _ := ReadSilences(r, tenancy.Wildcard)
	silenced := Silenced{}
	for _, s := range all {
		silenced[traffic.KeyOf(s.Of())] = true
	}
	return silenced
}

// Mark returns "alarm", "silenced" or "" for a service with its findings, for the template "mark".
func (silenced Silenced) Mark(s configentry.Service, findings traffic.Findings) string {
	switch {
	case slices.ContainsFunc(findings, func(f *traffic.Finding) bool { return f.Alarm && f.Silence == nil }):
		return "alarm"
	case silenced[traffic.KeyOf(s)], slices.ContainsFunc(findings, func(f *traffic.Finding) bool { return f.Silence != nil }):
		return "silenced"
	}
	return ""
}
