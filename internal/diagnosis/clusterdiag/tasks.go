package clusterdiag

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// taskCheckSuffix ends the ID of the check with the health of a whole task, which both its application and its proxy have.
const taskCheckSuffix = "-consul-dataplane"

// task is an application and its sidecar. Either may be nil.
type task struct{ application, proxy *Instance }

func tasksOf(facts *Facts) map[taskKey]task {
	tasks := map[taskKey]task{}
	for n := range facts.Instances {
		i := &facts.Instances[n]
		t := tasks[i.taskKey()]
		if i.Identity() != "" {
			t.proxy = i
		} else {
			t.application = i
		}
		tasks[i.taskKey()] = t
	}
	return tasks
}

func (t task) proxyIDs() []string {
	if t.proxy == nil {
		return nil
	}
	return []string{t.proxy.ID}
}

// checkFinding returns the finding for a critical check of an instance of the task, with the check from which it follows.
func (t task) checkFinding(i *Instance, c *catalog.Check) finding.Finding {
	f := i.checkFinding(i.checkCode(c), c)
	f.Tasks = t.proxyIDs()
	f.Registration.Problem = c.Name
	if instance, check := t.causeOf(i, c); check != nil {
		cause := t.checkFinding(instance, check)
		f.Follows = []finding.ID{mergedID(&cause)}
		f.Registration.Problem += " after " + string(cause.Code) + " " + cause.Registration.Problem
	}
	return f
}

// causeOf returns the check that another one only repeats, or nil. A proxy is unhealthy while a check of its application fails, and
// the application has a copy of the proxy's check.
func (t task) causeOf(i *Instance, c *catalog.Check) (*Instance, *catalog.Check) {
	if t.application == nil || t.proxy == nil {
		return nil, nil
	}
	isCopy := func(c *catalog.Check) bool { return c.CheckID == t.application.ID+taskCheckSuffix }
	switch code := i.checkCode(c); {
	case i == t.application && isCopy(c):
		return t.proxy, firstCheck(t.proxy.Critical, func(c *catalog.Check) bool { return c.CheckID == t.proxy.ID+taskCheckSuffix })
	case code == finding.ProxyUnhealthy || code == finding.ApplicationPortClosed:
		return t.application, firstCheck(t.application.Critical, func(c *catalog.Check) bool {
			return !isCopy(c) && c.CheckID != catalog.LoginCheckID(t.application.ID)
		})
	}
	return nil, nil
}

func firstCheck(checks []*catalog.Check, matches func(*catalog.Check) bool) *catalog.Check {
	if n := slices.IndexFunc(checks, matches); n >= 0 {
		return checks[n]
	}
	return nil
}

// mergedID returns the ID that the finding of a task has after MergeTasks.
func mergedID(f *finding.Finding) finding.ID {
	id := f.ID()
	if f.Registration.Label != "" {
		id.Key = f.Registration.Problem
	}
	return id
}

// MergeTasks returns one finding for all tasks of a service that have the same problem. Pass those that the reader may see and that
// have lasted for their delay: the result has none.
func MergeTasks(all []finding.Finding) []finding.Finding {
	var ids []finding.ID
	byID := map[finding.ID][]*finding.Finding{}
	for n := range all {
		id := mergedID(&all[n])
		if byID[id] == nil {
			ids = append(ids, id)
		}
		byID[id] = append(byID[id], &all[n])
	}

	merged := make([]finding.Finding, len(ids))
	for n, id := range ids {
		merged[n] = mergeFindings(byID[id])
		merged[n].Key = id.Key
	}
	return merged
}

// mergeFindings returns the first finding, with the tasks, the permissions and the start of all.
func mergeFindings(all []*finding.Finding) finding.Finding {
	f := *all[0]
	f.Delay = 0
	f.Tasks = nil
	f.Needs = nil
	var labels []string
	named, needed := map[string]bool{}, map[finding.Need]bool{}
	for _, one := range all {
		f.Tasks = append(f.Tasks, one.Tasks...)
		if one.Since.Before(f.Since) {
			f.Since = one.Since
		}
		if label := one.Registration.Label; !named[label] {
			named[label] = true
			labels = append(labels, label)
		}
		for _, need := range one.Required() {
			if !needed[need] {
				needed[need] = true
				f.Needs = append(f.Needs, need)
			}
		}
	}
	if len(labels) == 1 {
		return f
	}

	f.UsePlural()
	names := plural.List(labels, maxNamedTasks)
	f.What = fmt.Sprintf("%s. This affects %d instances: %s", strings.TrimSuffix(f.What, "."), len(labels), names)
	return f
}

// ofRevision returns the services of a task definition's family, and the IDs of the proxies of one revision, such as "web:7". A family
// without a registered task is taken for the service of its name, which is the default.
func (f *Facts) ofRevision(name string) (services []configentry.Service, proxies []string) {
	family, revision, _ := strings.Cut(name, ":")
	for n := range f.Instances {
		i := &f.Instances[n]
		if i.Meta["task-family"] != family {
			continue
		}
		if !slices.Contains(services, i.service()) {
			services = append(services, i.service())
		}
		if i.Identity() != "" && i.Meta["task-revision"] == revision {
			proxies = append(proxies, i.ID)
		}
	}
	if len(services) == 0 {
		scope := tenancy.Scope{Partition: f.Partition, Namespace: tenancy.DefaultName}
		services = append(services, configentry.Service{Name: tenancy.Fold(family), Scope: scope})
	}
	return services, proxies
}
