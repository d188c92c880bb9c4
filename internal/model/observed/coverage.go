package observed

import (
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Coverage tells how complete a list of calls is.
type Coverage struct {
	Since  time.Time `json:",omitzero"`  // the first of the calls
	Full   bool      `json:",omitempty"` // pairs may be missing: there are Gaps
	Gaps   Gaps      `json:",omitempty"` // destinations with calls whose pair was not recorded
	Silent int       `json:",omitempty"` // number of agents that did not return their latest calls in time
	// OldPaths are the callers that may reach a service past the mesh, if it is in audit mode or has a name with Fallback.
	OldPaths []OldPath `json:",omitempty"`
	// FallingBack are the services in audit mode whose names lead to their earlier addresses, since no instance has a proxy.
	FallingBack []configentry.Service `json:",omitempty"`
	Bypassing
}

// KeepGaps removes the gaps, old paths and fallbacks of the destinations that do not match.
func (c *Coverage) KeepGaps(match func(destination configentry.Service) bool) {
	c.Gaps = slices.DeleteFunc(c.Gaps, func(g Gap) bool { return !g.Anywhere() && !match(g.Destination) })
	c.OldPaths = slices.DeleteFunc(c.OldPaths, func(p OldPath) bool { return !match(p.Destination) })
	c.FallingBack = slices.DeleteFunc(c.FallingBack, func(s configentry.Service) bool { return !match(s) })
	c.Full = len(c.Gaps) > 0
}

// Warnings returns a sentence for each reason why calls may be missing.
func (c Coverage) Warnings() (all []string) {
	const limit = "the limit on recorded source-destination pairs was reached"
	if c.Full && len(c.Gaps) == 0 {
		all = append(all, "Some calls may be missing: "+limit+".")
	}
	for _, g := range c.Gaps {
		last := g.Last.UTC().Format(time.RFC3339)
		if g.Anywhere() {
			all = append(all, fmt.Sprintf("Some calls may be missing, last at %s: %s.", last, limit))
		} else {
			all = append(all,
				fmt.Sprintf("Some calls to %s may be missing, last at %s: %s, or the caller is in a peer.", g.Destination, last, limit))
		}
	}
	if c.Silent > 0 {
		all = append(all, fmt.Sprintf("Some recent calls may be missing: %d of the agents did not respond in time.", c.Silent))
	}
	for _, s := range c.FallingBack {
		all = append(all, fmt.Sprintf("%s has no instance with a proxy: calls to its names fall back, and fail once it is enforced. "+
			"Deploy %[1]s with the mesh first.", s))
	}
	paths := slices.DeleteFunc(slices.Clone(c.OldPaths), func(p OldPath) bool { return slices.Contains(c.FallingBack, p.Destination) })
	return append(all, oldPathWarnings(paths)...)
}

// Gap records that a destination had calls whose pair is not known.
type Gap struct {
	Destination              configentry.Service `json:",omitzero"` // omitted if it may be any service
	Last                     time.Time           // when a pair was last dropped
	CreateIndex, ModifyIndex uint64              `json:"-"`
}

// Anywhere reports whether the gap may concern any destination.
func (g Gap) Anywhere() bool { return g.Destination == configentry.Service{} }

// Gaps has at most one gap for each destination.
type Gaps []Gap

// Limits above which a gap loses its destination.
const (
	maxGaps    = 64
	maxGapName = 256 // bytes
)

// Add records a gap, unless no pair can have the destination.
func (all *Gaps) Add(to configentry.Service, last time.Time) {
	i := slices.IndexFunc(*all, func(g Gap) bool { return g.Destination == to })
	switch gap := (Gap{Destination: to, Last: last}); {
	case i >= 0 && last.After((*all)[i].Last):
		(*all)[i].Last = last
	case i >= 0:
	case !gap.Anywhere() && (len(*all) >= maxGaps || len(to.Name) > maxGapName):
		all.Add(configentry.Service{}, last)
	case gap.Anywhere() || (&Call{Source: to, Destination: to}).Valid():
		*all = append(*all, gap)
	}
}

// Since returns a copy without the gaps before a time.
func (all Gaps) Since(oldest time.Time) Gaps {
	return slices.DeleteFunc(slices.Clone(all), func(g Gap) bool { return g.Last.Before(oldest) })
}
