package finding

import (
	"cmp"
	"slices"
)

// Problem is a cause with the findings that follow from it, directly or not.
type Problem struct {
	Cause   Finding   // as severe as the most severe effect; it blocks if an effect for the same calls does
	Effects []Finding // the most urgent first
}

// Group decides what explains what, and returns the problems, the most urgent first. Each finding is in exactly one of them, and their
// order does not matter. Pass only the findings that the reader may see: an effect without its cause is a problem of its own.
//
// A finding follows from another one if a Relation of either holds, or if its field Follows or Origin names the other. With several
// causes it belongs to the most urgent.
func Group(all []Finding) []Problem {
	g := newCauseGraph(all)
	var problems []Problem
	shared := map[ID]int{} // the problem that several callers of a service have
	placed := make([]bool, len(g.effects))
	roots := g.roots()
	for _, root := range roots {
		placed[root] = true
	}
	members := map[int][]int{} // by problem
	for _, root := range roots {
		f := g.findings[root]
		effects := g.reach(root, g.effects, placed)
		key := ID{Code: f.Code, Subject: f.Subject}
		if n, found := shared[key]; found && f.isShared() {
			members[n] = append(append(members[n], root), effects...)
			continue
		}
		if f.isShared() {
			shared[key] = len(problems)
		}
		members[len(problems)] = effects
		problems = append(problems, Problem{Cause: *f})
	}

	for n := range problems {
		slices.Sort(members[n])
		for _, effect := range members[n] {
			problems[n].add(g.findings[effect])
		}
	}
	slices.SortStableFunc(problems, func(a, b Problem) int { return CompareUrgency(a.withOutline(), b.withOutline()) })
	return problems
}

// isShared reports whether other callers have the same problem if they have a finding with this code and subject.
func (f *Finding) isShared() bool { return f.Source.Name != "" && f.Code.Definition().Plural != "" }

func (p *Problem) add(effect *Finding) {
	p.Effects = append(p.Effects, *effect)
	if effect.Severity.Compare(p.Cause.Severity) > 0 {
		p.Cause.Severity = effect.Severity
	}
	if effect.Blocks && effect.Subject == p.Cause.Subject && effect.Source == p.Cause.Source {
		p.Cause.Blocks = true
	}
	p.Cause.Alarm = p.Cause.Silence == nil && (p.Cause.Alarm || effect.Alarm)
	p.Cause.Rule = cmp.Or(p.Cause.Rule, effect.Rule)
}

// withOutline returns the cause with what CompareUrgency needs of Summary.
func (p *Problem) withOutline() Finding {
	f := p.Cause
	f.MoreEffects += len(p.Effects)
	return f
}

// causeGraph has an edge from each cause to its effects. The first nodes are the findings, the most urgent first. Each further node is a
// junction between many causes and many effects, without which the number of edges would be quadratic.
type causeGraph struct {
	findings        []*Finding
	effects, causes [][]int // by node
}

func newCauseGraph(all []Finding) *causeGraph {
	g := &causeGraph{findings: make([]*Finding, len(all)), effects: make([][]int, len(all)), causes: make([][]int, len(all))}
	for n := range all {
		g.findings[n] = &all[n]
	}
	slices.SortFunc(g.findings, func(a, b *Finding) int { return Compare(*a, *b) })
	g.addRelations()
	g.addNamedCauses()
	return g
}

func (g *causeGraph) addEdge(cause, effect int) {
	g.effects[cause] = append(g.effects[cause], effect)
	g.causes[effect] = append(g.causes[effect], cause)
}

// addRelations joins once for each relation, however many findings declare it.
func (g *causeGraph) addRelations() {
	byCode, byGroup := map[Code][]int{}, map[string][]int{}
	asEffect, asCause := map[*Relation][]int{}, map[*Relation][]int{}
	declare := func(declared map[*Relation][]int, relations []Relation, n int) {
		for i := range relations {
			declared[&relations[i]] = append(declared[&relations[i]], n)
		}
	}
	for n, f := range g.findings {
		d := f.own().Code.Definition()
		byCode[d.Code] = append(byCode[d.Code], n)
		byGroup[d.Group] = append(byGroup[d.Group], n)
		declare(asEffect, d.ExplainedBy, n)
		declare(asCause, d.Explains, n)
		declare(asCause, f.Explains, n)
	}

	selected := func(r *Relation) (nodes []int) {
		for _, code := range r.Codes {
			nodes = append(nodes, byCode[code]...)
		}
		for _, group := range r.Groups {
			nodes = append(nodes, byGroup[group]...)
		}
		return nodes
	}
	for r, effects := range asEffect {
		g.relate(selected(r), effects, r.At)
	}
	for r, causes := range asCause {
		g.relate(causes, selected(r), r.At)
	}
}

// relate joins causes with the effects at a place. A paused finding may be repaired, so it explains only other paused ones.
func (g *causeGraph) relate(causes, effects []int, at Place) {
	only := func(nodes []int, paused bool) []int {
		return slices.DeleteFunc(slices.Clone(nodes), func(n int) bool { return g.findings[n].IsPaused() != paused })
	}
	g.join(only(causes, false), effects, at.ofCause, at.ofEffect)
	g.join(only(causes, true), only(effects, true), at.ofCause, at.ofEffect)
}

// addNamedCauses adds the edges of Follows, and those of Origin for findings that have lost that field in JSON, or whose cause is listed
// under the code that it had before a repair.
func (g *causeGraph) addNamedCauses() {
	byID := map[ID]int{}
	for n, f := range slices.Backward(g.findings) {
		byID[f.ID()] = n
	}
	var origins, consequences []int
	for n, f := range g.findings {
		named := false
		for _, id := range f.Follows {
			if cause, found := byID[id]; found {
				g.addEdge(cause, n)
				named = true
			}
		}
		if f.Origin.Name == "" {
			origins = append(origins, n)
		} else if !named {
			consequences = append(consequences, n)
		}
	}
	g.join(origins, consequences, SameSubject.ofCause, func(f *Finding) []spot { return []spot{{subject: f.Origin.folded()}} })
}

// join connects each cause with the effects that share a spot with it, and are not more severe.
func (g *causeGraph) join(causes, effects []int, ofCause, ofEffect func(*Finding) []spot) {
	if len(causes) == 0 || len(effects) == 0 {
		return
	}
	type junction struct {
		spot
		severity int // of the causes
	}
	junctions := map[junction]int{}
	for _, cause := range causes {
		for _, s := range ofCause(g.findings[cause]) {
			key := junction{s, g.findings[cause].Severity.rank()}
			if _, found := junctions[key]; !found {
				junctions[key] = len(g.effects)
				g.effects = append(g.effects, nil)
				g.causes = append(g.causes, nil)
			}
			g.addEdge(cause, junctions[key])
		}
	}
	for _, effect := range effects {
		for _, s := range ofEffect(g.findings[effect]) {
			for severity := g.findings[effect].Severity.rank(); severity <= Error.rank(); severity++ {
				if node, found := junctions[junction{s, severity}]; found {
					g.addEdge(node, effect)
				}
			}
		}
	}
}

// reach marks the unmarked nodes that edges lead to from a node, and returns the findings among them.
func (g *causeGraph) reach(from int, edges [][]int, marked []bool) (found []int) {
	for queue := slices.Clone(edges[from]); len(queue) > 0; queue = queue[1:] {
		node := queue[0]
		if marked[node] {
			continue
		}
		marked[node] = true
		queue = append(queue, edges[node]...)
		if node < len(g.findings) {
			found = append(found, node)
		}
	}
	return found
}

// roots returns the findings without a cause, and one of each cycle without a cause outside of it, the most urgent first.
func (g *causeGraph) roots() (roots []int) {
	// As in Kosaraju's algorithm, the last start of a search that is not reached from a later one has no cause outside of its cycle.
	var starts []int
	visited := make([]bool, len(g.effects))
	for n := range g.findings {
		if !visited[n] {
			visited[n] = true
			g.reach(n, g.effects, visited)
			starts = append(starts, n)
		}
	}

	explained, inCycle := make([]bool, len(g.effects)), make([]bool, len(g.effects))
	for _, start := range slices.Backward(starts) {
		if explained[start] {
			continue
		}
		cycle := append(g.reach(start, g.causes, inCycle), start)
		roots = append(roots, slices.MinFunc(cycle, func(a, b int) int {
			return cmp.Or(cmp.Compare(g.findings[b].Unexplained, g.findings[a].Unexplained), a-b)
		}))
		g.reach(start, g.effects, explained)
	}
	slices.Sort(roots)
	return roots
}
