package doctor

import (
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	timeLayout = "Jan 2 15:04:05 UTC"
	// shownEffects is the number of effects that are named below their cause.
	shownEffects = 3
	indent       = "         "
)

// writeText prints the problems, or with all every result, and the summary.
func (o *output) writeText(w io.Writer, all bool) {
	list := o.Problems
	if all {
		list = o.Findings
	}
	for i := range list {
		list[i].write(w, string(list[i].Severity), all)
		list[i].writeServiceCommand(w, configentry.Service{})
	}
	o.writeAdvice(w)
	o.writeResolved(w, all)

	command.Fprintf(w, "\n%s", o.describePartitions())
	for _, r := range slices.Concat(o.Findings, o.Advice) {
		if isUnmeasured(r) {
			command.Fprintf(w, "\nNot measured: %s\n%s→ %s", r.What, indent, r.Remedy)
		}
	}
	if len(o.Incomplete) > 0 {
		command.Fprintf(w, "\nIncomplete checks, which may have missed a problem (see -all): %s", strings.Join(o.Incomplete, ", "))
	}
	command.Fprintf(w, "\n%s, %s, %d ok, %d skipped\n",
		plural.Count(len(withSeverity(list, finding.Error)), "error"), plural.Count(len(withSeverity(list, finding.Warning)), "warning"),
		len(withSeverity(o.Findings, finding.OK)), len(withSeverity(o.Findings, finding.Skipped)))
}

func isUnmeasured(r result) bool {
	return r.Code == finding.SkippedAsUnmeasured || r.Code == finding.SkippedWithoutCalls || r.Code.IsUnmeasured()
}

func (r *result) write(w io.Writer, label string, withDetail bool) {
	line := cmp.Or(r.Headline, r.What)
	if r.Partition != "" {
		line += " (partition " + r.Partition + ")"
	}
	if !r.Since.IsZero() {
		line += ", since " + cmp.Or(r.CauseSince, r.Since).UTC().Format(timeLayout) + outageSince(r.Since, r.CauseSince)
	}
	command.Fprintf(w, "%-8s %s: %s\n", label, r.Check, line)

	add := func(prefix, text string) {
		if text != "" {
			command.Fprintf(w, "%s%s%s\n", indent, prefix, text)
		}
	}
	if r.Headline != "" {
		add("", r.What)
	}
	add("effects: ", r.describeEffects())
	for _, c := range r.Changes {
		add("changes: ", c.String())
	}
	if len(r.RoutedFrom) > 0 {
		add("routes of other services lead here: ", inspect.FirstItems(namesOf(r.RoutedFrom)))
	}
	add("→ ", r.Remedy)
	switch {
	case r.Silence != nil:
		add("no alarm: ", r.Silence.Of().String()+" is "+r.Silence.String())
	case r.Alarm:
		add("ALARM, by the rule ", r.Rule)
	case withDetail:
		add("no alarm yet, by the rule ", r.Rule)
	}
	if withDetail {
		add("AWS: ", r.Detail)
	}
	add("see ", r.Code.Reference())
}

func namesOf(services []configentry.Service) (names []string) {
	for _, s := range services {
		names = append(names, s.String())
	}
	return names
}

// writeServiceCommand names the command that shows the requests of a problem with calls, unless its service is the one that is shown.
func (r *result) writeServiceCommand(w io.Writer, shown configentry.Service) {
	all := append([]finding.Effect{{Code: r.Code, Subject: r.Subject}}, r.Effects...)
	i := slices.IndexFunc(all, func(e finding.Effect) bool {
		return e.Code.Definition().Group == attentionapi.Calls && e.About == finding.AboutService && e.Peer == ""
	})
	if i >= 0 && all[i].Service().Folded() != shown {
		command.Fprintf(w, "%sstatuses and failing requests: %s\n", indent, shellquote.Command("lictor", "doctor", all[i].Service().String()))
	}
}

// describeEffects names the first effects, and counts the others. Those of several tasks or callers can have the same headline.
func (r *result) describeEffects() string {
	var named []string
	more := r.MoreEffects
	for _, e := range r.Effects {
		text := oneLine.Replace(e.Headline)
		if len(named) == shownEffects || slices.Contains(named, text) {
			more++
		} else {
			named = append(named, text)
		}
	}
	if more > 0 {
		named = append(named, plural.More(more))
	}
	return strings.Join(named, "; ")
}

// causeSince returns when the cause of a finding began, or "" if its outage began with that cause.
// outageSince names the start of an outage that has begun with another cause.
func outageSince(since, causeSince time.Time) string {
	if causeSince.IsZero() {
		return ""
	}
	return " (outage since " + since.UTC().Format(timeLayout) + ")"
}

// writeAdvice omits the calls that are not measured, which are in the closing summary.
func (o *output) writeAdvice(w io.Writer) {
	list := slices.DeleteFunc(slices.Clone(o.Advice), isUnmeasured)
	if len(list) > 0 {
		command.Fprintf(w, "\nAdvice, which does not change the exit code:\n")
	}
	for i := range list {
		list[i].write(w, "advice", false)
	}
}

// writeResolved prints the problems that ended in the last day, or without all their number.
func (o *output) writeResolved(w io.Writer, all bool) {
	if len(o.Resolved) == 0 {
		return
	}
	if !all {
		command.Fprintf(w, "\nResolved in the last day: %s (see -all)\n", plural.Count(len(o.Resolved), "problem"))
		return
	}
	o.writeLatestResolved(w, len(o.Resolved))
}

func (o *output) writeLatestResolved(w io.Writer, limit int) {
	if len(o.Resolved) > 0 {
		command.Fprintf(w, "\nResolved in the last day:\n")
	}
	latestFirst := func(a, b finding.Finding) int { return b.Resolved.Compare(a.Resolved) }
	for i, f := range slices.SortedStableFunc(slices.Values(o.Resolved), latestFirst) {
		if i == limit {
			command.Fprintf(w, "%s (see -all)\n", plural.More(len(o.Resolved)-limit))
			return
		}
		lasted := f.Resolved.Sub(f.CauseStart()).Round(time.Second)
		command.Fprintf(w, "%s, for %v%s: %s\n", f.CauseStart().UTC().Format(timeLayout), lasted, outageSince(f.Since, f.CauseSince), f.What)
	}
}

// describePartitions returns the line of the summary about partitions.
func (o *output) describePartitions() string {
	text := "Partitions checked: " + cmp.Or(strings.Join(o.Partitions, ", "), "none")
	if len(o.Partitions) > 1 {
		text += " (auth methods only in " + cmp.Or(o.partitions.Login, tenancy.DefaultName) + ")"
	}
	isChecked := func(name string) bool { return slices.Contains(o.Partitions, name) }
	if unchecked := slices.DeleteFunc(slices.Clone(o.partitions.Listed.Value()), isChecked); len(unchecked) > 0 {
		text += "; not checked: " + strings.Join(unchecked, ", ")
	}
	if o.partitions.Hidden() {
		text += "; others cannot be listed without operator:read"
	}
	return text
}
