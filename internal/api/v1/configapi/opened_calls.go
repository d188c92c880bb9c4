package configapi

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
)

// openedCall is a pair of services or wildcards for which another intention, or the default policy, takes over and can allow more.
type openedCall struct {
	from, to configentry.Service
	was      *intention.Intention
	now      intention.Decision
}

// String returns the warning. lictor apply matches its first three words: do not change them.
func (o openedCall) String() string {
	call := fmt.Sprintf("%s => %s", intention.Origin{Peer: o.from.Peer}.Label(o.from.String()), o.to)
	if o.now.ByRequest() && !o.now.WouldDeny {
		call += " for some requests"
	}
	if needsJWT(o.was) && !needsJWT(o.now.By) {
		call += " without a JWT"
	}
	by := "the default policy (allow)"
	if o.now.WouldDeny {
		by = "audit mode"
	} else if o.now.By != nil {
		by = o.now.By.Summary()
	}
	return fmt.Sprintf("this change opens %s: %s decides instead of %s", call, by, o.was.Summary())
}

// needsJWT reports whether i, which may be nil, requires a token for any request.
func needsJWT(i *intention.Intention) bool {
	return i != nil && i.ByRequest() &&
		(i.JWT != nil || slices.ContainsFunc(i.Permissions, func(p configentry.Permission) bool { return p.JWT != nil }))
}

// openedCalls returns what the change of a destination's entry opens for callers that the entry does not name afterwards.
func (c *change) openedCalls(to configentry.Service) (all []openedCall) {
	before, after := c.rulesOf(c.before, to), c.rulesOf(c.after, to)
	own := func(i *intention.Intention) bool { return i != nil && to.Covers(i.Destination()) }
	done := map[configentry.Service]bool{}
	for _, i := range after.Intentions {
		if own(&i) {
			done[i.Source()] = true
		}
	}
	for _, i := range slices.Concat(before.Intentions, after.Intentions) {
		from := i.Source()
		if done[from] {
			continue
		}
		done[from] = true
		was, now := before.Decide(from), after.Decide(from)
		if was.By == nil || was.Allowed || !own(was.By) && !own(now.By) {
			continue
		}
		if was.By.IsExactDenial() && before.Audit {
			now = now.InMode(after.Audit)
		}
		edited := own(was.By) && own(now.By) && was.By.Source() == now.By.Source() // the entry shows that
		if !edited && mayAllowMore(after, now, was.By) {
			all = append(all, openedCall{from, to, was.By, now})
		}
	}
	return all
}

// mayAllowMore reports whether a decision of r can allow a call that a restrictive intention denies.
func mayAllowMore(r *arrival.Rules, now intention.Decision, was *intention.Intention) bool {
	if !now.ByRequest() || now.Audit {
		return now.Allowed
	}
	source := configentry.Source{Action: now.By.Action, Permissions: now.By.Permissions}
	same := was.ByRequest() && reflect.DeepEqual(was.JWT, now.By.JWT) && reflect.DeepEqual(was.Permissions, now.By.Permissions)
	return !same && (source.AllowsSome() || r.DefaultAllow && now.By.LeavesRequestsToDefault())
}
