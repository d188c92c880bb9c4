package clusterdiag

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	// exitDelay covers the time between the exit of an application and its task's report that it stops.
	exitDelay = 8 * time.Second
	// SlowStartLimit is how long a task counts as starting. A new leader does not know whether an older one was ever healthy.
	SlowStartLimit = 30 * time.Minute
)

func (i *Instance) isStaleMirror(c *catalog.Check) bool {
	return i.IsMirror() && strings.HasPrefix(c.Output, catalog.TTLExpired)
}

// staleMirrors reports all mirrored instances whose TTL has expired in one finding.
func staleMirrors(facts *Facts) []finding.Finding {
	count := 0
	for n := range facts.Instances {
		for _, c := range facts.Instances[n].Critical {
			if facts.Instances[n].isStaleMirror(c) {
				count++
			}
		}
	}
	if count == 0 {
		return nil
	}
	return []finding.Finding{finding.New(finding.MirrorsStale, ofPartition(facts.Partition), finding.Values{"count": count})}
}

func unhealthyNodes(facts *Facts) (found []finding.Finding) {
	if len(facts.NodeChecks) == 0 {
		return nil
	}
	serving, unserved := servingServices(facts), map[string][]configentry.Service{}
	for n := range facts.Instances {
		if i := &facts.Instances[n]; i.NodeCritical && !serving[i.service()] {
			unserved[tenancy.Fold(i.Node)] = append(unserved[tenancy.Fold(i.Node)], i.service())
		}
	}

	for _, c := range facts.NodeChecks {
		code := finding.NodeUnhealthy
		if c.IsMaintenance() {
			code = finding.NodeInMaintenance
		}
		f := finding.New(code, finding.Subject{About: finding.AboutNode, Name: c.Node, Scope: c.Scope}, checkValues(c))
		f.Key = c.CheckID
		f.Registration.Node = c.Node
		f.Affects = unserved[tenancy.Fold(c.Node)]
		found = append(found, f)
	}
	return found
}

// unhealthyInstances reports critical checks. A new task beside healthy ones is one warning, since no call fails while it starts.
func unhealthyInstances(facts *Facts) (found []finding.Finding) {
	serving, blocked := servingServices(facts), blockedServices(facts)
	slow, tasks := map[taskKey]bool{}, tasksOf(facts)
	for n := range facts.Instances {
		i := &facts.Instances[n]
		if len(i.Critical) == 0 || i.planned(facts.Now) {
			continue
		}
		task := tasks[i.taskKey()]
		for _, c := range i.Critical {
			starts := i.starting(SlowStartLimit, facts.Now) || c.Output == catalog.NotKnownYet
			switch code := i.checkCode(c); {
			case i.isStaleMirror(c):
			case c.CheckID == catalog.LoginCheckID(i.ID) && i.Identity() == "": // its proxy has that check too
			case reason.OfCheck(c.Output) == reason.PortUnused && i.Identity() == "": // the same
			case code == finding.InstanceInMaintenance && slices.ContainsFunc(i.ApplicationCritical, (*catalog.Check).IsMaintenance):
			case !starts || !serving[i.service()] || code == finding.TaskLoginDenied || code == finding.InstanceInMaintenance:
				f := task.checkFinding(i, c)
				f.Blocks = blocksProxy(code) && blocked[i.service()]
				found = append(found, f)
			case !slow[i.taskKey()]:
				slow[i.taskKey()] = true
				f := i.checkFinding(finding.TaskStartsSlowly, c)
				f.Tasks = task.proxyIDs()
				found = append(found, f)
			}
		}
	}
	return found
}

// servingServices returns the services with a task whose application and sidecar are both healthy.
func servingServices(facts *Facts) map[configentry.Service]bool {
	unhealthy := map[taskKey]bool{}
	for n := range facts.Instances {
		if i := &facts.Instances[n]; len(i.Critical) > 0 || i.NodeCritical {
			unhealthy[i.taskKey()] = true
		}
	}
	serving := map[configentry.Service]bool{}
	for n := range facts.Instances {
		if i := &facts.Instances[n]; !unhealthy[i.taskKey()] {
			serving[i.service()] = true
		}
	}
	return serving
}

// checkCode returns the code for a critical check of an instance.
func (i *Instance) checkCode(c *catalog.Check) finding.Code {
	isProxy := i.Identity() != ""
	switch code := reason.OfCheck(c.Output); {
	case c.IsMaintenance():
		return finding.InstanceInMaintenance
	case isProxy && c.CheckID == catalog.LoginCheckID(i.ID):
		return finding.TaskLoginDenied
	case isProxy && code == reason.ProxyHangs:
		return finding.ProxyHangs
	case i.Kind != catalog.KindConnectProxy:
		return finding.InstanceUnhealthy
	case code == reason.PortClosed:
		return finding.ApplicationPortClosed
	case code == reason.PortUnused:
		return finding.ApplicationPortUnused
	}
	return finding.ProxyUnhealthy
}

// blocksProxy reports whether a proxy with such a check passes no calls, in either direction.
func blocksProxy(code finding.Code) bool {
	return code == finding.ProxyHangs || code == finding.TaskLoginDenied
}

func (i *Instance) checkFinding(code finding.Code, c *catalog.Check) finding.Finding {
	values := checkValues(c)
	values["place"] = "on " + c.Node
	if task := i.Meta["task-id"]; task != "" {
		values["place"] = "in " + i.Label()
		values["output"] = strings.ReplaceAll(outputOf(c), task, catalog.ShortID(task))
	}
	f := finding.New(code, i.subject(), values)
	f.Key = c.Node + "/" + c.CheckID
	f.Registration = finding.Registration{Node: c.Node, Service: i.Service.Service, ID: i.ID, Label: i.Label()}

	switch {
	case i.Meta[catalog.MetaTaskStarted] == "" && c.Output == catalog.NotKnownYet:
		f.Delay = StartGrace
	case i.Meta["task-arn"] != "":
		f.Delay = exitDelay
	}
	return f
}

func checkValues(c *catalog.Check) finding.Values {
	return finding.Values{"check": strconv.Quote(cmp.Or(c.Name, c.CheckID)), "output": outputOf(c)}
}

// outputOf returns the first line of a check's output. Maintenance mode has its reason in the notes.
func outputOf(c *catalog.Check) string {
	if c.IsMaintenance() {
		return firstLine(cmp.Or(c.Notes, c.Output, "no reason given"))
	}
	return firstLine(c.Output)
}
