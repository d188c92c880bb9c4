package requesttable

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// statusesNotes names the calls that the other counters have, and the rows lack.
func (f *Facts) statusesNotes(rows []StatusRow) (notes []string) {
	if !f.Complete {
		notes = append(notes, "Some requests may be missing: a server did not respond.")
	}
	if names := f.callersWithoutRow(rows, hasOnlyConnections); names != "" {
		notes = append(notes, "The calls from "+names+" are counted only as connections, which have no status.")
	}
	if names := f.callersWithoutRow(rows, f.hasNewRequests); names != "" {
		notes = append(notes, "No statuses were reported for the calls from "+names+". Only running sidecars "+
			"report them; lictor run does not.")
	}
	if n := f.countSidecars(Sidecar.lacksReport); n > 0 {
		notes = append(notes, "The requests to "+f.someTasks(n)+" are missing from the revisions, and from the row of any load balancer.")
	}
	if f.countSidecars(Sidecar.isEnvoyWithTCP) > 0 {
		notes = append(notes, fmt.Sprintf(`Envoy reads no requests with the protocol tcp. If %s speaks HTTP or gRPC, set Protocol in its `+
			"service-defaults.", f.Service))
	}
	if f.Abandons && hasStatus(rows, func(c StatusCount) bool { return c.Status == requeststats.Abandoned.String() }) {
		notes = append(notes, "Callers usually abandon some slow calls or long polls of this service. Those do not count as a problem.")
	}
	if f.ExpectedBy != "" && hasStatus(rows, StatusCount.Failed) {
		notes = append(notes, "The service-alarm "+f.ExpectedBy+" declares some failures as expected. Those are listed here, but are no problem.")
	}
	if len(rows) == 0 && len(notes) == 0 {
		notes = append(notes, "No proxy has counted a finished request to this service in the last minute.")
	}
	return notes
}

func (f *Facts) failingNotes(t *Tables) (notes []string) {
	if t.Paths == PathsOff && f.PathsOnByDefault {
		return []string{fmt.Sprintf("Paths are not recorded, because the sidecars of %s turn %s off.", f.Service, envoyconfig.RequestPathsKey)}
	}
	if t.Paths == PathsOff {
		return []string{"Paths are not recorded. To see which requests fail, add " + envoyconfig.RequestPathsKey +
			" = true to the Config of proxy-defaults."}
	}
	if t.Paths == PathsDenied {
		return []string{"This token may not read paths. Log in as a viewer, or use a token with operator:read."}
	}
	if n := f.countSidecars(Sidecar.lacksPaths); n > 0 {
		notes = append(notes, "Paths are not recorded at "+f.someTasks(n)+
			". See docs/operate/troubleshooting.md#turn-on-paths for what they need.")
	}
	current := slices.ContainsFunc(t.Failing, func(r FailingRequest) bool { return r.Recent > 0 })
	failed := hasStatus(t.Statuses, StatusCount.Failed)
	redirected := hasStatus(t.Statuses, func(c StatusCount) bool { return c.Class == requeststats.Redirect })
	switch {
	case failed && !current:
		notes = append(notes, "No task has reported a path for the failures of the last minute. Only requests that reach a task are listed.")
	case len(t.Failing) == 0 && redirected:
		notes = append(notes, "No task has reported an error. Redirects are not listed here.")
	case len(t.Failing) == 0:
		notes = append(notes, "No task has reported a failing request.")
	}
	return notes
}

func hasStatus(rows []StatusRow, matches func(StatusCount) bool) bool {
	return slices.ContainsFunc(rows, func(r StatusRow) bool { return slices.ContainsFunc(r.Counts, matches) })
}

func (f *Facts) callersWithoutRow(rows []StatusRow, matches func(*callstats.Counts) bool) string {
	var names []string
	for i := range f.Callers {
		caller := f.visible(requeststats.Caller{Service: f.Callers[i].Source})
		listed := slices.ContainsFunc(rows, func(r StatusRow) bool { return r.Caller == caller })
		if caller.Service.Name != "" && !listed && matches(&f.Callers[i]) {
			names = append(names, callerName(caller))
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

func hasOnlyConnections(c *callstats.Counts) bool {
	return c.Traffic.Requests == 0 && c.Traffic.Connections > 0
}

// hasNewRequests reports whether a caller has requests that cannot have left the minute of its statuses yet.
func (f *Facts) hasNewRequests(c *callstats.Counts) bool {
	return c.Traffic.Requests > 0 && f.Now.Sub(c.Last) < time.Minute/2
}

func (f *Facts) countSidecars(matches func(Sidecar) bool) (n int) {
	for _, s := range f.Sidecars {
		if matches(s) {
			n++
		}
	}
	return n
}

func (f *Facts) someTasks(n int) string {
	return fmt.Sprintf("%d of %s", n, plural.Count(len(f.Sidecars), "task"))
}

func (s Sidecar) lacksReport() bool {
	balanced := s.Status.LoadBalancer != nil && s.Status.LoadBalancer.Traffic.Requests > 0
	return s.Report == nil && (balanced || s.Status.Inbound.Requests > 0)
}

func (s Sidecar) lacksPaths() bool { return s.lacksReport() || s.Report != nil && !s.Report.Paths }

func (s Sidecar) isEnvoyWithTCP() bool {
	return s.Status.Proxy == callstats.EnvoyProxy && s.Status.Inbound.Requests == 0 && s.Status.Inbound.Connections > 0
}
