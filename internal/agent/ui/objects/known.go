package objects

import (
	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// readKnown returns the readable services of a partition that have instances or have taken part in a call, in lower case. A scheduled
// task and the name under which people call have no instances.
func readKnown(r *frame.Request, partition string) (map[configentry.Service]bool, error) {
	q := r.Once()
	q.Partition, q.Namespace = partition, tenancy.Wildcard
	var current struct {
		Services, CallNames []configentry.Service
		Calls               []callstats.Counts
	}
	if _, err := r.Client.Raw().Query("/v1/connect/map", &current, q); err != nil {
		return nil, err
	}
	var earlier observed.List
	if _, err := r.Client.Raw().Query("/v1/connect/intentions/observed", &earlier, frame.NeedsLeader(q)); err != nil {
		return nil, err
	}

	known := map[configentry.Service]bool{}
	add := func(all ...configentry.Service) {
		for _, s := range all {
			if s.Peer == "" && s.Name != tenancy.Wildcard && s.Partition == partition {
				known[s.Folded()] = true
			}
		}
	}
	add(current.Services...)
	add(current.CallNames...)
	for i := range current.Calls {
		c := &current.Calls[i]
		if !c.Last.IsZero() {
			add(c.Source)
		}
		if c.Traffic.Requests+c.Traffic.Connections > c.Traffic.Errors { // calls to a misspelled name only fail
			add(c.Destination)
		}
	}
	for i := range earlier.Calls {
		add(earlier.Calls[i].Source)
	}
	return known, nil
}
