package traffic

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/observed"
)

// Preview has the live calls that a form would deny, as returned by /v1/connect/intentions/preview, and its other effects.
type Preview struct {
	Calls   []DeniedCall
	Hidden  bool
	Silent  []string
	Gaps    observed.Gaps
	Unknown string   `json:"-"` // reason why the calls are not known
	Denials []string `json:"-"` // what audit mode would suspend, in place of Calls
	Exact   []string `json:"-"` // the denials that stay in effect in audit mode
	// Bypass has the fallbacks and the old paths: calls that no proxy observes, and that enforcing may break.
	Bypass observed.Coverage `json:"-"`
	// PastMesh describes the calls that enforcing does not affect.
	PastMesh []string `json:"-"`
	Effects  Effects  `json:"-"`
}

// DeniedCall is a pair of services in a Preview.
type DeniedCall struct {
	callstats.Pair
	Calls           uint64
	Last            time.Time
	Partly, Audit   bool
	Checked, Denied uint64
}

// ReadPreview returns the calls that the action "deny" or "delete" for an intention, or "enforce" for a destination,
// would deny.
func ReadPreview(r *frame.Request, source, destination, action string) (*Preview, error) {
	p := &Preview{}
	query := url.Values{"source": {source}, "destination": {destination}, "action": {action}}
	_, err := r.Client.Raw().Query("/v1/connect/intentions/preview", p, frame.WithQuery(r.Once(), query))
	return p.orUnknown(err)
}

// ReadEnforcement returns the calls that the end of a destination's audit mode would deny, or break by ending a fallback.
func ReadEnforcement(r *frame.Request, destination string) (*Preview, error) {
	p, err := ReadPreview(r, "", destination, "enforce")
	if err != nil || p.Unknown != "" {
		return p, err
	}
	var list observed.List
	q := frame.NeedsLeader(frame.WithQuery(r.Once(), url.Values{"destination": {destination}}))
	_, err = r.Client.Raw().Query("/v1/connect/intentions/observed", &list, q)
	p.Bypass = observed.Coverage{FallingBack: list.FallingBack, OldPaths: list.OldPaths, Bypassing: list.Bypassing}
	p.PastMesh = list.PastMesh(list.Sockets)
	return p.orUnknown(err)
}

// ReadDenials returns the denials that audit mode for a destination would suspend, and those that stay.
func ReadDenials(r *frame.Request, destination string) (*Preview, error) {
	var denials intention.Denials
	q := frame.WithQuery(r.Once(), url.Values{"destination": {destination}})
	_, err := r.Client.Raw().Query("/v1/connect/intentions/denials", &denials, q)
	p := &Preview{Denials: denials.Lines()}
	for _, i := range denials.Exact {
		p.Exact = append(p.Exact, i.Summary())
	}
	return p.orUnknown(err)
}

// orUnknown returns p with the reason why it could not be read, or an error that the change itself would get too.
func (p *Preview) orUnknown(err error) (*Preview, error) {
	if code := frame.StatusOf(err); code == http.StatusBadRequest || code == http.StatusForbidden {
		return nil, err
	}
	p.Unknown = frame.Missing(err)
	return p, nil
}

// Key identifies the calls, so that a confirmation does not cover calls that the user has not seen.
func (p *Preview) Key() string {
	text := fmt.Sprintf("%t%q%q", p.Hidden, p.Denials, p.Bypass.FallingBack) + p.Effects.key()
	for _, path := range p.Bypass.OldPaths {
		text += fmt.Sprintf("old path %q %q", path.Source, path.Destination)
	}
	for _, b := range p.Bypass.Bypasses {
		text += fmt.Sprintf("bypass %q %q", b.Source, b.Destination)
	}
	for _, c := range p.Calls {
		text += fmt.Sprintf("%q %q", KeyOf(c.Source), KeyOf(c.Destination))
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text)))
}

// Confirm returns nil if the form denies no calls and has no other effects, or if the user has confirmed them. Otherwise the page shows
// them, and the form again with a confirmation.
func (p *Preview) Confirm(r *frame.Request) error {
	p.Effects.removeEmpty()
	effect := p.Effects.summary()
	known := len(p.Calls) > 0 || p.Hidden || len(p.Denials) > 0
	unknown := len(p.Silent)+len(p.Gaps)+len(p.Bypass.Warnings()) > 0 || p.Unknown != ""
	if !known && !unknown && len(p.PastMesh) == 0 && effect == "" || r.PostForm.Get("confirmed") == p.Key() {
		return nil
	}
	if r.Preview = p; len(p.Denials) > 0 {
		return frame.Conflict("Nothing was changed yet: audit mode would let through the calls that these rules deny.")
	}
	if len(p.Bypass.FallingBack) > 0 {
		return frame.Conflict("Nothing was changed yet: this would end the fallback of names to their earlier addresses.")
	}
	if known {
		return frame.Conflict("Nothing was changed yet: this would deny calls that work now.")
	}
	if effect != "" {
		return frame.Conflict("Nothing was changed yet: " + effect)
	}
	if !unknown {
		return frame.Conflict("Nothing was changed yet: calls can bypass the mesh, and the intentions would not apply to them.")
	}
	return frame.Conflict("Nothing was changed yet: Lictor cannot determine whether this would deny calls. Confirm to apply the change.")
}
