package attentionapi

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/catalog"
)

// How long the checks of a task may be critical in a deployment. ECS kills a container two minutes after SIGTERM at the latest.
const (
	startGrace = 2 * time.Minute
	stopGrace  = 3 * time.Minute
)

// inDeployment reports whether an instance with a critical check is a task that starts or stops, while another instance gets the calls.
func (l *request) inDeployment(i *catalog.Instance) (bool, error) {
	within := func(text string, grace time.Duration) bool {
		since, err := time.Parse(time.RFC3339, text)
		return err == nil && l.now.Sub(since) < grace
	}
	starts := within(i.Meta[catalog.MetaTaskStarted], startGrace)
	app, err := l.tx.Instance(nil, i.Scope, i.Node, cmp.Or(i.Proxy.DestinationServiceID, i.ID))
	if err != nil {
		return false, err
	}
	checks, err := l.tx.InstanceChecks(nil, cmp.Or(app, i))
	stops := slices.ContainsFunc(checks, func(c *catalog.Check) bool {
		_, since, _ := strings.Cut(c.Output, catalog.StoppingSince)
		return within(since, stopGrace)
	})
	if err != nil || !starts && !stops {
		return false, err
	}
	return l.hasHealthyInstance(i)
}

// hasHealthyInstance reports whether the service of an instance has one without a critical check.
func (l *request) hasHealthyInstance(of *catalog.Instance) (bool, error) {
	key := of.Namespace + "/" + of.Service.Service
	if healthy, known := l.healthy[key]; known {
		return healthy, nil
	}
	instances, err := l.tx.ServiceInstances(nil, of.Scope, of.Service.Service)
	if err != nil {
		return false, err
	}
	l.healthy[key] = false
	for _, i := range instances {
		checks, err := l.tx.InstanceChecks(nil, i)
		if err != nil {
			return false, err
		}
		if !slices.ContainsFunc(checks, func(c *catalog.Check) bool { return c.Status == catalog.Critical }) {
			l.healthy[key] = true
			break
		}
	}
	return l.healthy[key], nil
}
