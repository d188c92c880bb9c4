package objects

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// serviceList is the data of services.html.
type serviceList struct {
	*list[*ServiceSummary]
	Health, Tag, Sort string // filters and order; "" is any, and by health
	AllNamespaces     bool
	Tags              []string // for the filter
	Hidden            bool     // the token may not read all
}

// Statuses returns the options for the filter by health.
func (serviceList) Statuses() []string { return statuses }

// maxTags is the maximum number of tags to select from.
const maxTags = 200

func showServices(r *frame.Request) (any, error) {
	l := serviceList{Health: r.Get("health"), Tag: r.Get("tag"), Sort: r.Get("sort"), AllNamespaces: r.Get("all") != ""}
	namespace := r.Get("ns")
	if l.AllNamespaces {
		namespace = "*"
	}
	all, complete, err := ReadServices(r, namespace, r.Follow())
	if err != nil {
		return nil, err
	}
	l.Hidden = !complete
	if l.Hidden {
		r.NeedRules(r.ScopeOf(namespace), ReadRules)
	}
	addCalls(r, all)
	tags := map[string]bool{}
	all = slices.DeleteFunc(all, func(s *ServiceSummary) bool {
		for _, tag := range s.Tags {
			tags[tag] = true
		}
		return l.Health != "" && s.counts()[l.Health] == 0 && s.Findings.Status() != l.Health ||
			l.Tag != "" && !slices.Contains(s.Tags, l.Tag)
	})
	l.Tags = slices.Sorted(maps.Keys(tags))
	l.Tags = l.Tags[:min(maxTags, len(l.Tags))]
	if l.Sort == "" {
		slices.SortStableFunc(all, func(a, b *ServiceSummary) int { return cmp.Compare(a.rank(), b.rank()) })
	}
	l.list = paginate(r, all, func(s *ServiceSummary) string {
		return strings.Join(append([]string{s.Name, s.Namespace, s.Kind}, s.Tags...), " ")
	}, "health", l.Health, "tag", l.Tag, "sort", l.Sort, "all", r.Get("all"))
	return l, nil
}

// addCalls adds figures, findings and modes to services. The list works without them.
func addCalls(r *frame.Request, all []*ServiceSummary) {
	var reads sync.WaitGroup
	var findings traffic.Findings
	var problems traffic.Problems
	reads.Go(func() { problems, findings = traffic.ReadAll(r) })
	figures, _ := traffic.ReadFigures(r)
	modes, _ := traffic.ReadModes(r, r.Once())
	reads.Wait()
	AddFindings(all, findings, problems)
	for _, s := range all {
		key := traffic.Key(s.Partition, s.Namespace, s.Name)
		s.Figures, s.Audit = figures[key], modes.Audits(key)
		if s.IsCallable() {
			s.Figures.Success = cmp.Or(s.Figures.Success, string(callstats.NotMeasured))
		}
	}
}

// rank orders services by health: first those without a healthy instance, then by their Status.
func (s *ServiceSummary) rank() int {
	if s.Failing() {
		return -1
	}
	return slices.Index(statuses, s.Status())
}
