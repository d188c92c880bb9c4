package connect

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/lictor/lictor/internal/auth/denial"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// maxReported limits the pairs in a report. The ones with the latest calls are kept.
const maxReported = 1024

// ReportCalls sends the call counts of this agent to a server that requested them. Errors are ignored, since the server
// does not wait for missing reports.
func (s Servers) ReportCalls(ctx context.Context, addr, node string, figures []callstats.Counts) {
	if len(figures) > maxReported {
		slices.SortFunc(figures, func(a, b callstats.Counts) int { return b.Last.Compare(a.Last) })
		figures = figures[:maxReported]
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var out any
	send := func(figures []callstats.Counts) error {
		_, err := call(ctx, s.Client, addr, http.MethodPost, "/internal/connect/calls", http.Header{}, callstats.AgentCounts{Node: node, Figures: figures}, &out)
		return err
	}
	var answer *denial.Error
	if err := send(figures); errors.As(err, &answer) && answer.Code == http.StatusBadRequest {
		_ = send(callstats.WithoutTraffic(figures))
	}
}
