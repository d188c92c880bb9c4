package loginapi

import (
	"sync"

	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// cachedVerifiers is the maximum number of open verifiers.
const cachedVerifiers = 256

// Verifiers opens and caches the verifiers of auth methods, because a verifier has connections and cached keys. All
// operations share them.
type Verifiers struct {
	Types []authmethod.Type

	mu   sync.Mutex
	open map[methodKey]openMethod
}

// methodKey identifies an auth method by its stored name.
type methodKey struct {
	scope tenancy.Scope
	name  string
}

type openMethod struct {
	method   *authmethod.Method // stored object, replaced by every change and by a restored snapshot
	verifier authmethod.Verifier
}

// Of returns the verifier of a stored method. After a change the method gets a new verifier.
func (v *Verifiers) Of(m *authmethod.Method) (authmethod.Verifier, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	key := methodKey{scope: m.Scope, name: m.Name}
	if o, ok := v.open[key]; ok && o.method == m {
		return o.verifier, nil
	}
	verifier, err := authmethod.Open(m, v.Types)
	if err != nil {
		return nil, err
	}
	if v.open == nil || len(v.open) >= cachedVerifiers {
		v.open = map[methodKey]openMethod{}
	}
	v.open[key] = openMethod{method: m, verifier: verifier}
	return verifier, nil
}
