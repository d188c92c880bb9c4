package finding

const adviceGroup = "advice"

// IsAdvice reports whether a code is about a mesh that may work as it is. Such findings change no exit code, status or metric.
func (c Code) IsAdvice() bool { return c.Definition().Group == adviceGroup }

func defineAdvice(d Definition) Code {
	d.Group = adviceGroup
	d.Severity = Warning
	d.Permission = ReadCalls
	return define(d)
}

const (
	withoutEffect   = "No effect {where}: {settings} in {origin}. "
	protocolByEntry = "If it is not listed there, set Protocol in its service-defaults. For example: {entry}"
	deployEnvoy     = `deploy {runs} with Envoy (proxy = "envoy")`
	setProtocol     = `set the protocol "http", "http2" or "grpc" for {called}, if its application uses that, ` + whereProtocol
)

// Settings that a proxy does not apply. Each finding has all services with the same cause.
var (
	SettingNeedsEnvoy = defineAdvice(Definition{
		Code: "setting-needs-envoy", Headline: "A setting in {origin} needs Envoy",
		What:   withoutEffect + "The built-in proxy runs in {tasks}, and this needs Envoy",
		Remedy: deployEnvoy,
	})
	SettingNeedsEnvoyAndHTTP = defineAdvice(Definition{
		Code: "setting-needs-envoy-and-http", Headline: "A setting in {origin} needs Envoy and an HTTP protocol",
		What:   withoutEffect + "The built-in proxy runs in {tasks}, and this needs Envoy and an HTTP protocol",
		Remedy: deployEnvoy + " and " + setProtocol,
	})
	SettingNeedsHTTP = defineAdvice(Definition{
		Code: "setting-needs-http", Headline: "A setting in {origin} needs an HTTP protocol",
		What:   withoutEffect + "This applies to requests, and the protocol is tcp",
		Remedy: setProtocol,
	})
	SettingNeedsBuiltIn = defineAdvice(Definition{
		Code: "setting-needs-built-in-proxy", Headline: "A setting in {origin} needs the built-in proxy",
		What:   withoutEffect + "Envoy runs in {tasks}, and this needs the built-in proxy",
		Remedy: "see docs/mesh/proxies.md for what each proxy applies",
	})
	SettingUnsupported = defineAdvice(Definition{
		Code: "setting-unsupported", Headline: "A setting in {origin} has no effect",
		What:   withoutEffect + "Neither proxy applies this",
		Remedy: "correct or remove the setting",
	})
	SettingMayNeedEnvoy = defineAdvice(Definition{
		Code: "setting-may-need-envoy", Headline: "A setting in {origin} may have no effect",
		What:   "Possibly no effect {where}: {settings} in {origin}. Only Envoy applies this, and it is unknown which proxy runs in {tasks}",
		Remedy: "check that Envoy runs in {runs}",
	})
	EnvoyWithoutProtocol = defineAdvice(Definition{
		Code: "envoy-without-protocol", Headline: "Envoy has no protocol for {called}",
		What: "No protocol is set for {called}, so Envoy in {tasks} forwards the calls as TCP. Rollback needs the protocol to notice a " +
			"bad revision, and without it a deployment can lose requests on kept-alive connections",
		Remedy: `set the protocol of {called} in services.yaml: "http" for HTTP/1, "http2", "grpc", or "tcp" for anything else. ` +
			protocolByEntry,
	})
)

const hasRollback = "{name} has rollback, but a bad revision can pass it: "

// Calls by which the mesh cannot judge a new revision. Each finding is about one service.
var (
	RollbackNeedsProtocol = defineAdvice(Definition{
		Code: "rollback-needs-protocol", Headline: "The rollback of {name} needs an HTTP protocol",
		What: hasRollback + "Envoy in {tasks} forwards the calls of {callers} as TCP, so open connections stay with the old tasks, " +
			"or their errors are not seen",
		Remedy: `if {name} speaks HTTP, set its protocol in services.yaml: "http" for HTTP/1, "http2" or "grpc". ` + protocolByEntry,
	})
	RollbackCannotReadCalls = defineAdvice(Definition{
		Code: "rollback-cannot-read-calls", Headline: "The rollback of {name} cannot judge the calls of {callers}",
		What: hasRollback + "the calls of {callers} are not plain HTTP, so their connections stay with the old tasks, " +
			"and their errors are not seen",
		Remedy: "if the application encrypts HTTP itself, leave that to the mesh. Otherwise check new revisions yourself, and remove rollback",
	})
)

// IsAboutRollback reports whether a code is advice about calls by which a new revision cannot be judged.
func (c Code) IsAboutRollback() bool {
	return c == RollbackNeedsProtocol || c == RollbackCannotReadCalls
}

// Values that are accepted, but converted, limited or replaced by a default.
var (
	EntryValueToReview = define(Definition{
		Code: "entry-value-to-review", Group: adviceGroup, Severity: Warning, Permission: ReadEntry,
		Headline: "{name} has a value that is not applied as written",
		What:     "{name}: {warning}",
		Remedy:   "correct or remove the value",
		Command:  readEntryCommand,
	})
	ProxyValueToReview = define(Definition{
		Code: "proxy-value-to-review", Group: adviceGroup, Severity: Warning, Permission: Local,
		Headline: "{owner} has a value that is not applied as written",
		What:     "{owner}: {warning}",
		Remedy:   "correct or remove the value",
	})
)

// CPUSharesUneven has the problem and the remedy of taskdef.CheckCPUShares.
var CPUSharesUneven = define(Definition{
	Code: "cpu-shares-uneven", Group: adviceGroup, Severity: Warning, Permission: Local,
	Headline: "The application and the mesh can starve each other of CPU time in {task}",
	What:     "in {task}, {problem}",
	Remedy:   "{remedy}; docs/ecs/ecs.md#cpu-shares explains the CPU shares",
})

// NormalizationWeakened is a setting with which a request can bypass rules about paths. Writes and the security review report it.
var NormalizationWeakened = define(Definition{
	Code: "normalization-weakened", Group: adviceGroup, Severity: Warning, Permission: ReadEntry,
	What:   "{setting} weakens every rule about paths: a rule for /public/ also allows {path}",
	Remedy: "check that no application behind such a rule resolves that path",
})
