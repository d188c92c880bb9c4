package ecsserver

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/lasting"
)

// status is the log line from which the metric filters in the module's monitoring.tf take their values. A value that
// is unknown is left out.
type status struct {
	Node               string
	HasLeader          int
	HealthyServers     *int `json:",omitempty"`
	CertificateDays    int
	RefusedLogins      float64  // since the last line
	WithdrawnRevisions float64  // only the leader has any
	WriteFailed        *int     `json:",omitempty"`
	Recovered          *int     `json:",omitempty"`
	CAProviderFailed   *int     `json:",omitempty"` // from the leader
	SettingsFailed     *int     `json:",omitempty"` // from the leader
	BackupAgeMinutes   *int     `json:",omitempty"` // from the leader
	FailedCallsPercent *float64 `json:",omitempty"` // from the leader
	LastingErrors      *int     `json:",omitempty"` // from the leader, or its last ones while there is none
	AnotherError       *int     `json:",omitempty"` // from the leader; see lasting.Report.Another
}

// minCalls is the number of calls in a minute below which a percentage of failures means little.
const minCalls = 10

// statusInterval gives each minute of an alarm a line.
const statusInterval = 30 * time.Second

// printStatus prints a line at each interval.
func (p *plane) printStatus(ctx context.Context, interval time.Duration) {
	var refused float64
	var errorLog lastingErrorLog
	for pause(ctx, interval) {
		line, leader := p.status(ctx, &refused)
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		p.completeStatus(limited, &line, leader)
		cancel()
		var headlines []headline
		if leader {
			var report lasting.Report
			err := p.get(ctx, "/v1/operator/lasting-errors", "", &report)
			headlines = errorLog.add(&line, report, err, time.Now())
			line.FailedCallsPercent = failedPercent(p.readCalls(ctx), report.Exempt)
		}
		if ctx.Err() != nil {
			return
		}

		p.printJSON(map[string]status{"lictor": line})
		for _, h := range headlines {
			p.printJSON(h)
		}
	}
}

func (a *agent) printJSON(line any) {
	if text, err := json.Marshal(line); err == nil {
		_, _ = a.out.Write(append(text, '\n')) // a missing line is an alarm
	}
}

// status collects the values. refused is the number of refused logins at the previous call.
func (a *agent) status(ctx context.Context, refused *float64) (line status, leader bool) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	line = status{Node: a.node, CertificateDays: a.certificateDays(ctx)}
	if totals, err := a.metricTotals(ctx); err == nil {
		line.RefusedLogins, *refused = max(0, totals.refusedLogins-*refused), totals.refusedLogins
		line.WithdrawnRevisions = totals.withdrawnRevisions
		if totals.lastingErrors > 0 { // Without a leader, a missing value would end the alarm.
			line.LastingErrors = new(int(totals.lastingErrors))
		}
	}
	health, err := a.health(ctx)
	if err != nil {
		return line, false
	}
	line.HasLeader, line.HealthyServers = 1, new(healthyVoters(health))
	return line, a.isLeader(health)
}

// serviceCalls are the calls to a service in the last minute.
type serviceCalls struct {
	configentry.Service
	Requests, Connections, Errors float64
}

// readCalls returns the calls in the partitions that can be read.
func (a *agent) readCalls(ctx context.Context) (all []serviceCalls) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	var partitions []struct{ Name string }
	_ = a.get(ctx, "/v1/partitions", "", &partitions) // without them the value is left out
	for _, p := range partitions {
		var traffic struct{ Services []serviceCalls }
		decode := func(body io.Reader) error { return json.NewDecoder(body).Decode(&traffic) }
		if a.read(ctx, "/v1/connect/traffic?services&partition="+url.QueryEscape(p.Name), decode) == nil {
			all = append(all, traffic.Services...)
		}
	}
	return all
}

// failedPercent returns the share of failed calls, or nil for few calls. Those of a silenced service, or of one with its own limit, count
// as successes: leaving them out would raise the share of the others.
func failedPercent(all []serviceCalls, exempt []lasting.Exemption) *float64 {
	skipped := map[configentry.Service]bool{}
	for _, e := range exempt {
		skipped[e.Service] = e.Reason != lasting.Expected
	}
	var calls, failed float64
	for _, s := range all {
		calls += s.Requests + s.Connections
		if !skipped[s.Folded()] {
			failed += s.Errors
		}
	}
	if calls < minCalls {
		return nil
	}
	return new(100 * failed / calls)
}

// certificateDays returns the days until this server's certificate, its CA or the mesh's active root expires.
func (a *agent) certificateDays(ctx context.Context) int {
	days := daysUntil(a.credentials.Load().expiry())
	var list struct {
		Roots []struct {
			Active   bool
			NotAfter time.Time
		}
	}
	// A stale read does not wait for a leader. It fails if the mesh is off.
	_, _ = a.client.Raw().Query("/v1/connect/ca/roots", &list, (&api.QueryOptions{AllowStale: true}).WithContext(ctx))
	for _, root := range list.Roots {
		if root.Active {
			days = min(days, daysUntil(root.NotAfter))
		}
	}
	return days
}

func healthyVoters(health *api.OperatorHealthReply) (n int) {
	for _, s := range health.Servers {
		if s.Healthy && s.Voter {
			n++
		}
	}
	return n
}

func daysUntil(expiry time.Time) int { return int(time.Until(expiry) / day) }

// totals are sums of the agent's metrics.
type totals struct {
	refusedLogins      float64 // all without success, which include those refused for load
	withdrawnRevisions float64 // current findings
	lastingErrors      float64
}

func (a *agent) metricTotals(ctx context.Context) (all totals, err error) {
	err = a.read(ctx, "/v1/agent/metrics?format=prometheus", func(body io.Reader) (err error) {
		all, err = sumMetrics(body)
		return err
	})
	return all, err
}

// read is get for a path with a query, which the client cannot send.
func (a *agent) read(ctx context.Context, target string, parse func(body io.Reader) error) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, localAPI+target, nil)
	if err != nil {
		return err
	}
	req.Header = a.client.Headers()
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return errors.New(res.Status)
	}
	return parse(res.Body)
}

func sumMetrics(metrics io.Reader) (all totals, err error) {
	lines := bufio.NewScanner(metrics)
	for lines.Scan() {
		var sum *float64
		line := lines.Text()
		switch {
		case strings.HasPrefix(line, "consul_acl_authmethod_login_count{") && !strings.Contains(line, `outcome="ok"`):
			sum = &all.refusedLogins
		case strings.HasPrefix(line, "consul_findings{") && strings.Contains(line, `code="revision-withdrawn`):
			sum = &all.withdrawnRevisions
		case strings.HasPrefix(line, "consul_lasting_errors "):
			sum = &all.lastingErrors
		default:
			continue
		}
		n, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
		if err != nil {
			return totals{}, err
		}
		*sum += n
	}
	return all, lines.Err()
}
