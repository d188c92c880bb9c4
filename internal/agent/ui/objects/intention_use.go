package objects

import (
	"net/url"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// lastUseColumn is the index of the column that addLastUse fills in.
const lastUseColumn = 2

// lastUse has the time of the last observed call that each intention decides.
type lastUse struct {
	times map[string]time.Time // by intentionID; zero without a call, missing if that is unknown
	since time.Time            // of the first observed call
	err   error
}

func readLastUse(r *frame.Request) (use lastUse) {
	var calls observed.List
	var all []intention.Intention
	q := frame.NeedsLeader(frame.WithQuery(r.Once(), url.Values{"ns": {tenancy.Wildcard}}))
	meta, err := r.Client.Raw().Query("/v1/connect/intentions/observed", &calls, q)
	if err == nil {
		_, err = r.Client.Raw().Query("/v1/connect/intentions", &all, q)
	}
	if err != nil {
		return lastUse{err: err}
	}
	use.times, use.since = map[string]time.Time{}, calls.Since
	byDestination := map[configentry.Service][]intention.Intention{}
	for _, i := range all {
		if i.SourceSamenessGroup != "" { // its members are not known here
			continue
		}
		to := traffic.KeyOf(i.Destination())
		byDestination[to] = append(byDestination[to], i)
		if hidden := meta.ResultsFilteredByACLs && to.Name == tenancy.Wildcard; !hidden && !calls.Full && calls.Silent == 0 {
			use.times[idOf(&i)] = time.Time{}
		}
	}
	for _, c := range calls.Calls {
		var by *intention.Intention
		for to, ok := c.Destination, true; ok && by == nil; to, ok = to.Wider() { // an exact destination has precedence
			by = intention.Evaluate(c.Source, c.Destination, byDestination[to], false).By
		}
		if by != nil && c.Last.After(use.times[idOf(by)]) {
			use.times[idOf(by)] = c.Last
		}
	}
	return use
}

func idOf(i *intention.Intention) string {
	return intentionID(&api.Intention{
		SourceName: i.SourceName, SourceNS: i.SourceNS, SourcePartition: i.SourcePartition, SourcePeer: i.SourcePeer,
		DestinationName: i.DestinationName, DestinationNS: i.DestinationNS, DestinationPartition: i.DestinationPartition,
	})
}

func (u lastUse) describe(r *frame.Request, id string) string {
	switch last, known := u.times[id]; {
	case !known:
		return "unknown"
	case last.IsZero():
		return "no call observed"
	default:
		return r.Ago(last)
	}
}

func addLastUse(r *frame.Request, rows []row) (note string) {
	use := readLastUse(r)
	for _, line := range rows {
		line.Cells[lastUseColumn] = use.describe(r, line.ID)
	}
	switch {
	case use.err != nil:
		return "The last use is unknown. " + frame.Missing(use.err)
	case use.since.IsZero():
		return "No calls were observed yet."
	}
	return "The last use is the last observed call that an intention decides. The first call was observed " + r.Ago(use.since) + "."
}
