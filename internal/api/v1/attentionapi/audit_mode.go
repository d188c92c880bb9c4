package attentionapi

import (
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/configentry"
)

// auditModes lists the destinations in audit mode, so that none is forgotten.
func (l *request) auditModes(c *Concern) error {
	entries, err := l.tx.ConfigEntries(l.ws, configentry.KindServiceIntentions, l.scope)
	for _, e := range entries {
		if e.ServiceIntentions.Mode != configentry.Audit || !l.CanRead(l.caller, e) {
			continue
		}
		name := e.Destination().String()
		c.add(Item{
			Severity: Warning, About: "entry", Name: string(e.Kind) + "/" + e.Name, Scope: e.Scope,
			Headline: name + " is in audit mode",
			What:     name + " is in audit mode: calls that its intentions deny are still allowed.",
			Remedy:   "Review the calls with 'consul intention suggest', then enforce the intentions.",
			Command:  shellquote.Command(append([]string{"consul", "intention", "enforce"}, shellquote.Positional(name)...)...),
		})
	}
	return err
}
