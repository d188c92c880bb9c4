package finding

const zoneRemedy = "check the zone in the AWS Health Dashboard, and what only its tasks use, such as its NAT gateway or a database " +
	"replica. To move the tasks, remove the zone's subnet from their ECS services"

// What the affected tasks have in common. The rows with {details} are for Recast.
var (
	TasksSlow = defineCalls(Definition{
		Code: "tasks-slow", Cause: "slow", Severity: Warning, Headline: "Tasks of {service} are slow",
		What:   "Calls to {service} are slow in {tasks}: 95% take up to {latency}, compared with {usual}",
		Remedy: "check the CPU, the memory and the log of these tasks, or replace them",

		Threshold: "In three quarters of these tasks, a quarter of the requests, and at least 10, take over 100 ms and three times the " +
			"others' 95th percentile",
	})
	RevisionSlow = defineCalls(Definition{
		Code: "revision-slow", Severity: Warning, Headline: "Revision {revision} of {service} is slow",
		What:   "{details} in revision {previous}",
		Remedy: "unless the tasks are still warming up, roll back {service} to revision {previous}",
		Plural: "{headline}",

		Threshold: "The threshold is that of tasks-slow",
	})
	RevisionFails = defineCalls(Definition{
		Code: "revision-fails", Headline: "Revision {revision} of {service} fails",
		What:   "{details}. Revision {revision} is worse than revision {previous}, with {figures} failed calls",
		Remedy: "roll back {service} to revision {previous}. To fix revision {revision}, {remedy}",
		Plural: "{headline}", ExplainedBy: withdrawals,
	})
	ReplacedRevisionFails = defineCalls(Definition{
		Code: "replaced-revision-fails", Headline: "Revision {revision} of {service} fails, and revision {newest} is replacing it",
		What:   "{details}. Revision {newest} has not failed in this way",
		Remedy: "let the deployment of revision {newest} finish. If none is under way, deploy that revision again",
		Plural: "{headline}", ExplainedBy: withdrawals,
	})
	ZoneFails = define(Definition{
		Code: "zone-fails", Group: "calls", Severity: Error, Permission: ReadZone, Headline: "Calls to zone {name} fail",
		What: "Calls to the tasks of {services} in zone {name} fail: {symptoms}. " +
			"Failed calls in the last minute: {figures}, and {elsewhere} in other zones",
		Remedy: zoneRemedy,

		Threshold: "The threshold is that of revision-fails, for at least two tasks",
	})
	ZoneSlow = define(Definition{
		Code: "zone-slow", Group: "calls", Severity: Warning, Permission: ReadZone, Headline: "Calls to zone {name} are slow",
		What:   "Calls to the tasks of {services} in zone {name} are slow: 95% take up to {latency}, and {usual} in other zones",
		Remedy: zoneRemedy,

		Threshold: "The threshold is that of tasks-slow, for at least two tasks",
	})
	Consequence = defineCalls(Definition{
		Code: "consequence", Headline: "{headline} (follows from {origin})",
		What: "{details}. This follows from a problem of {origin}: {cause}", Remedy: "solve the problem of {origin} first",

		Threshold: "An upstream is the origin if it is slow, or has a finding and accounts for at least half of the failed calls",
	})
)

// Recast returns a finding with the same evidence under another code. Its texts may use the former {headline}, {details} and {remedy}.
func (f *Finding) Recast(code Code, values Values) Finding {
	values["headline"], values["details"], values["remedy"] = f.Headline, f.What, f.Remedy
	texts, recast := New(code, f.Subject, values), *f
	recast.Code, recast.Key = code, string(f.Code)+f.Key
	recast.Headline, recast.What, recast.Remedy = texts.Headline, texts.What, texts.Remedy
	return recast
}
