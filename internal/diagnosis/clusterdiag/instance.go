package clusterdiag

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// StartGrace is how long a new task may take to become healthy without any finding.
	StartGrace = 2 * time.Minute
	// stopGrace is how long a task may take to stop. ECS kills a container two minutes after SIGTERM at the latest.
	stopGrace = 3 * time.Minute
)

// mirrorPrefix starts the IDs of instances that lictor import consul -mesh registers, each with a TTL check.
const mirrorPrefix = "lictor-mirror-"

// Instance is a service, proxy or gateway in the catalog.
type Instance struct {
	*catalog.Instance
	Critical            []*catalog.Check // its own critical checks
	ApplicationCritical []*catalog.Check // those of a sidecar's application
	NodeCritical        bool

	WasHealthy, WasConnected bool // at any time that this leader knows of, including the present

	Stream            *proxycfg.SyncStatus // of a proxy that has one
	StreamEnd         *proxycfg.StreamEnd  // of a proxy without a stream, if a server has had one
	AuthMethodDeleted bool                 // that of StreamEnd
}

// service returns the service that an instance is, or represents. Its name is in lower case, for comparisons.
func (i *Instance) service() configentry.Service {
	return configentry.Service{Name: tenancy.Fold(i.name()), Scope: i.Scope}
}

func (i *Instance) name() string { return cmp.Or(i.Identity(), i.Service.Service) }

func (i *Instance) subject() finding.Subject {
	return finding.Subject{About: finding.AboutService, Name: i.name(), Scope: i.Scope}
}

// taskKey is the same for an application and its sidecar.
type taskKey struct {
	scope    tenancy.Scope
	node, id string
}

func (i *Instance) taskKey() taskKey {
	return taskKey{i.Scope, tenancy.Fold(i.Node), cmp.Or(i.Proxy.DestinationServiceID, i.ID)}
}

// IsMirror reports whether an instance is a copy of one in a Consul cluster.
func (i *Instance) IsMirror() bool { return strings.HasPrefix(i.ID, mirrorPrefix) }

// planned reports whether an instance is a task that starts or stops. Calls that fail meanwhile have findings of their own, and so
// has a crash loop.
func (i *Instance) planned(now time.Time) bool { return i.starting(StartGrace, now) || i.stopping(now) }

// starting reports whether a task that started less than limit ago has never been healthy.
func (i *Instance) starting(limit time.Duration, now time.Time) bool {
	return !i.WasHealthy && within(i.Meta[catalog.MetaTaskStarted], limit, now)
}

func (i *Instance) stopping(now time.Time) bool {
	stops := func(c *catalog.Check) bool { return Stopping(c.Output, now) }
	return slices.ContainsFunc(i.Critical, stops) || slices.ContainsFunc(i.ApplicationCritical, stops)
}

// Stopping reports whether the output of a check is that of a task that stops, and has not taken too long for it.
func Stopping(output string, now time.Time) bool {
	_, since, _ := strings.Cut(output, catalog.StoppingSince)
	return within(since, stopGrace, now)
}

func within(since string, grace time.Duration, now time.Time) bool {
	t, err := time.Parse(time.RFC3339, since)
	return err == nil && now.Sub(t).Abs() < grace
}
