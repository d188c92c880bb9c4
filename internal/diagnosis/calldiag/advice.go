package calldiag

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/proxysupport"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// maxAdvised is the number of services or calls in a text. Finding.Services has all.
const maxAdvised = 8

// Advice returns a finding for each cause, however many services it concerns. It omits what the reported findings already name.
func Advice(f *Facts, ignored []Ignored, reported []finding.Finding) (advice []finding.Finding) {
	type use struct {
		code            finding.Code
		kind            configentry.Kind
		owner, runs, to configentry.Service
	}
	byUse := map[use][]*Ignored{}
	isReported := reportedBy(reported)
	for n := range ignored {
		if i := &ignored[n]; !isReported(i) {
			key := use{code: i.Code, kind: i.Kind, owner: i.Owner, runs: i.Runs, to: i.To}
			byUse[key] = append(byUse[key], i)
		}
	}

	byCause := map[string][]*Ignored{}
	for key, list := range byUse {
		cause := fmt.Sprint(key.code, key.kind, key.to.Name == "", distinct(list, func(i *Ignored) string { return i.Setting }))
		byCause[cause] = append(byCause[cause], list...)
	}
	for _, list := range byCause {
		advice = append(advice, f.adviceFor(list))
	}
	slices.SortFunc(advice, finding.Compare)
	return advice
}

// reportedBy returns a function that reports whether one of the findings is about an ignored setting.
func reportedBy(findings []finding.Finding) func(*Ignored) bool {
	type key struct {
		code        finding.Code
		owner, runs configentry.Service
	}
	reported := map[key]bool{}
	for n := range findings {
		f := &findings[n]
		reported[key{code: f.Code, owner: f.Service(), runs: cmp.Or(f.Source, f.Service())}] = true
	}
	return func(i *Ignored) bool {
		return i.Code == finding.SettingNeedsEnvoy && reported[key{code: settingCodes[i.Setting], owner: i.Owner, runs: i.Runs}]
	}
}

// adviceFor describes ignored settings with the same cause.
func (f *Facts) adviceFor(list []*Ignored) finding.Finding {
	first := slices.MinFunc(list, func(a, b *Ignored) int { return a.called().Compare(b.called()) })
	names := func(name func(*Ignored) string) string { return listAdvised(distinct(list, name)) }
	counts := countSidecars(list)

	origin := "the " + string(first.Kind) + " entry"
	if configentry.NamedAfterService(first.Kind) || first.Kind == proxysupport.Registration {
		origin = "the " + string(first.Kind) + " of " + names(func(i *Ignored) string { return i.Owner.String() })
	}
	where := "on calls "
	if first.To.Name == "" {
		where = "for "
	}
	var runs, tasks []string
	for _, name := range sources(counts) {
		text := name.String()
		runs = append(runs, text)
		if total := len(f.Service(name).Sidecars); counts[name] < total {
			text += fmt.Sprintf(" (%d of %d instances)", counts[name], total)
		}
		tasks = append(tasks, text)
	}

	advice := finding.New(first.Code, finding.OfService(first.called()), finding.Values{
		"settings": strings.Join(distinct(list, func(i *Ignored) string { return i.Setting }), ", "),
		"origin":   origin,
		"where":    where + names((*Ignored).where),
		"called":   names(func(i *Ignored) string { return i.called().String() }),
		"runs":     listAdvised(runs),
		"tasks":    listAdvised(tasks),
		"entry":    f.protocolEntry(first.called()),
	})
	for _, note := range distinct(list, func(i *Ignored) string { return i.note }) {
		advice.What += ". " + note
	}
	advice.Services = sources(counts)
	return advice
}

// protocolEntry returns a file that sets a protocol, on one line. For an existing entry it returns only the missing line, since the
// file would replace the other fields.
func (f *Facts) protocolEntry(s configentry.Service) string {
	const protocol = `Protocol = "http"`
	if f.Service(s).Defaults != nil {
		return "put " + protocol + " into the entry of " + s.String()
	}
	fields := []string{fmt.Sprintf("Kind = %q", configentry.KindServiceDefaults), fmt.Sprintf("Name = %q", s.Name)}
	if s.Namespace != tenancy.DefaultName {
		fields = append(fields, fmt.Sprintf("Namespace = %q", s.Namespace))
	}
	if s.Partition != tenancy.DefaultName {
		fields = append(fields, fmt.Sprintf("Partition = %q", s.Partition))
	}
	return strings.Join(append(fields, protocol), "  ")
}

// countSidecars returns the number of affected sidecars by service.
func countSidecars(list []*Ignored) map[configentry.Service]int {
	counts := map[configentry.Service]int{}
	counted := map[*proxyGroup]bool{}
	for _, i := range list {
		if i.Runs.Name != "" && !counted[i.group] {
			counted[i.group] = true
			counts[i.Runs] += i.group.count
		}
	}
	return counts
}

// called returns the service whose protocol decides.
func (i *Ignored) called() configentry.Service { return cmp.Or(i.To, i.Runs) }

func (i *Ignored) where() string {
	switch {
	case i.To.Name == "":
		return i.Runs.String()
	case i.Runs.Name == "":
		return "to " + i.To.String()
	}
	return "from " + i.Runs.String() + " to " + i.To.String()
}

// distinct returns the different texts of a list in order, without the empty one.
func distinct(list []*Ignored, text func(*Ignored) string) []string {
	texts := map[string]bool{}
	for _, i := range list {
		texts[text(i)] = true
	}
	delete(texts, "")
	return slices.Sorted(maps.Keys(texts))
}

func listAdvised(names []string) string { return plural.List(names, maxAdvised) }
