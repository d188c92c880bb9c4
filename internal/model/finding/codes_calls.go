package finding

import (
	"cmp"
	"slices"
)

// defineCalls adds a row for a problem of the calls to {service}. Its severity is Error unless the row has one.
func defineCalls(d Definition) Code {
	d.Group = "calls"
	d.Permission = ReadCalls
	d.Severity = cmp.Or(d.Severity, Error)
	return define(d)
}

// atCalled returns the details of a problem that the proxies of the called service report.
func atCalled(what string) string {
	return "Calls to {service} fail: " + what + " in {tasks}. Failed calls: {figures}"
}

// The next lictor apply undoes a change by hand to what services.yaml yields, so advice names that file first.
const (
	whereProtocol = "in services.yaml (if it is not listed there, as Protocol in its service-defaults)"
	allowCalls    = "if these calls should be allowed, add the service to the caller's calls in services.yaml, run lictor apply, and " +
		"deploy the caller. If they are not listed there, create an intention"
)

const (
	hangRemedy = "check the application's log, its CPU and the services that it calls; " +
		"add tasks if it is overloaded, and replace one that hangs"
	// No proxy sees such a call, and tasks report their sockets only during a move.
	newCallRemedy   = ". If it has a new call, name_ports may lack that port, so that the call hangs at a security group: see lictor explain"
	listenRemedy    = "make the application listen on that address, or register the service with the port that it uses"
	truncatedRemedy = "check the called application's log for crashes while it responds, and that its Content-Length is correct"
	notHTTPRemedy   = "if callers get status 431, raise MaxRequestHeadersKB in the service-defaults of the called service, or " +
		`max_headers_count in proxy-defaults. Otherwise call it without TLS, or if it does not use HTTP, set the protocol "tcp" ` +
		whereProtocol
	protocolRemedy = "if responses have large or many headers, raise max_response_headers_kb or max_headers_count in proxy-defaults. " +
		"Otherwise check the service's port, and its protocol " + whereProtocol + ". The application must accept plaintext, not TLS"
	clientErrorsRemedy = "check {usual_cause}. The command lictor doctor {service} lists the statuses and the failing requests"

	mayBeSlow  = "The responses may only be slow, as those of long polls are"
	unlessSlow = "unless responses usually take that long, "

	wrongProtocol = "responds with the wrong protocol, or with headers above Envoy's limit"
	notHTTP       = "rejects data that is not valid HTTP, or headers above its limit"
)

// Problems that the proxies of the called service report.
var (
	AppNotListening = defineCalls(Definition{
		Code: "app-not-listening", Cause: "not-listening", Headline: "{service} does not listen on its port",
		What: atCalled("nothing listens on {app}"), Remedy: listenRemedy,
		ExplainedBy: atTask(ApplicationPortClosed),
	})
	AppConnectTimeout = defineCalls(Definition{
		Code: "app-connect-timeout", Cause: "not-listening", Headline: "{service} does not listen on its port",
		What:   atCalled("nothing listens on {app}"),
		Remedy: "raise LocalConnectTimeoutMs in the service-defaults of {service}, which is only {timeout}. Otherwise " + listenRemedy,
	})
	AppDropsCalls = defineCalls(Definition{
		Code: "app-drops-calls", Cause: "no-response", Headline: "{service} drops calls",
		What:   atCalled("the application on {app} closes connections without a response"),
		Remedy: "check the application's log, and that it accepts plaintext, not TLS, on that port",
	})
	AppWrongProtocol = defineCalls(Definition{
		Code: "app-wrong-protocol", Cause: "protocol", Headline: "{service} responds with the wrong protocol or exceeds a header limit",
		What: atCalled("the application on {app} " + wrongProtocol), Remedy: protocolRemedy,
	})
	AppTruncates = defineCalls(Definition{
		Code: "app-truncates", Cause: "truncated", Headline: "{service} truncates responses",
		What: atCalled("responses end before their body is complete"), Remedy: truncatedRemedy,
	})
	InboundNotHTTP = defineCalls(Definition{
		Code: "inbound-not-http", Cause: "not-http", Headline: "Calls to {service} are not HTTP or exceed a header limit",
		What: atCalled("the proxy " + notHTTP), Remedy: notHTTPRemedy,
	})
	InboundUnderscores = defineCalls(Definition{
		Code: "inbound-underscores", Cause: "not-http", Headline: "Calls to {service} are not HTTP or exceed a header limit",
		What: atCalled("the proxy " + notHTTP),
		Remedy: `if callers get status 400, rename headers that contain "_": HeadersWithUnderscoresAction in the mesh entry rejects them; ` +
			notHTTPRemedy,
	})
	AppErrors = defineCalls(Definition{
		Code: "app-errors", Cause: "app-errors", Symptom: true, Headline: "{service} responds with errors",
		What:   atCalled("the application responds with {status}"),
		Remedy: "check the application's log, and what it depends on, such as a database" + newCallRemedy,
	})
	AppClientErrors = defineCalls(Definition{
		Code: "app-client-errors", Cause: "client-errors", Symptom: true, Headline: "{service} rejects most requests",
		What:   atCalled("the application responds with {status} to most requests"),
		Remedy: clientErrorsRemedy,
	})
	AppTooLate = defineCalls(Definition{
		Code: "app-too-late", Cause: "abandoned", Headline: "{service} does not respond in time",
		What:   atCalled("callers give up before the application responds"),
		Remedy: hangRemedy + "; or raise the caller's deadline" + newCallRemedy,
	})
	// The called proxy cannot see who has ended a call.
	EndedByCallingProxy = defineCalls(Definition{
		Code: "ended-by-calling-proxy", Cause: "abandoned", Severity: Warning,
		Headline: "Calls to {service} end at a timeout or limit of the mesh",
		What:     atCalled("they reach a timeout or limit of the calling proxy before the application responds"),
		Remedy:   "see the caller's finding for the setting. If the application is usually faster, check its log and its CPU",
	})
	AppStalled = defineCalls(Definition{
		Code: "app-stalled", Cause: "stalled", Headline: "{service} has stopped responding",
		What: atCalled("the application has not responded to any request for over 10 s"), Remedy: hangRemedy + newCallRemedy,
	})
	AppResponsesPending = defineCalls(Definition{
		Code: "app-responses-pending", Cause: "stalled", Severity: Warning, Headline: "Requests to {service} wait for responses",
		What:   "Calls to {service} have had no response for over 10 s in {tasks}: {figures}. " + mayBeSlow,
		Remedy: unlessSlow + hangRemedy + newCallRemedy,
	})
	AppSilent = defineCalls(Definition{
		Code: "app-silent", Cause: "silent", Headline: "{service} has stopped responding",
		What: atCalled("the application accepts connections and no longer sends any data"), Remedy: hangRemedy,
	})
	InboundTimeout = defineCalls(Definition{
		Code: "inbound-timeout", Cause: "timeout", Headline: "{service} exceeds its timeout",
		What:   atCalled("the application does not respond within the timeout"),
		Remedy: "check the application's latency, or raise LocalRequestTimeoutMs in the service-defaults",
	})
	InboundIdleTimeout = defineCalls(Definition{
		Code: "inbound-idle-timeout", Cause: "idle-timeout", Headline: "{service} exceeds its idle timeout",
		What:   atCalled("the application sends nothing within the idle timeout"),
		Remedy: "check the application's latency, or raise local_idle_timeout_ms in the proxy's configuration or in proxy-defaults",
	})
	InvalidJWT = defineCalls(Definition{
		Code: "invalid-jwt", Cause: "jwt", Headline: "Requests to {service} have no valid JWT",
		What: atCalled("requests have no valid JSON web token"),
		Remedy: "check that requests have a token, and compare its issuer, audience, expiry and key ID (kid) with the jwt-provider. " +
			"If the provider has new keys, update JSONWebKeySet.Local, or wait for the CacheDuration of Remote (default 5m)",
	})
	NoJWTKeys = defineCalls(Definition{
		Code: "no-jwt-keys", Cause: "jwt-keys", Headline: "{service} cannot fetch the keys for JWTs",
		What:   atCalled("the proxy cannot fetch the keys of the JWT provider"),
		Remedy: "check JSONWebKeySet.Remote.URI of the jwt-provider, its CA, and that the task can reach it",
	})
	InboundRateLimit = defineCalls(Definition{
		Code: "inbound-rate-limit", Cause: "rate-limit", Headline: "{service} is at its rate limit",
		What: atCalled("the rate limit rejects requests"), Remedy: "raise RateLimits in the service-defaults, or run more tasks",
	})
	InboundConnectionLimit = defineCalls(Definition{
		Code: "inbound-connection-limit", Cause: "limit", Headline: "{service} is at its connection limit",
		What: atCalled("the connection limit is reached"), Remedy: "raise MaxInboundConnections in the service-defaults, or run more tasks",
	})
)

// Resources that a proxy itself has run out of, which affects its calls in both directions.
var (
	ProxyOutOfFiles = defineCalls(Definition{
		Code: "proxy-out-of-files", Cause: "proxy-files", Headline: "The proxy of {service} has run out of file descriptors",
		What:     "The proxy of {service} cannot open or accept connections in {tasks}: it has run out of file descriptors",
		Remedy:   "raise the limit nofile under ulimits of the proxy's container, or run more tasks. Check whether connections leak",
		Explains: atTask(ProxyHangs, ProxyUnhealthy, ProxyDisconnected, ApplicationPortClosed),
	})
	ProxyOutOfPorts = defineCalls(Definition{
		Code: "proxy-out-of-ports", Cause: "proxy-ports", Headline: "The proxy of {service} has run out of local ports",
		What:     "The proxy of {service} cannot open connections in {tasks}: it has run out of local ports",
		Remedy:   "make the applications reuse connections, or run more tasks. Check whether connections leak",
		Explains: atTask(ProxyHangs, ProxyUnhealthy, ProxyDisconnected, ApplicationPortClosed),
	})
)

// DeclaredFailures is the error for calls that would otherwise be no problem, or a warning.
var DeclaredFailures = defineCalls(Definition{
	Code: "declared-failures", Cause: "declared", Symptom: true, Headline: "Calls{from} to {service} {failure}",
	What:   "Calls{from} to {service} {failure}. By its service-alarm, too many have failed: {figures}",
	Remedy: clientErrorsRemedy, Plural: "Too many calls from several services to {service} fail",
})

// CallerStarved is inferred from the calls, since no proxy reports its CPU time.
var CallerStarved = defineCalls(Definition{
	Code: "caller-starved", Headline: "{service} cannot complete calls to services that work",
	What: "Calls from {service} to {count} of its {all} upstreams are slow or get no response in {tasks}. " +
		"These upstreams serve other callers, or respond in time to what reaches them, so the cause is probably at {service}",
	Remedy: "check whether the tasks of {service} are short of CPU or memory, and raise that or run more tasks. " +
		"Otherwise check its deadlines, and the security groups of both sides, which lictor doctor reads",
	ExplainedBy: atSubject(proxyFails...),

	Threshold: "It takes most of its upstreams and at least three, or two that serve other callers",
})

// The called proxy knows more than the caller's, so its findings explain those of callers.
var (
	anyAtCalled = []Code{
		AppNotListening, AppConnectTimeout, AppDropsCalls, AppWrongProtocol, AppTruncates, InboundNotHTTP, InboundUnderscores, AppErrors,
		AppTooLate, EndedByCallingProxy, AppStalled, AppSilent, InboundTimeout, InboundIdleTimeout, InvalidJWT, NoJWTKeys, InboundRateLimit,
		InboundConnectionLimit, AppClientErrors, AppResponsesPending,
	}
	appHangs = []Code{AppTooLate, EndedByCallingProxy, AppStalled, AppResponsesPending, AppSilent}
)

// A proxy that does not work reports nothing, so the servers' findings about it explain those of callers.
var (
	proxyDenies = []Code{ProxyAuthMethodDeleted, ProxyTokenInvalid, ProxyTokenLacksPermission, TaskLoginDenied}
	proxyFails  = slices.Concat(proxyDenies, []Code{ProxyHangs, ProxyDisconnected})
)

// Values for ExplainedBy.
var (
	anyCause     = slices.Concat(atCalledProxy(anyAtCalled...), atEitherProxy(proxyFails...))
	noResponse   = slices.Concat(atCalledProxy(appHangs...), atEitherProxy(proxyFails...))
	notAccepting = slices.Concat(
		atCalledProxy(AppNotListening, AppConnectTimeout, InboundConnectionLimit),
		atEitherProxy(proxyFails...), atEitherProxy(ProxyRejectedConfig),
	)
	checksFail = []Relation{{
		Codes: []Code{InstanceInMaintenance, InstanceUnhealthy, ApplicationPortClosed, ProxyUnhealthy, ProxyHangs, TaskLoginDenied},
		At:    CalledTasks,
	}}
)

// ChecksCallUpstream is the value of Finding.Explains if a service has no healthy instance because of an upstream.
var ChecksCallUpstream = atSubject(InstanceUnhealthy)

func atCalledProxy(codes ...Code) []Relation { return []Relation{{Codes: codes, At: SameCalls}} }

func atEitherProxy(codes ...Code) []Relation {
	return []Relation{{Codes: codes, At: CalledTasks}, {Codes: codes, At: Caller}}
}
