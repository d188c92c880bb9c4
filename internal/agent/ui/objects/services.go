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
	"github.com/lictor/lictor/internal/model/tenancy"
)

// serviceList is the data of services.html.
type serviceList struct {
	*list[*ServiceSummary]
	Health, Tag, Sort string // filters and order; "" is any, and by health
	AllNamespaces     bool
	Tags              []string          // for the filter
	Hidden            bool              // the token may not read all
	LacksNodes        bool              // it may read services, but none of their instances
	Elsewhere         []frame.NamedLink // what the search finds outside the list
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
	l.LacksNodes = l.Hidden && len(all) == 0 && LacksNodes(r, namespace)
	all = addCalls(r, all, cmp.Or(namespace, tenancy.DefaultName), complete)
	tags := map[string]bool{}
	all = slices.DeleteFunc(all, func(s *ServiceSummary) bool {
		for _, tag := range s.Tags {
			tags[tag] = true
		}
		return l.Health != "" && !s.matches(l.Health) || l.Tag != "" && !slices.Contains(s.Tags, l.Tag)
	})
	l.Tags = slices.Sorted(maps.Keys(tags))
	l.Tags = l.Tags[:min(maxTags, len(l.Tags))]
	if l.Sort == "" {
		slices.SortStableFunc(all, func(a, b *ServiceSummary) int { return cmp.Compare(a.rank(), b.rank()) })
	}
	find := strings.TrimSpace(r.Get("find"))
	l.list = paginate(r, all, func(s *ServiceSummary) string { return s.searchText(find) + " " + s.Namespace },
		"health", l.Health, "tag", l.Tag, "sort", l.Sort, "all", r.Get("all"))
	if find != "" && l.Found == 0 && l.Health+l.Tag == "" {
		found, err := FindServices(r, find)
		for _, s := range found[:min(len(found), maxResults)] {
			l.Elsewhere = append(l.Elsewhere, frame.NamedLink{Name: r.ShortName(s), Link: r.ServiceLink("service", s)})
		}
		return l, err
	}
	return l, nil
}

// addCalls adds figures, findings and modes to the services of a namespace, and the absent ones. The list works without them.
func addCalls(r *frame.Request, all []*ServiceSummary, namespace string, complete bool) []*ServiceSummary {
	var reads sync.WaitGroup
	var findings traffic.Findings
	var problems traffic.Problems
	reads.Go(func() { problems, findings = traffic.ReadAll(r) })
	sums, _ := traffic.ReadSums(r)
	modes, _ := traffic.ReadModes(r, r.Once())
	silenced := ReadSilenced(r)
	reads.Wait()
	if complete {
		all = WithAbsent(all, findings, r.Partition(), namespace)
	}
	AddFindings(r, all, findings, problems)
	findings.CatchUpServices(sums.Services)
	figures := sums.Figures()
	for _, s := range all {
		key := s.Service().Folded()
		s.Figures, s.Audit, s.Mark = figures[key].Beside(s.Findings), modes.Audits(key), silenced.Mark(key, s.Findings)
		if s.IsCallable() {
			s.Figures.Success = cmp.Or(s.Figures.Success, string(callstats.NotMeasured))
		}
	}
	return all
}

// rank orders services by health: first those without a healthy instance, then by their Status.
func (s *ServiceSummary) rank() int {
	if s.Failing() {
		return -1
	}
	return slices.Index(statuses, s.Status())
}
