package configapi

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

const allowFirst = "first allow its callers"

func observedDenial(n configentry.Name) nameEffect {
	what := fmt.Sprintf("%s:%d would lead to %s, which denies calls that were observed", n.Name, n.Port, n.Destination(""))
	return nameEffect{what, allowFirst, true}
}

// deniesDirectCalls reports whether a task has called a new name past the mesh, and may not call its service. A call to a name of DNS
// shows only its service, so it counts only if Fallback says that the name has existed.
func (p *namePlan) deniesDirectCalls(task *proxycfg.NameTask, n configentry.Name) bool {
	called := slices.ContainsFunc(p.direct[task.Service], func(c observed.DirectCall) bool {
		return (c.Host == n.Name || n.Fallback && c.Service == n.Destination("")) && (c.Port == n.Port || c.Port == 0)
	})
	return called && p.readsIntentions(n) && !p.mayCall(p.after, task, n)
}

// addDenials adds the new entries with Fallback that intentions deny. Tasks already call such a name, on a path without intentions.
// Any other new name is denied to most tasks on purpose.
func (p *namePlan) addDenials(calls []observed.Call) {
	bySource := map[configentry.Service][]*observed.Call{}
	for i, c := range calls {
		bySource[c.Source] = append(bySource[c.Source], &calls[i])
	}
	for n, tasks := range p.moved {
		to := n.Destination("")
		what := fmt.Sprintf("%s:%d would lead to %s, which ", n.Name, n.Port, to)
		hasCaller := slices.ContainsFunc(tasks, func(t *proxycfg.NameTask) bool { return t.Service != to && p.mayCall(p.after, t, n) })
		for _, task := range tasks {
			switch {
			case !p.readsIntentions(n):
				p.add(task, nameEffect{what: what + "may deny its callers", remedy: "the token needs to read its intentions to check that"})
			case slices.ContainsFunc(bySource[task.Service], func(c *observed.Call) bool { return p.denies(n, c) }):
				p.add(task, observedDenial(n))
			case task.Service == to || p.mayCall(p.after, task, n):
			case hasCaller:
				p.add(task, nameEffect{what: what + "denies some tasks", remedy: "if they call it, " + allowFirst})
			default:
				p.add(task, nameEffect{what + "denies every task that gets the name", allowFirst, true})
			}
		}
	}
}

// denies reports whether observed calls went to a target of an entry, which denies all or some of them after the change.
func (p *namePlan) denies(n configentry.Name, c *observed.Call) bool {
	if !slices.Contains(p.backend(n).services, c.Destination) {
		return false
	}
	f := p.rulesOf(p.after, c.Destination).Forecast(c)
	return !f.Audit && (f.Denies == observed.All || f.Denies == observed.Some)
}

// mayCall reports whether the intentions in tx may let a call of a task through to a target of an entry.
func (p *namePlan) mayCall(tx *state.Tx, task *proxycfg.NameTask, n configentry.Name) bool {
	return p.backend(n).peer || slices.ContainsFunc(p.backend(n).services, func(to configentry.Service) bool {
		f := p.rulesOf(tx, to).Forecast(&observed.Call{Source: task.Service})
		return f.Audit || f.Denies != observed.All
	})
}

func (p *namePlan) readsIntentions(n configentry.Name) bool {
	hidden := func(s configentry.Service) bool { return !p.caller.Allowed(s.Scope, acl.IntentionRead, s.Name) }
	return !slices.ContainsFunc(p.backend(n).services, hidden)
}
