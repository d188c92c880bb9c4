package dataplane

import (
	"context"
	"encoding/json"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// report sends a server the call counters of a service's proxy. On servers of older versions the method is missing,
// which is no error.
func (d *dataplane) report(ctx context.Context, own configentry.Service, counters []callstats.Counts) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	session, err := d.servers.session(ctx)
	if err != nil {
		return err
	}
	request, err := json.Marshal(callstats.Report{Service: own.Name, Scope: own.Scope, Calls: counters})
	if err != nil {
		return err
	}
	answer, err := session.open(ctx, reportMethod, "application/grpc+json", d.credentials.current(), request)
	if err != nil {
		return err
	}
	defer answer.close()
	if _, err = answer.next(); errs.KindOf(err) == errs.Invalid {
		return nil
	}
	return err
}
