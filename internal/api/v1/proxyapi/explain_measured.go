package proxyapi

import (
	"context"
	"fmt"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Measured is what the source's proxies have counted of its calls to the destination in the last minute, with any method and path.
type Measured struct {
	Succeeded   uint64 // requests with a response that is no error; only these confirm that calls arrive
	Requests    uint64 // all requests
	Connections uint64 // connections whose responses are not measured
	What        string // the same in words
	Note        string `json:",omitempty"` // why the source may make calls that its proxies do not get
}

func (e *Explanation) measure(t *callstats.Traffic) *Measured {
	m := &Measured{Succeeded: judge.Succeeded(t), Requests: t.Requests, Connections: t.Connections}
	switch {
	case m.Requests > 0:
		m.What = fmt.Sprintf("%d of %s succeeded in the last minute", m.Succeeded, plural.Count(m.Requests, "request"))
		return m
	case m.Connections == 0 && e.ByPeople:
		m.What = "nothing: people call as " + e.Source + ", and their proxies report no calls"
		return m
	case m.Connections > 0:
		m.What = plural.Count(m.Connections, "connection") + " in the last minute, but no responses"
	default:
		m.What = "no new call in the last minute"
	}
	if e.predatesName && m.Connections == 0 {
		m.Note = "tasks of " + e.Source + " are older than the name table, and may keep the old path: " + arrival.RestartAdvice
	}
	if e.Protocol == proxycfg.TCP {
		m.What += fmt.Sprintf(`; if %s has Envoy and %s speaks HTTP, set the protocol "http" in services.yaml or its service-defaults: `+
			"with tcp, Envoy measures only connections, and not responses such as 500", e.Source, e.Destination)
	}
	return m
}

// Requests returns the tables of the requests to a service.
type Requests func(context.Context, acl.Caller, configentry.Service, operation.Read) (*requesttable.Tables, error)

// addStatuses adds the destination's table of statuses. It is only shown, so an explanation does not fail without it.
func (a *API) addStatuses(ctx context.Context, x *explainer) {
	to := x.Destination
	if a.Requests == nil || to.Peer != "" || !x.caller.Allowed(to.Scope, acl.IntentionRead, to.Name) {
		return
	}
	tables, err := a.Requests(ctx, x.caller, to, x.Read)
	if err != nil {
		x.out.StatusesNotes = []string{"The statuses could not be read."}
		return
	}
	x.out.Statuses = tables.Statuses
	x.out.StatusesNotes = tables.StatusesNotes
}
