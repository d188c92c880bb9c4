package canary

import (
	"math"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/deployment"
)

const (
	// Customers abandon some calls whatever the revision. The estimate begins with these, which the old tasks' calls soon outweigh.
	assumedAbandoned = 3
	assumedCalls     = 30
	maxAbandoned     = 0.25 // share of the calls; more is an outage

	minOpening      = 10              // calls to a target after a switch
	openingTime     = 2 * time.Second // of the service's calls; fewer may be test traffic
	minOpeningShare = 0.85            // of the later share of failed calls
)

// loadBalancerComparison judges the target by a load balancer's calls, whose shares the mesh does not decide.
type loadBalancerComparison struct {
	comparison
	abandoned float64      // the share of the sources' calls that customers abandoned before the target had any
	excused   excusedCalls // in the latest verdict with a result
	opening   *opening     // nil until the target has a part of the production traffic
}

// opening is the moment at which a target's first calls were reported.
type opening struct {
	at     time.Time
	target deployment.Counts
	source callstats.Traffic // the highest counts since then, as they run out after a switch
}

func (c *loadBalancerComparison) verdict(now time.Time, s *survey, mesh calls) deployment.Verdict {
	target, source := s.sides()
	in := calls{target: target.loadBalancer, source: source.loadBalancer, obstacle: mesh.obstacle}
	switch {
	case in.obstacle != "":
	case target.measuring == 0:
		in.obstacle = ReasonNotMeasured
	case source.measuring == 0:
		in.obstacle = ReasonNoBaseline
	}
	if c.abandoned == 0 || countsOf(&in.target).Calls == 0 {
		c.abandoned = abandonedShare(&s.reported)
	}
	excused := excusedCalls{target: c.excuse(&in.target), source: c.excuse(&in.source)}

	if s.Strategy != deployment.Rolling { // also if the mesh does not follow the weights
		in.share = s.target().Weight / 100
		c.followSwitch(now, &in, countsOf(&mesh.source))
	} else if countsOf(&in.target).Calls > 0 {
		// A load balancer gives each task the same share. Where the number of its targets is in doubt, the higher share is the safer.
		in.share = float64(target.measuring) / float64(target.measuring+source.accepting)
	}

	v := c.comparison.verdict(now, in)
	if v.Result == deployment.NotJudged { // its counts decide whether a pipeline fails
		return v
	}
	if v.At.Equal(now) {
		if in.switched { // the sources' counts are their highest
			excused.source = max(excused.source, c.excused.source)
		}
		c.excused = excused
	}
	return c.excused.addTo(v)
}

// excusedCalls are failed calls that the comparison leaves out, since they are no fault of the target. Its result still shows them.
type excusedCalls struct{ target, source uint64 }

func (e excusedCalls) addTo(v deployment.Verdict) deployment.Verdict {
	v.Target = deployment.Counts{Calls: v.Target.Calls + e.target, Failed: v.Target.Failed + e.target}
	v.Source = deployment.Counts{Calls: v.Source.Calls + e.source, Failed: v.Source.Failed + e.source}
	return v
}

func abandonedShare(source *callstats.Traffic) float64 {
	abandoned := float64(source.Codes[callstats.CodeAbandoned])
	abandoned += assumedAbandoned + math.Sqrt(abandoned) // they may have been few by chance
	return min(maxAbandoned, abandoned/float64(source.Requests+assumedCalls))
}

// excuse removes the calls that customers would abandon at any revision, and returns their number. Those beyond that count, since a
// revision that hangs has no other failures.
func (c *loadBalancerComparison) excuse(t *callstats.Traffic) uint64 {
	if t.Errors >= t.Requests { // nothing shows that it works
		return 0
	}
	expected := c.abandoned * float64(t.Requests)
	excused := min(uint64(t.Codes[callstats.CodeAbandoned]), t.Errors, uint64(expected+3*math.Sqrt(expected)))
	t.Requests -= excused
	t.Errors -= excused
	return excused
}

// followSwitch handles a target that gets all calls at once, or a share that is unknown. The sources then have no calls in the same
// seconds, so it is compared with their last ones. That is fair only if it has failed from its first calls on: later failures may be
// an outage, and so may those that the sources share in the mesh.
func (c *loadBalancerComparison) followSwitch(now time.Time, in *calls, meshSource deployment.Counts) {
	candidate := countsOf(&in.target)
	enough := max(minOpening, countsOf(&in.source).Calls/uint64(windowTime/openingTime))
	opened := candidate.Calls >= enough || isStuck(&in.target)
	if c.opening == nil && opened {
		c.opening = &opening{at: now, target: candidate}
	} else if !opened && in.share == 0 { // it was test traffic
		c.opening = nil
	}
	if c.opening != nil {
		c.opening.keepHighest(&in.source)
	}
	if share := c.highestShare(in.share); share > 0 && share < 1 {
		return
	}

	in.switched, in.unrelated = true, true
	if c.opening == nil || now.Sub(c.opening.at) > memoryTime {
		return
	}
	in.source = c.opening.source
	outage := meshSource.Failed >= minFailed && failedShare(meshSource) >= failedShare(candidate)/float64(windowTime/reportTime)
	bothHang := in.source.Waiting > 0 && in.target.Waiting > 0
	in.unrelated = outage || bothHang || !c.opening.failsLike(candidate)
}

func (o *opening) keepHighest(t *callstats.Traffic) {
	o.source.Connections = max(o.source.Connections, t.Connections)
	o.source.Errors = max(o.source.Errors, t.Errors)
	o.source.Waiting = max(o.source.Waiting, t.Waiting)
	if t.Requests > o.source.Requests {
		o.source.Requests = t.Requests
		o.source.Latency = t.Latency
	}
}

// failsLike reports whether the first calls failed about as often as later ones, allowing for chance.
func (o *opening) failsLike(later deployment.Counts) bool {
	expected := failedShare(later) * float64(o.target.Calls)
	deviation := math.Sqrt(expected * (1 - failedShare(later)))
	return o.target.Failed > 0 && float64(o.target.Failed) >= minOpeningShare*expected-deviation
}
