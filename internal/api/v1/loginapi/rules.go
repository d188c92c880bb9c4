package loginapi

import (
	"sync"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// cachedRules is the maximum number of auth methods with parsed rules in memory.
const cachedRules = 512

// parsedRules caches the parsed rules of auth methods until they change. The zero value is empty.
type parsedRules struct {
	mu    sync.Mutex
	known map[rulesKey]*methodRules
}

type rulesKey struct {
	methodKey
	shape string // of the identities
}

// methodRules are the parsed rules of an auth method, with the state they were read from.
type methodRules struct {
	mu        sync.Mutex
	method    *authmethod.Method // stored object, replaced by every change
	abandoned <-chan struct{}    // with index identifies the state of the binding rules
	index     uint64
	rules     *authmethod.Rules
}

// of returns the rules of m for identities of the same shape as id.
func (p *parsedRules) of(tx *state.Tx, m *authmethod.Method, id authmethod.Identity) (*authmethod.Rules, error) {
	cached := p.entry(rulesKey{methodKey{m.Scope, m.Name}, id.Shape()})
	index := tx.LastIndex(state.TableBindingRules)
	cached.mu.Lock()
	defer cached.mu.Unlock()
	if cached.rules != nil && cached.method == m && cached.abandoned == tx.RestoredCh() && cached.index == index {
		return cached.rules, nil
	}
	binding, err := tx.BindingRules(nil, m.Scope, m.Name)
	if err != nil {
		return nil, err
	}
	cached.rules = authmethod.NewRules(m, binding, id, cached.rules)
	cached.method, cached.abandoned, cached.index = m, tx.RestoredCh(), index
	return cached.rules, nil
}

func (p *parsedRules) entry(key rulesKey) *methodRules {
	p.mu.Lock()
	defer p.mu.Unlock()
	cached := p.known[key]
	if cached == nil {
		if p.known == nil || len(p.known) >= cachedRules {
			p.known = map[rulesKey]*methodRules{}
		}
		cached = &methodRules{}
		p.known[key] = cached
	}
	return cached
}
