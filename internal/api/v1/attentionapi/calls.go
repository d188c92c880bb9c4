package attentionapi

// calls reports failing and denied calls, and settings that need Envoy.
func (l *request) calls(c *Concern) error {
	found, err := l.Findings(l.ctx, l.caller, l.tx, l.scope.Partition)
	for _, f := range found {
		item := Item{
			Severity: Failure, What: f.What, Remedy: f.Remedy, Command: f.Command, Cause: string(f.Cause), Source: f.Source,
			About: "service", Name: f.Service.Name, Scope: f.Service.Scope, Headline: f.Headline, unconfirmed: f.Unconfirmed,
		}
		if f.Warning {
			item.Severity = Warning
		}
		c.add(item)
	}
	return err
}
