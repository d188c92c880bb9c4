package overview

import (
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// maxUnmeasured is the maximum number of listed services without measured calls.
const maxUnmeasured = 5

// measured is the evidence behind the absence of problems: the services of the mesh, by their calls in the last minute.
type measured struct {
	All, Succeeded int
	Unmeasured     []*objects.ServiceSummary // the first ones without a request whose response was measured
	More           int                       // the number of further ones
}

func measure(services []*objects.ServiceSummary, calls []callstats.ServiceTraffic) (m measured) {
	byService := map[configentry.Service]callstats.Traffic{}
	for i := range calls {
		byService[traffic.KeyOf(calls[i].Service)] = calls[i].Traffic
	}
	for _, s := range services {
		if !s.IsCallable() {
			continue
		}
		m.All++
		t := byService[traffic.Key(s.Partition, s.Namespace, s.Name)]
		switch {
		case judge.Succeeded(&t) > 0:
			m.Succeeded++
		case t.Requests > 0: // they have failed
		case len(m.Unmeasured) < maxUnmeasured:
			m.Unmeasured = append(m.Unmeasured, s)
		default:
			m.More++
		}
	}
	return m
}

// Unconfirmed reports whether the mesh has services, and no call shows that any of them works.
func (m measured) Unconfirmed() bool { return m.All > 0 && m.Succeeded == 0 }

// Succeeded returns the number of services on the map with successful calls in the last minute.
func (m *mapPage) Succeeded() int {
	called := map[*box]bool{}
	for _, r := range m.Rows {
		if r.succeeded {
			called[r.Destination] = true
		}
	}
	return len(called)
}
