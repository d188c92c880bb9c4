package rules

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/finding"
)

// unmeasuredCalls names the services that are called while no proxy reads their responses. The servers have no finding about such a
// service even if it fails every request.
func unmeasuredCalls(r report, f *facts.Facts, p *facts.Partition) {
	calls, unread := p.Calls.Get()
	selection := f.Selection()
	var names []string
	for i := range calls {
		c := &calls[i]
		if c.Health != callstats.NotMeasured || !selection.HasAny(c.Source, c.Destination) {
			continue
		}
		isUnread := c.Traffic.Connections > 0
		if c.MayBeUnread(f.Now) {
			protocol, err := p.Protocols[c.Destination].Get()
			isUnread = protocol == proxycfg.TCP
			unread = cmp.Or(unread, err)
		}
		if isUnread {
			names = append(names, c.Destination.String())
		}
	}

	if unread != nil {
		r.skipUnread(unread, "cannot check which calls are measured")
	}
	if len(names) > 0 {
		r.check = attentionapi.Calls
		r.add(finding.SkippedAsUnmeasured, values{"services": inspect.FirstItems(inspect.Unique(names))})
	}
}

// successfulCalls looks for the evidence that the selected services work, or any. Without calls the servers have no finding either.
func successfulCalls(r report, f *facts.Facts) {
	if len(f.Partitions.Checked) == 0 { // another check has the reason
		return
	}
	r.check = attentionapi.Calls
	var succeeded []callstats.Pair
	var unread error
	for _, p := range f.Partitions.Checked {
		unread = cmp.Or(unread, p.Calls.Err())
		for _, c := range p.Calls.Value() {
			if share, _ := judge.Success(&c.Traffic); share > 0 {
				succeeded = append(succeeded, c.Pair)
			}
		}
	}

	judge := func(r report, selection facts.Selection, calls string) {
		switch {
		case slices.ContainsFunc(succeeded, func(p callstats.Pair) bool { return selection.HasAny(p.Source, p.Destination) }):
			r.ok("the proxies have measured successful calls %s in the last minute", calls)
		case unread != nil:
			r.skipUnread(unread, "cannot read whether calls %s succeed", calls)
		default:
			r.add(finding.SkippedWithoutCalls, values{"calls": calls})
		}
	}
	selection := f.Selection()
	if len(selection) == 0 {
		judge(r, nil, "in the mesh")
	}
	for _, s := range selection {
		judge(r.about(finding.OfService(s)), facts.Selection{s}, "from or to "+s.Name)
	}
}
