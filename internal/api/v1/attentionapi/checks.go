package attentionapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checks reports the critical checks of nodes and of instances other than sidecars.
func (l *request) checks(c *Concern) error {
	if l.staleMirrors > 0 {
		c.add(Item{
			Severity: Failure, Scope: l.scope.PartitionRoot(), Headline: "Instances from Consul are no longer synced",
			What: fmt.Sprintf("'lictor import consul -mesh' has stopped syncing service instances from the Consul cluster, "+
				"so %d of them receive no calls from this cluster", l.staleMirrors),
			Remedy: "run 'lictor import consul -mesh' again, and check that it reaches both clusters; " +
				"after the migration, run 'lictor import finish'",
		})
	}
	return l.critical(c, false)
}

// mirrorPrefix starts the IDs of instances that lictor import consul -mesh registers, each with a TTL check.
const mirrorPrefix = "lictor-mirror-"

// portClosed starts the output of a task's checks while its application does not listen.
const portClosed = "the application does not accept connections on port"

// proxyHangs starts that output while the proxy does not respond.
const proxyHangs = "the proxy is not ready: it hangs"

// criticalCheck is a critical check visible to the caller.
type criticalCheck struct {
	*catalog.Check
	instance *catalog.Instance // nil for the check of a node
}

func (l *request) findFailing(all []*catalog.Check) error {
	for _, one := range all {
		if !l.allowed(instanceNeeds(one.Scope, one.Node, one.ServiceName)...) {
			continue
		}
		if strings.HasPrefix(one.ServiceID, mirrorPrefix) && strings.HasPrefix(one.Output, catalog.TTLExpired) {
			l.staleMirrors++
			continue
		}
		found := criticalCheck{Check: one}
		if one.ServiceID != "" {
			i, err := l.tx.Instance(nil, one.Scope, one.Node, one.ServiceID)
			if err != nil {
				return err
			}
			if found.instance = i; i != nil && l.planned(i) {
				continue
			}
		}
		l.failing = append(l.failing, found)
	}
	interleave(l.failing)
	return nil
}

// interleave orders the checks so that each service and node appears once before any appears again. Otherwise a large
// service could fill the whole list.
func interleave(all []criticalCheck) {
	type about struct {
		in            tenancy.Scope
		service, node string
	}
	turns, seen := map[*catalog.Check]int{}, map[about]int{}
	for _, one := range all {
		of := about{in: one.Scope, service: one.ServiceName}
		if one.ServiceID == "" {
			of.node = one.Node
		}
		turns[one.Check] = seen[of]
		seen[of]++
	}
	slices.SortStableFunc(all, func(a, b criticalCheck) int { return turns[a.Check] - turns[b.Check] })
}

func (l *request) critical(c *Concern, proxies bool) error {
	for _, check := range l.failing {
		i := check.instance
		if (i != nil && i.Kind == catalog.KindConnectProxy) != proxies {
			continue
		}
		item := Item{
			Severity: Failure, About: "node", Name: check.Node, Scope: check.Scope, Remedy: "read the check's output and the task's log",
			key: check.Node + "/" + check.CheckID, needs: instanceNeeds(check.Scope, check.Node, check.ServiceName),
		}
		name, output, where := cmp.Or(check.Name, check.CheckID), firstLine(check.Output), "on "+check.Node
		if i != nil {
			item.delay = l.checkDelay(i, check.Check)
			if task := i.Meta["task-id"]; task != "" {
				where, output = "in "+i.Label(), strings.ReplaceAll(output, task, catalog.ShortID(task))
			}
		}
		switch {
		case proxies && strings.HasPrefix(output, portClosed):
			item.About, item.Name, item.Headline = "service", i.Identity(), "A proxy of "+i.Identity()+" cannot reach its application"
			item.What = fmt.Sprintf("The proxy of %s %s gets no calls: %s", i.Identity(), where, output)
			item.Remedy = "check the application's log, that it listens on that port, and that nothing in the task blocks the port"
		case proxies:
			item.About, item.Name, item.Headline = "service", i.Identity(), "A proxy of "+i.Identity()+" does not work"
			item.What = fmt.Sprintf("The proxy of %s %s does not work: %s", i.Identity(), where, output)
			item.Remedy, item.instance = "check the log of the proxy's container", i.Node+"/"+i.ID
			if strings.HasPrefix(output, proxyHangs) {
				item.Cause = Hanging
			}
		case check.ServiceID != "":
			item.About, item.Name, item.Headline = "service", check.ServiceName, "An instance of "+check.ServiceName+" is unhealthy"
			item.What = fmt.Sprintf("%s %s fails the check %q: %s", check.ServiceName, where, name, output)
		default:
			item.Headline = "Node " + check.Node + " is unhealthy"
			item.What = fmt.Sprintf("Node %s fails the check %q: %s", check.Node, name, output)
		}
		c.add(item)
	}
	return nil
}
