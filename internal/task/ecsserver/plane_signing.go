package ecsserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// signingStatus is the part of meshca.Status that shows which servers can sign the mesh's certificates.
type signingStatus struct {
	SignsUntil time.Time // zero if none can
	Servers    []signingServer
}

type signingServer struct {
	Name  string
	Until time.Time // zero if it cannot sign
	Error string    // of the provider
}

func (p *plane) signingStatus(ctx context.Context) (status signingStatus, err error) {
	err = p.get(ctx, "/v1/connect/ca/rotation", "", &status)
	return status, err
}

// addSigning completes the leader's status line.
func (p *plane) addSigning(ctx context.Context, line *status) {
	s, err := p.signingStatus(ctx)
	if err != nil { // also if the mesh is off
		return
	}
	line.CAProviderFailed = new(0)
	if s.SignsUntil.IsZero() || slices.ContainsFunc(s.Servers, func(s signingServer) bool { return s.Error != "" }) {
		line.CAProviderFailed = new(1)
	}

	// Intermediates always expire within days, so they count only while no server can renew its own.
	renews := func(s signingServer) bool { return s.Error == "" && !s.Until.IsZero() }
	if !s.SignsUntil.IsZero() && !slices.ContainsFunc(s.Servers, renews) {
		line.CertificateDays = min(line.CertificateDays, daysUntil(s.SignsUntil))
	}
}

// maxSigningErrors is how often a new task repeats a failed request for the status. There is none if the mesh is off.
const maxSigningErrors = 3

// signingCheck is what checkSigning keeps between calls.
type signingCheck struct {
	last   *signingStatus
	errors int
}

// checkSigning returns an error if ECS would replace a server that can sign with this one, which cannot. The key of an intermediate is
// only in its server's memory, so a deployment during an outage of the CA's provider would leave none.
func (p *plane) checkSigning(ctx context.Context, c *signingCheck) error {
	if p.hasJoined() {
		return nil
	}
	if s, err := p.signingStatus(ctx); err == nil {
		c.last = &s
	} else if c.errors++; c.last == nil && !isDenied(err) && c.errors <= maxSigningErrors {
		return err
	}
	if c.last == nil || c.last.SignsUntil.IsZero() {
		return nil
	}
	reason := errors.New("it has no intermediate certificate")
	for _, s := range c.last.Servers {
		switch {
		case s.Name != p.node:
		case !s.Until.IsZero():
			return nil
		case s.Error != "":
			reason = fmt.Errorf("%w: %s", reason, s.Error)
		}
	}
	if extra, err := p.tasks.isExtra(ctx); extra || err != nil {
		return errors.Join(reason, err)
	}
	return nil
}
