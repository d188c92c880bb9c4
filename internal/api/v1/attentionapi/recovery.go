package attentionapi

import (
	"encoding/json"
	"fmt"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/tenancy"
)

var recoverySources = map[string]string{recovery.FromSurvivor: "the log of a surviving server", recovery.FromSnapshot: "a snapshot"}

// recovery reports the last recovery until an operator deletes its key. Any token with key:write can write that key, so no
// text of it reaches the item, and another value than a record is ignored.
func (l *request) recovery(c *Concern) error {
	if !l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		return nil
	}
	pair, _, err := l.tx.KV(l.ws, tenancy.Default, recovery.Key)
	var r recovery.Record
	if pair == nil || json.Unmarshal(pair.Value, &r) != nil || r.Time.IsZero() || recoverySources[r.From] == "" {
		return err
	}
	const layout = "2006-01-02 15:04:05 UTC"
	missing := "Writes before that"
	if !r.MissingSince.IsZero() {
		missing = "Writes since " + r.MissingSince.UTC().Format(layout)
	}
	c.add(Item{
		Severity: Warning, Scope: tenancy.Default, Last: r.Time, Command: "consul kv delete " + recovery.Key,
		Headline: "A recovery of the servers may have lost writes", key: r.Time.String(),
		What: fmt.Sprintf("The servers lost their majority, and recovered from %s at %s. %s may be missing",
			recoverySources[r.From], r.Time.UTC().Format(layout), missing),
		Remedy: "repeat the changes of that time, which the audit log lists: revoked tokens and deleted intentions may be back. " +
			"Then remove this warning, in the default partition and namespace",
	})
	return nil
}
