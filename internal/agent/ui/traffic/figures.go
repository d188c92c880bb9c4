package traffic

import (
	"cmp"
	"math"
	"net/url"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/configentry"
)

// LoadBalancerName is the name of the load balancer as a caller. Pages never link it like a service, which may have the same name.
const LoadBalancerName = "load balancer"

// Figures are the formatted success rate, rate and latencies of calls. Each is "" if it is unknown.
type Figures struct {
	Success, Rate, Median, P95 string
	Status                     string // the health of the calls, as the status of a check

	UnmeasuredLoadBalancer bool // the service has calls of a load balancer that are not in the figures

	Others       string // the shares of client errors and redirects, in words
	fewSuccesses bool   // most responses are client errors, or none is a success
}

// SuccessStatus returns the status in which Success is shown. Client errors and redirects can be usual, but they do not show that a
// service works.
func (f Figures) SuccessStatus() string {
	if f.fewSuccesses && f.Status == api.HealthPassing {
		return "none"
	}
	return cmp.Or(f.Status, "none")
}

// OnlyOthers describes requests of which none has failed or succeeded. It returns "" for any others.
func OnlyOthers(t *callstats.Traffic) string {
	switch c := t.Classes(); {
	case t.Requests == 0 || c.Successes > 0 || failedCalls(t) > 0:
		return ""
	case c.Redirects == 0:
		return "only client errors"
	case c.ClientErrors == 0:
		return "only redirects"
	}
	return "only 3xx and 4xx"
}

// addOthers adds the responses that the success rate can count as successes although they are none.
func (f *Figures) addOthers(t *callstats.Traffic) {
	c := t.Classes()
	var parts []string
	if c.ClientErrors > 0 {
		parts = append(parts, FormatErrors(c.ClientErrors, t.Requests)+" client errors")
	}
	if c.Redirects > 0 {
		parts = append(parts, FormatErrors(c.Redirects, t.Requests)+" redirects")
	}
	f.Others = strings.Join(parts, " and ")
	f.fewSuccesses = c.Successes == 0 || c.ClientErrors > t.Requests/2
	f.Success = cmp.Or(OnlyOthers(t), f.Success)
}

// StatusOf returns the status of a check for the health of calls, "none" if they are not measured.
func StatusOf(h callstats.Health) string {
	return cmp.Or(map[callstats.Health]string{
		callstats.Healthy: api.HealthPassing, callstats.Degraded: api.HealthWarning, callstats.Failing: api.HealthCritical,
	}[h], "none")
}

// Rated returns the figures with the health that the servers have determined.
func (f Figures) Rated(h callstats.Health) Figures {
	if h != "" {
		f.Status = StatusOf(h)
	}
	if f.Rate == "" {
		f.Success = string(callstats.NotMeasured)
	}
	return f
}

// Beside returns the figures of a service with some findings. A denied call that stays in its task is in no figure.
func (f Figures) Beside(findings Findings) Figures {
	if f.Success == "100%" && findings.Has(callstats.Denied) {
		f.Success, f.Status = "100% of allowed calls", "none"
	}
	return f
}

// FiguresOf formats t.
func FiguresOf(t callstats.Traffic) (f Figures) {
	if t.Seconds == 0 {
		return f
	}
	calls := t.Requests + t.Connections
	if f.Rate = FormatRate(float64(calls)/t.Seconds) + "/s"; calls+t.Waiting == 0 {
		return f
	}
	f.Success, f.Status = string(callstats.NotMeasured), StatusOf(judge.Health(&t))
	if share, ok := judge.Success(&t); ok { // rounded down, so that only calls without errors have 100%
		f.Success = strconv.FormatFloat(math.Floor(1000*share+1e-9)/10, 'f', -1, 64) + "%"
		f.addOthers(&t)
	}
	if median, ok := t.Latency.Quantile(0.5); ok {
		p95, _ := t.Latency.Quantile(0.95)
		f.Median, f.P95 = FormatLatency(median), FormatLatency(p95)
	}
	return f
}

// Key returns a service in the form for comparisons.
func Key(partition, namespace, name string) configentry.Service {
	return frame.Service(partition, namespace, name).Folded()
}

// KeyOf is Key for a service that may be of a peer.
func KeyOf(s configentry.Service) configentry.Service {
	key := Key(s.Partition, s.Namespace, s.Name)
	key.Peer = s.Peer
	return key
}

// Sums has the traffic of the last minute for each called service of a partition.
type Sums struct {
	Services      []callstats.ServiceTraffic
	LoadBalancers []loadbalancer.Calls
}

// ReadSums returns those of the page's partition.
func ReadSums(r *frame.Request) (sum Sums, err error) {
	_, err = r.Client.Raw().Query("/v1/connect/traffic", &sum, frame.WithQuery(r.Once(), url.Values{"services": {""}}))
	return sum, err
}

// Figures returns the figures of each service, by Key.
func (sum Sums) Figures() map[configentry.Service]Figures {
	all := map[configentry.Service]Figures{}
	for _, s := range sum.Services {
		all[KeyOf(s.Service)] = FiguresOf(s.Traffic).Rated(s.Health)
	}
	for i := range sum.LoadBalancers {
		key := KeyOf(sum.LoadBalancers[i].Service)
		f := all[key]
		f.UnmeasuredLoadBalancer = sum.LoadBalancers[i].NotMeasured != ""
		all[key] = f
	}
	return all
}
