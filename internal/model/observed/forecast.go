package observed

import (
	"fmt"
	"strconv"

	"github.com/lictor/lictor/internal/lib/plural"
)

// Extent is the part of a pair's calls that intentions deny.
type Extent string

// The extents.
const (
	None    Extent = "none"
	Some    Extent = "some" // by rules for requests, as counted by the destination's proxy
	All     Extent = "all"
	Unknown Extent = "unknown" // rules for requests decide, and calls were not checked against them
)

// Forecast is what the current intentions do with the observed calls of a pair when they are enforced. Unlike the decision about
// the last call, it changes with the intentions.
type Forecast struct {
	Denies Extent // none, some, all, or unknown if calls were not checked against the rules for requests that decide
	Audit  bool   `json:",omitempty"`          // the destination is in audit mode
	Holds  bool   `json:",omitempty" hash:"-"` // an exact denial decides, which holds despite audit mode
	// Checked are the requests that the destination's proxy has checked against the current rules for requests, and Denied those
	// of them that the rules deny.
	Checked, Denied uint64 `json:",omitempty"`
}

// Lifted reports whether audit mode lets the calls through.
func (f Forecast) Lifted() bool { return f.Audit && !f.Holds }

// String describes the effect on the calls.
func (f Forecast) String() string {
	checked := plural.Count(f.Checked, "checked request")
	switch {
	case f.Denies == All:
		return "denied"
	case f.Denies == None && f.Checked == 0:
		return "allowed"
	case f.Checked == 0:
		return "unknown: L7 permissions or a JWT decide, and no request was checked against them"
	case f.Denies == Unknown:
		return fmt.Sprintf("unknown: %s allowed, but earlier ones were not checked against the current rules", checked)
	}
	return fmt.Sprintf("%d of %s denied", f.Denied, checked)
}

// AtRisk reports whether the end of audit mode denies calls of the pair, or may do so. Forecast.String tells which.
func (c *Call) AtRisk() bool {
	if c.Forecast.Denies == "" { // a missing forecast must not hide a risk
		return c.Decision == WouldDeny || c.Decision == ByRequest
	}
	return c.Forecast.Lifted() && c.Forecast.Denies != None
}

// WouldDenyText returns for people how many calls would be denied: in audit mode by the current intentions, otherwise by those at
// the time of each call. It is never 0 for calls that were not checked.
func (c *Call) WouldDenyText() string {
	n := c.WouldDeny
	switch f := c.Forecast; {
	case f.Lifted() && f.Denies == Unknown, f.Denies == "" && c.Decision == ByRequest:
		return "unknown"
	case f.Lifted() && f.Denies == All:
		n = max(n, c.Count-c.Denied)
	case f.Lifted():
		n = f.Denied
	}
	return strconv.FormatUint(n, 10)
}
