package overview

import (
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
)

// readQuorum reads which servers respond. Unlike the state of autopilot, this needs no leader.
func (s *servers) readQuorum(r *frame.Request) error {
	var quorum struct {
		Servers []struct {
			Name     string
			Responds bool
		}
		Problem *findingView
	}
	if _, err := r.Client.Raw().Query("/v1/operator/quorum", &quorum, r.Once()); err != nil {
		return err
	}
	*s = servers{All: len(quorum.Servers), problem: quorum.Problem}
	for _, server := range quorum.Servers {
		if server.Responds {
			s.Healthy++
		} else {
			s.Failing = append(s.Failing, server.Name)
		}
	}
	slices.Sort(s.Failing)
	return nil
}

// addStaleProblems adds the problems that are known without a leader.
func (p *startPage) addStaleProblems(r *frame.Request, findings traffic.Findings) {
	if i := p.Servers.problem; i != nil {
		i.id, i.r = "servers-0", r
		p.Problems = append(p.Problems, &problems{Kind: "servers", Title: "Servers", Count: 1, Items: []*findingView{i}})
	}
	findings = findings.Folded()
	calls := &problems{Kind: "calls", Title: "Calls between services", Count: len(findings)}
	for n, f := range findings {
		calls.Items = append(calls.Items, &findingView{Finding: f.Finding, id: "calls-" + strconv.Itoa(n), link: f.Link(), r: r})
	}
	if calls.Count > 0 {
		p.Problems = append(p.Problems, calls)
	}
}
