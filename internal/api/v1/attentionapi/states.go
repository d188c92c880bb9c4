package attentionapi

import (
	"fmt"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VerifyCommand is the Command of each Item about different states of servers.
const VerifyCommand = "consul operator raft verify"

// mismatchNotice is how long a server is reported after its state was replaced.
const mismatchNotice = 24 * time.Hour

// states reports the differences that the last comparison of the servers' states knew of.
func (l *request) states(c *Concern) {
	report := l.StateReport()
	if report == nil {
		return
	}
	for _, s := range report.Servers {
		item := Item{Command: VerifyCommand, About: "node", Name: s.Node, Scope: tenancy.Default}
		switch {
		case s.Status == statecheck.Conflict && len(s.Tables) > 0:
			item.Severity, item.Headline = Failure, "Server "+s.Node+" has different data"
			item.What = fmt.Sprintf("The data on server %s differs from that on other servers (in %s). "+
				"It cannot be repaired automatically, because no majority of servers has the same data",
				s.Node, strings.Join(s.Tables, ", "))
			item.Remedy = "restore a snapshot taken from the server with the correct data (see docs/operate/data.md)"
		case l.now.Sub(s.LastMismatch) < mismatchNotice:
			item.Severity, item.Last, item.Headline = Warning, s.LastMismatch, "Server "+s.Node+" had different data"
			item.What = fmt.Sprintf("The data on server %s differed from that on the majority of servers", s.Node)
			item.Remedy = "the data is repaired automatically. Check the server's memory and disk for faults, " +
				"and file a bug with the leader's log output"
			if s.SavedState != "" {
				item.Remedy += ". The data before the repair is in " + s.SavedState + " on that server"
			}
		default:
			continue
		}
		c.add(item)
	}
}
