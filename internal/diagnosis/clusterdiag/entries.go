package clusterdiag

import (
	"slices"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Entry is a config entry.
type Entry struct {
	*configentry.Entry
	Invalid     error  // why Envoy would reject one of its settings
	UnknownPeer string // the peer of its redirect, if the partition has no such peering
}

func entryFinding(code finding.Code, e *configentry.Entry, values finding.Values) finding.Finding {
	values["kind"] = e.Kind
	values["entry"] = e.Name
	values["partition"] = e.Partition
	values["namespace"] = e.Namespace
	return finding.New(code, finding.Subject{About: finding.AboutEntry, Name: string(e.Kind) + "/" + e.Name, Scope: e.Scope}, values)
}

// auditModes lists the destinations in audit mode, so that none is forgotten.
func auditModes(facts *Facts) (found []finding.Finding) {
	for _, e := range facts.Entries {
		if e.ServiceIntentions != nil && e.ServiceIntentions.Mode == configentry.Audit {
			found = append(found, AuditMode(e.Destination()))
		}
	}
	return found
}

// AuditMode returns the finding about a destination in audit mode.
func AuditMode(to configentry.Service) finding.Finding {
	e := &configentry.Entry{Kind: configentry.KindServiceIntentions, Name: to.Name, Scope: to.Scope}
	f := entryFinding(finding.AuditMode, e, finding.Values{"service": to.String()})
	f.Command = shellquote.Command(append([]string{"consul", "intention", "enforce"}, shellquote.Positional(to.String())...)...)
	return f
}

// entrySettings reports invalid settings, which earlier releases have accepted, and settings without the expected effect.
func entrySettings(facts *Facts) (found []finding.Finding) {
	for _, e := range facts.Entries {
		if e.Invalid != nil {
			found = append(found, entryFinding(finding.EntryInvalid, e.Entry, finding.Values{"error": e.Invalid}))
		}
		warnings := configentry.Warnings(e.Entry)
		for _, c := range configentry.SkippedChecks(e.Entry) {
			f := entryFinding(finding.EntryCheckSkipped, e.Entry, skippedValues(c))
			f.Key = c.Field
			found = append(found, f)
			warnings = slices.DeleteFunc(warnings, func(warning string) bool { return warning == c.String() })
		}
		for _, warning := range warnings {
			f := entryFinding(finding.EntryToReview, e.Entry, finding.Values{"warning": warning})
			f.Key = warning
			found = append(found, f)
		}
		for _, warning := range e.ValueWarnings() {
			f := entryFinding(finding.EntryValueToReview, e.Entry, finding.Values{"warning": warning})
			f.Key = warning
			found = append(found, f)
		}
	}
	return found
}

func skippedValues(c configentry.SkippedCheck) finding.Values {
	return finding.Values{"field": c.Field, "cause": c.Cause, "remedy": c.Remedy}
}

// skippedProxyChecks reports a check of access that an earlier release has accepted in a registration, once for each service.
func skippedProxyChecks(facts *Facts) (found []finding.Finding) {
	reported := map[configentry.Service]bool{}
	for _, i := range runningProxies(facts) {
		checks := configentry.SkippedProxyChecks(i.Proxy.EnvoyExtensions)
		if len(checks) == 0 || reported[i.service()] {
			continue
		}
		reported[i.service()] = true
		values := skippedValues(checks[0])
		values["instance"] = i.Label()
		found = append(found, finding.New(finding.ProxyCheckSkipped, i.subject(), values))
	}
	return found
}

// redirectsWithoutPeering reports failures that no proxy does.
func redirectsWithoutPeering(facts *Facts) (found []finding.Finding) {
	for _, e := range facts.Entries {
		if e.UnknownPeer != "" {
			f := entryFinding(finding.RedirectWithoutPeering, e.Entry, finding.Values{"peer": e.UnknownPeer})
			f.Needs = []finding.Need{{Scope: e.PartitionRoot(), Permission: acl.PeeringRead}}
			found = append(found, f)
		}
	}
	return found
}
