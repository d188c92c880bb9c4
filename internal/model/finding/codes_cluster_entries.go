package finding

const readEntryCommand = "consul config read -kind {kind} -name {entry} -partition {partition} -namespace {namespace}"

// Findings about config entries.
var (
	EntryInvalid = define(Definition{
		Code: "entry-invalid", Group: "settings", Severity: Error, Permission: ReadEntry,
		Headline: "{name} has an invalid setting",
		What:     "{name}: {error}",
		Remedy:   "correct the setting: proxies cannot apply it",
		Command:  readEntryCommand,
	})
	EntryCheckSkipped = define(Definition{
		Code: "entry-check-skipped", Group: "settings", Severity: Error, Permission: ReadEntry,
		Headline: "{name} has a check of access that is not enforced",
		What:     "{name}: {field} is not enforced: {cause}",
		Remedy:   "{remedy}",
		Command:  readEntryCommand,
	})
	ProxyCheckSkipped = define(Definition{
		Code: "proxy-check-skipped", Group: "settings", Severity: Error, Permission: ReadService,
		Headline: "A proxy of {name} has a check of access that is not enforced",
		What:     "the registration of {instance}: {field} is not enforced: {cause}",
		Remedy:   "{remedy}",
	})
	EntryToReview = define(Definition{
		Code: "entry-to-review", Group: "settings", Severity: Warning, Permission: ReadEntry,
		Headline: "{name} has a setting to review",
		What:     "{name}: {warning}",
		Remedy:   "correct or remove the setting",
		Command:  readEntryCommand,
	})
	RedirectWithoutPeering = define(Definition{
		Code: "redirect-without-peering", Group: "settings", Severity: Warning, Permission: ReadEntry,
		Headline: "{name} redirects to an unknown peer",
		What:     "{name}: all calls that it redirects fail, because the partition has no peering {peer}",
		Remedy:   "correct Redirect.Peer, or establish the peering",
		Command:  readEntryCommand,
	})
	AuditMode = define(Definition{
		Code: "audit-mode", Group: "settings", Severity: Warning, Permission: ReadEntry,
		Headline: "{service} is in audit mode",
		What:     "{service} is in audit mode: every caller without an exact denial is allowed.",
		Remedy: "During a move into the mesh, wait until 'lictor doctor -move' advises enforcing. " +
			"Otherwise review the calls with 'consul intention suggest', then enforce the intentions.",
		Command: "consul intention enforce {service}",
	})
)

// Findings about API gateways. They are only warnings until the gateway has an instance.
var (
	ListenerWithoutCertificate = define(Definition{
		Code: "listener-without-certificate", Group: "gateways", Severity: Error, Permission: ReadEntry,
		Headline: "Listener {listener} of gateway {entry} has no certificate",
		What:     "Listener {listener} of gateway {entry} has no certificate: {reason}",
		Remedy:   "write the certificate's entry, or correct the listener's TLS.Certificates",
		Command:  readEntryCommand,
	})
	RouteNotBound = define(Definition{
		Code: "route-not-bound", Group: "gateways", Severity: Error, Permission: ReadEntry,
		Headline: "{name} is not bound to gateway {gateway}",
		What:     "{name} is not bound to gateway {gateway}: {reason}",
		Remedy:   "correct the route, or the gateway's Listeners",
		Command:  readEntryCommand,
	})
	RouteNotAccepted = define(Definition{
		Code: "route-not-accepted", Group: "gateways", Severity: Error, Permission: ReadEntry,
		Headline: "{name} is not accepted",
		What:     "{name} is not accepted: {reason}",
		Remedy:   "correct the names in the route's Services, or set the protocol of each " + whereProtocol,
		Command:  readEntryCommand,
	})
	GatewayCertificateDates = define(Definition{
		Code: "gateway-certificate-dates", Group: "gateways", Severity: Error, Permission: ReadEntry,
		Headline: "The gateway certificate {entry} {problem}",
		What:     "The gateway certificate {entry} {problem}: its chain is valid from {start} until {end}",
		Remedy:   "write the inline-certificate again, with a current chain",
		Command:  "consul config write certificate.hcl",
	})
	GatewayCADates = define(Definition{
		Code: "gateway-ca-dates", Group: "gateways", Severity: Warning, Permission: ReadEntry,
		Headline: "A CA certificate that some clients may need for the gateway certificate {entry} {problem}",
		What: "A CA certificate that some clients may need for the gateway certificate {entry} {problem}: " +
			"its chain is valid from {start} until {end}",
		Remedy:  "write the inline-certificate again, with a current chain",
		Command: "consul config write certificate.hcl",
	})
)

// Findings about a running lictor import consul.
var (
	ImportStopped = define(Definition{
		Code: "import-stopped", Group: "imports", Severity: Error, Permission: ReadOperator,
		Headline: "The import has stopped",
		What: "'lictor import consul' has not reported since {time}, " +
			"so changes in the old cluster, such as deleted tokens and intentions, do not arrive",
		Remedy: "run it again, and check that it reaches this cluster; after the migration, run 'lictor import finish'",
	})
	ImportCannotCopy = define(Definition{
		Code: "import-cannot-copy", Group: "imports", Severity: Error, Permission: ReadImported,
		Headline: "The import cannot copy {object}",
		What:     "{reason}",
		Remedy:   "correct it; the import then continues by itself",
	})
	ImportHasMoreProblems = define(Definition{
		Code: "import-has-more-problems", Group: "imports", Severity: Warning, Permission: ReadOperator,
		Headline: "The import has more problems",
		What:     "The import has {count} more problems",
		Remedy:   "read the output of 'lictor import consul'",
	})
)
