// Package silence has the silences, which keep the problems of a service from raising an alarm for some time. See decision 143.
package silence

import (
	"strings"
	"time"
	"unicode"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Path is the route of the list. Below it are the names of services.
const Path = "/v1/connect/silences"

// Limits.
const (
	MaxDuration = 7 * 24 * time.Hour
	maxReason   = 500  // bytes
	maxName     = 255  // bytes
	MaxSilences = 1000 // of a namespace
)

// Silence is the silence of one service.
type Silence struct {
	Service string // in lower case
	tenancy.Scope
	Reason  string    // why its problems are expected
	By      string    `json:",omitempty"` // the principal, name or description of the token that has set it; needs `acl:read`
	Expires time.Time // from when the service's problems raise alarms again

	CreateIndex uint64 // the raft index of the service's first silence that is still stored
	ModifyIndex uint64 // that of the last change
}

// Of returns the silenced service.
func (s *Silence) Of() configentry.Service {
	return configentry.Service{Name: s.Service, Scope: s.Scope}
}

// IsActive reports whether a silence has not expired. s may be nil.
func (s *Silence) IsActive(now time.Time) bool { return s != nil && now.Before(s.Expires) }

// ShownTo returns a silence as a caller may see it. The names of tokens need acl:read.
func (s *Silence) ShownTo(caller acl.Caller) *Silence {
	shown := *s
	if !caller.Authorizer.Allowed(s.Scope, acl.ACLRead, "") {
		shown.By = ""
	}
	return &shown
}

// String describes a silence for people.
func (s *Silence) String() string {
	text := "silenced until " + s.Expires.UTC().Format("2006-01-02 15:04:05 UTC")
	if s.By != "" {
		text += " by " + s.By
	}
	return text + ": " + s.Reason
}

// Request asks for a silence.
type Request struct {
	Reason   string            // why the service's problems are expected; one line of at most 500 bytes
	Duration jsontype.Duration // from now on, such as `2h`; at most `168h`
}

// Silence returns the silence that a request makes for a service, or errs.Invalid.
func (r *Request) Silence(service configentry.Service, now time.Time) (Silence, error) {
	reason, duration := strings.TrimSpace(r.Reason), time.Duration(r.Duration)
	switch {
	case service.Name == "", len(service.Name) > maxName, strings.Contains(service.Name, tenancy.Wildcard):
		return Silence{}, errs.Errorf(errs.Invalid, "%.40q is not the name of a service: a silence is for one service", service.Name)
	case reason == "":
		return Silence{}, errs.New(errs.Invalid, "Reason is required: write why the service's problems are expected")
	case len(reason) > maxReason, strings.ContainsFunc(reason, unicode.IsControl):
		return Silence{}, errs.Errorf(errs.Invalid, "Reason must be one line of at most %d bytes", maxReason)
	case duration < time.Second, duration > MaxDuration:
		return Silence{}, errs.Errorf(errs.Invalid, "Duration must be from 1s to 168h, not %v", duration)
	}
	expires := now.Add(duration).UTC().Round(time.Second)
	return Silence{Service: tenancy.Fold(service.Name), Scope: service.Scope, Reason: reason, Expires: expires}, nil
}
