package overview

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// requests is the traffic of all services, as returned by /v1/connect/traffic.
type requests struct {
	callstats.Traffic
	Denied     uint64
	Unmeasured int
	Hidden     bool
	Silent     []string
	Services   []callstats.ServiceTraffic
	Missing    string `json:"-"`
}

// failing is a service with errors.
type failing struct{ *callstats.ServiceTraffic }

// maxFailing is the maximum number of listed services with errors.
const maxFailing = 5

// Failing returns the services with the most errors.
func (q *requests) Failing() (all []failing) {
	for i := range q.Services {
		if q.Services[i].Errors > 0 {
			all = append(all, failing{&q.Services[i]})
		}
	}
	slices.SortStableFunc(all, func(a, b failing) int { return cmp.Compare(b.Errors, a.Errors) })
	return all[:min(len(all), maxFailing)]
}

// catchUp makes the figures agree with the findings on the page.
func (q *requests) catchUp(findings traffic.Findings) {
	findings.CatchUpServices(q.Services)
	q.Errors = 0
	for i := range q.Services {
		q.Errors += q.Services[i].Errors
	}
}

func (q *requests) read(r *frame.Request) error {
	_, err := r.Client.Raw().Query("/v1/connect/traffic", q, frame.WithQuery(r.Once(), url.Values{"services": {""}}))
	q.Missing = frame.Missing(err)
	return err
}

// Rate returns the calls a second.
func (q *requests) Rate() string {
	return traffic.FormatRate(float64(q.Requests+q.Connections)/q.Seconds) + "/s"
}

// Result describes the errors.
func (q *requests) Result() string { return describeErrors(&q.Traffic) }

// Status returns the fraction of errors as the status of a check.
func (q *requests) Status() string {
	figures := traffic.FiguresOf(q.Traffic)
	if figures.Status == "" {
		return ""
	}
	return figures.SuccessStatus()
}

// Latency returns the latency that 95% of the requests did not exceed, "" if it was not measured.
func (q *requests) Latency() string {
	ms, ok := q.Traffic.Latency.Quantile(0.95)
	if !ok {
		return ""
	}
	return traffic.FormatLatency(ms)
}

// ErrorRate returns the percentage of errors.
func (f failing) ErrorRate() string { return traffic.FormatErrors(f.Errors, f.Requests+f.Connections) }
