package forward

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/envoystate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ReadIndex requests the index to apply before a read from the leader: by its lease, or with verify confirmed by a
// majority. It returns raftnode.ErrNoLeader if the server is not the leader.
func (f *Forwarder) ReadIndex(ctx context.Context, leader string, verify bool) (raftnode.Commitment, error) {
	u := &url.URL{Path: "/internal/read-index"}
	if verify {
		u.RawQuery = "verify"
	}
	var answer raftnode.Commitment
	if err := f.get(ctx, leader, u, &answer); err != nil {
		return answer, fmt.Errorf("failed to confirm with the leader that this server's data is current: %w", err)
	}
	if answer.Index == 0 {
		return answer, errs.New(errs.Unavailable, "failed to confirm with the leader that this server's data is current: invalid response")
	}
	return answer, nil
}

// LogStats requests the state of the raft log from the server at addr.
func (f *Forwarder) LogStats(ctx context.Context, addr string) (autopilot.Stats, error) {
	var stats autopilot.Stats
	if err := f.get(ctx, addr, &url.URL{Path: "/internal/raft-log"}, &stats); err != nil {
		return autopilot.Stats{}, fmt.Errorf("failed to request the Raft log status: %w", err)
	}
	return stats, nil
}

// HasCapacity requests whether the server at addr accepts further gRPC connections.
func (f *Forwarder) HasCapacity(ctx context.Context, addr string) (has bool, err error) {
	err = f.get(ctx, addr, &url.URL{Path: "/internal/room"}, &has)
	return has, err
}

// ProxyStreams requests the number of proxies that the server at addr configures. It is nil if the server does not serve
// proxies.
func (f *Forwarder) ProxyStreams(ctx context.Context, addr string) (n *int, err error) {
	err = f.get(ctx, addr, &url.URL{Path: "/internal/proxy-streams"}, &n)
	return n, err
}

const (
	maxSmallResponse = 4 << 10 // bytes
	maxListResponse  = 8 << 20
	maxCallsResponse = 64 << 20
)

// TokenUses requests the recorded uses of tokens in s from the server at addr, by accessor. secret is the caller's
// token.
func (f *Forwarder) TokenUses(ctx context.Context, addr string, secret logging.Secret, s tenancy.Scope, accessors []string) (map[string][]acl.Use, error) {
	var uses map[string][]acl.Use
	query := url.Values{"accessor": accessors, "partition": {s.Partition}, "ns": {s.Namespace}}
	err := f.getWith(ctx, addr, &url.URL{Path: "/v1/acl/uses", RawQuery: query.Encode()}, http.Header{"X-Consul-Token": {secret.Reveal()}}, &uses, maxListResponse)
	return uses, err
}

// Calls requests the call counters known to the server at addr and its connected client agents.
func (f *Forwarder) Calls(ctx context.Context, addr string, query url.Values) (answers []callstats.AgentCounts, err error) {
	target := &url.URL{Path: "/internal/connect/calls", RawQuery: query.Encode()}
	err = f.getWith(ctx, addr, target, http.Header{}, &answers, maxCallsResponse)
	return answers, err
}

// RequestReports requests the reports about the requests to a service from the server at addr. query selects the service.
func (f *Forwarder) RequestReports(ctx context.Context, addr string, query url.Values) (found []requeststats.Known, err error) {
	target := &url.URL{Path: "/internal/connect/requests", RawQuery: query.Encode()}
	err = f.getWith(ctx, addr, target, http.Header{}, &found, maxCallsResponse)
	return found, err
}

// InboundStatuses requests the statuses of proxies from the server at addr. query selects them.
func (f *Forwarder) InboundStatuses(ctx context.Context, addr string, query url.Values) (found []callstats.KnownStatus, err error) {
	target := &url.URL{Path: "/internal/connect/inbound", RawQuery: query.Encode()}
	err = f.getWith(ctx, addr, target, http.Header{}, &found, maxCallsResponse)
	return found, err
}

// SyncStatuses requests the status of the proxies that get their configuration from the server at addr.
func (f *Forwarder) SyncStatuses(ctx context.Context, addr string) (streams []proxycfg.SyncStatus, err error) {
	err = f.getWith(ctx, addr, &url.URL{Path: "/internal/connect/proxies"}, http.Header{}, &streams, maxCallsResponse)
	return streams, err
}

// StreamEnds requests how the configuration streams at the server at addr have ended.
func (f *Forwarder) StreamEnds(ctx context.Context, addr string) (ends []proxycfg.StreamEnd, err error) {
	err = f.getWith(ctx, addr, &url.URL{Path: "/internal/attention/streams"}, http.Header{}, &ends, maxCallsResponse)
	return ends, err
}

// RecordedTraffic requests the traffic of the last hour from the server at addr.
func (f *Forwarder) RecordedTraffic(ctx context.Context, addr string) (minutes []callstats.Minute, err error) {
	err = f.getWith(ctx, addr, &url.URL{Path: "/internal/connect/traffic"}, http.Header{}, &minutes, maxCallsResponse)
	return minutes, err
}

// RecordedDay requests the traffic of the last day from the server at addr.
func (f *Forwarder) RecordedDay(ctx context.Context, addr string) (*callstats.Day, error) {
	day := &callstats.Day{}
	err := f.getWith(ctx, addr, &url.URL{Path: "/internal/connect/traffic/day"}, http.Header{}, day, maxCallsResponse)
	return day, err
}

// ProblemHistory requests the history of problems from the server at addr.
func (f *Forwarder) ProblemHistory(ctx context.Context, addr string, response any) error {
	return f.getWith(ctx, addr, &url.URL{Path: "/internal/attention"}, http.Header{}, response, maxCallsResponse)
}

// EnvoyState requests the state of an Envoy from the server at addr. It is nil if that server cannot read it.
func (f *Forwarder) EnvoyState(ctx context.Context, addr string, proxy url.Values) (state *envoystate.State, err error) {
	err = f.getWith(ctx, addr, &url.URL{Path: "/internal/connect/envoy", RawQuery: proxy.Encode()}, http.Header{}, &state, maxCallsResponse)
	return state, err
}

// get decodes the response of a server into v. It returns raftnode.ErrNoLeader if the server had to be the leader.
func (f *Forwarder) get(ctx context.Context, addr string, u *url.URL, v any) error {
	return f.getWith(ctx, addr, u, http.Header{}, v, maxSmallResponse)
}

func (f *Forwarder) getWith(ctx context.Context, addr string, u *url.URL, header http.Header, v any, limit int64) error {
	return f.request(ctx, addr, &http.Request{Method: http.MethodGet, URL: u, Header: header}, v, limit)
}

// Call sends a request to the server at addr, and decodes the response into out. It is a GET if in is nil, otherwise a POST.
func (f *Forwarder) Call(ctx context.Context, addr, path string, in, out any) error {
	req := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: path}, Header: http.Header{}}
	if in != nil {
		body, err := json.Marshal(in)
		if err != nil {
			return err
		}
		req.Method, req.Body, req.ContentLength = http.MethodPost, io.NopCloser(bytes.NewReader(body)), int64(len(body))
	}
	return f.request(ctx, addr, req, out, maxListResponse)
}

func (f *Forwarder) request(ctx context.Context, addr string, req *http.Request, v any, limit int64) error {
	res, err := f.Client.Do(ctx, addr, req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, limit))
	switch {
	case err != nil:
		return errs.Errorf(errs.Unavailable, "%w", err)
	case res.Header.Get(serverport.NotAppliedHeader) != "":
		return raftnode.ErrNoLeader
	case res.StatusCode != http.StatusOK:
		return errs.Errorf(errs.Unavailable, "%s: %s", res.Status, body)
	}
	if err := json.Unmarshal(body, v); err != nil {
		return errs.Errorf(errs.Unavailable, "invalid response %q", body)
	}
	return nil
}
