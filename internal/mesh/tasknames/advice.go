package tasknames

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Target is a service for which a caller has no working address.
type Target struct {
	Service configentry.Service
	Port    int // for its entry, if the table has none
}

// Advice is all that a caller lacks to have an address for some services.
type Advice struct {
	Names    []configentry.Name `json:",omitempty"` // entries to add to the name table
	Settings *Settings          `json:",omitempty"` // to deploy the caller with; missing if its tasks need no change
}

// Advise returns what the caller lacks. The settings include what the new entries need.
func (c *Caller) Advise(targets []Target) Advice {
	next := *c
	for _, t := range targets {
		if len(next.Entries(t.Service)) == 0 {
			next.Names = configentry.IndexNames(append(slices.Clip(next.Names.Table), next.newEntry(t)), c.Service.Partition)
		}
	}

	var lacking []configentry.Service
	added := slices.Clone(next.Names.Table[len(c.Names.Table):])
	for _, t := range targets {
		if !next.LacksName(t.Service) {
			continue
		}
		lacking = append(lacking, t.Service)
		if next.RisksPeers(t.Service) { // it gets an upstream instead
			added = slices.DeleteFunc(added, func(n configentry.Name) bool { return c.LeadsTo(&n, t.Service) })
		}
	}
	return Advice{Names: added, Settings: next.Settings(lacking)}
}

// newEntry returns an entry with a host name of its own, since a name that is in the table would gain a port in other tasks too.
func (c *Caller) newEntry(t Target) configentry.Name {
	to := t.Service
	n := configentry.Name{Service: to.Name, Port: t.Port}
	if to.Namespace != tenancy.DefaultName {
		n.Namespace = to.Namespace
	}
	if to.Partition != c.Service.Partition {
		n.Partition = to.Partition
	}
	for _, suffix := range []string{"", "." + to.Namespace, "." + to.Namespace + "." + to.Partition + ".mesh"} {
		n.Name = tenancy.Fold(to.Name) + suffix
		if len(c.Names.Entries(n.Name)) == 0 && configentry.CheckHostname(n.Name) == nil {
			break
		}
	}
	// The entry hides an earlier address of its name, so it needs the port at which that was called.
	for _, call := range c.Sockets.Calls {
		if call.Host == n.Name && call.Port != 0 {
			n.Port = call.Port
		}
	}
	return n
}

// Describe returns advice as instructions.
func (c *Caller) Describe(a Advice) string {
	var entries, steps []string
	for _, n := range a.Names {
		entries = append(entries, entryText(n))
	}
	if len(entries) > 0 {
		steps = append(steps, "add "+strings.Join(entries, ", ")+" to Names in the proxy-defaults")
	}
	if a.Settings != nil {
		steps = append(steps, c.Steps(c.Service.String(), a.Settings)...)
	}
	return strings.Join(steps, "; ")
}

// entryText returns an entry of newEntry as HCL.
func entryText(n configentry.Name) string {
	text := fmt.Sprintf("Name = %q, Port = %d, Service = %q", n.Name, n.Port, n.Service)
	if n.Namespace != "" {
		text += fmt.Sprintf(", Namespace = %q", n.Namespace)
	}
	if n.Partition != "" {
		text += fmt.Sprintf(", Partition = %q", n.Partition)
	}
	return "{ " + text + " }"
}
