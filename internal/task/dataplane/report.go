package dataplane

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// report sends a server the call counters of a service's proxy.
func (d *dataplane) report(ctx context.Context, own configentry.Service, node string, counters []callstats.Counts) error {
	return d.sendWithRequests(ctx, node, callstats.Report{Service: own.Name, Scope: own.Scope, Calls: counters})
}

// reportStatus sends a server the status of a service's proxy.
func (d *dataplane) reportStatus(ctx context.Context, own configentry.Service, node string, status *callstats.Status) error {
	status.ID, status.Node = d.config.Proxy.ID, node
	return d.sendWithRequests(ctx, node, callstats.Report{Service: own.Name, Scope: own.Scope, Proxy: status})
}

// requestSender returns the function that sends a server the reports of d.requests.
func (d *dataplane) requestSender(own configentry.Service, node string) requeststats.Send {
	return d.senderWith(node, callstats.Report{Service: own.Name, Scope: own.Scope})
}

// sendWithRequests sends a report together with that of d.requests, if one is due.
func (d *dataplane) sendWithRequests(ctx context.Context, node string, report callstats.Report) error {
	return d.requests.Carry(ctx, time.Now(), d.senderWith(node, report))
}

func (d *dataplane) senderWith(node string, other callstats.Report) requeststats.Send {
	return func(ctx context.Context, requests *requeststats.Report) error {
		if requests != nil {
			requests.ID = d.config.Proxy.ID
			requests.Node = node
		}
		report := other
		report.Requests = requests
		return d.sendReport(ctx, report)
	}
}

func (d *dataplane) sendReport(ctx context.Context, report callstats.Report) error {
	return d.exchangeReport(ctx, report, new(any))
}

// exchangeReport returns no error for a report that is rejected, as by Consul's servers, which lack the method.
func (d *dataplane) exchangeReport(ctx context.Context, report callstats.Report, response any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	session, err := d.servers.Session(ctx)
	if err != nil {
		return err
	}
	err = session.Call(ctx, proxyServiceCall(reportMethod, d.token.Secret(), report), response)
	if errs.KindOf(err) == errs.Invalid {
		return nil
	}
	return err
}
