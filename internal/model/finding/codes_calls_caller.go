package finding

import "slices"

// atCaller returns the details of a problem that the proxies of the caller report.
func atCaller(what string) string { return "Calls from {source} to {service} fail, {figures}: " + what }

// defineCaller adds a row for a problem of the calls from {source} to {service}.
func defineCaller(d Definition) Code {
	d.Command = "lictor explain {source} {service}"
	return defineCalls(d)
}

const (
	callerNotHTTP   = "Calls from {source} to {service} are not HTTP or exceed a header limit"
	rejectsResponse = "{source} rejects the responses of {service}"
	cannotReach     = "{source} cannot reach {service}"
	tlsFails        = "TLS from {source} to {service} fails"
	atLimit         = "{source} is at its limit for {service}"
	reachIdle       = "Calls from {source} to {service} reach the idle timeout"
	timeOut         = "Calls from {source} to {service} time out"
	callsFail       = "Calls from {source} to {service} fail"

	callersFail        = "Calls from several services to {service} fail"
	callersUnanswered  = "Several services get no response from {service}"
	callersCannotReach = "Several services cannot reach {service}"

	noConnection = "the destination proxy does not accept connections, or not within the connect timeout"
	limitReached = "the caller's connection or request limit is reached"
	idleTooLong  = "the destination sends nothing within the idle timeout"
	tooLate      = "the destination does not respond within the timeout"

	networkRemedy = "check that the proxy runs, that security groups allow its port from the caller, " +
		"and that the network passes large packets (MTU)"
	overrideRemedy = "{source} overrides the protocol of {service} with {protocol}: correct or remove that under UpstreamConfig in its " +
		"service-defaults, or in its upstream's config. If it is right, check MaxRequestHeadersKB, max_response_headers_kb " +
		"and max_headers_count"
	noResponseRemedy = "check whether the called task hangs or is overloaded, and whether the network drops its packets"
	logsRemedy       = "check the logs of the called application and its proxy"
	orBusy           = ", or check whether connections leak or the destination has become slow"
)

// Failed calls that the proxies of the caller report.
var (
	OutboundNotHTTP = defineCaller(Definition{
		Code: "outbound-not-http", Cause: "not-http", Headline: callerNotHTTP,
		What: atCaller("the caller's proxy " + notHTTP), Remedy: notHTTPRemedy,
	})
	OverrideRejectsRequests = defineCaller(Definition{
		Code: "override-rejects-requests", Cause: "not-http", Headline: callerNotHTTP,
		What: atCaller("the caller's proxy " + notHTTP), Remedy: overrideRemedy,
	})
	ResponsesRejected = defineCaller(Definition{
		Code: "responses-rejected", Cause: "protocol", ExplainedBy: atCalledProxy(anyAtCalled...), Headline: rejectsResponse,
		What: atCaller("the destination " + wrongProtocol), Remedy: protocolRemedy,
		Plural: "Several services reject the responses of {service}",
	})
	OverrideRejectsResponses = defineCaller(Definition{
		Code: "override-rejects-responses", Cause: "protocol", ExplainedBy: atCalledProxy(anyAtCalled...), Headline: rejectsResponse,
		What: atCaller("the destination " + wrongProtocol), Remedy: overrideRemedy,
	})
	HandshakeFails = defineCaller(Definition{
		Code: "handshake-fails", Cause: "tls", ExplainedBy: notAccepting, Headline: tlsFails,
		What: atCaller("the TLS handshake with the destination proxy fails"),
		Remedy: "check that the registered address and port are those of that proxy, and compare the clocks and TLS settings of both " +
			"proxies. CipherSuites in the mesh entry, if set, needs an ECDSA suite",
		Plural: "TLS from several services to {service} fails",
	})
	ExternalHandshakeFails = defineCaller(Definition{
		Code: "external-handshake-fails", Cause: "tls", Headline: tlsFails,
		What: atCaller("the TLS handshake with the service fails"), Remedy: "check CAFile and SNI in the terminating-gateway entry",
	})
	ProxyUnreachable = defineCaller(Definition{
		Code: "proxy-unreachable", Cause: "unreachable", ExplainedBy: notAccepting, Headline: cannotReach,
		What: atCaller(noConnection), Remedy: networkRemedy,
		Plural: callersCannotReach,
	})
	ShortConnectTimeout = defineCaller(Definition{
		Code: "short-connect-timeout", Cause: "unreachable", ExplainedBy: notAccepting, Headline: cannotReach,
		What: atCaller(noConnection), Remedy: "raise {field} in the {kind} of {entry}, which is only {timeout}. Otherwise " + networkRemedy,
	})
	ExternalUnreachable = defineCaller(Definition{
		Code: "external-unreachable", Cause: "unreachable", Headline: cannotReach,
		What:   atCaller("the service does not accept the gateway's connections, or not within the connect timeout"),
		Remedy: "check the service's address and port, its security groups, and the gateway's connect_timeout_ms",
	})
	OutboundLimit = defineCaller(Definition{
		Code: "outbound-limit", Cause: "limit", Headline: atLimit,
		What: atCaller(limitReached), Remedy: "raise Limits under UpstreamConfig in the caller's service-defaults" + orBusy,
	})
	IngressGatewayLimit = defineCaller(Definition{
		Code: "ingress-gateway-limit", Cause: "limit", Headline: atLimit, What: atCaller(limitReached),
		Remedy: "raise MaxConnections, MaxPendingRequests or MaxConcurrentRequests in the ingress-gateway entry" + orBusy,
	})
	APIGatewayLimit = defineCaller(Definition{
		Code: "api-gateway-limit", Cause: "limit", Headline: atLimit, What: atCaller(limitReached),
		Remedy: "raise the service's Limits in the route, or Defaults in the api-gateway entry" + orBusy,
	})
	OutboundIdleTimeout = defineCaller(Definition{
		Code: "outbound-idle-timeout", Cause: "idle-timeout", Headline: reachIdle, What: atCaller(idleTooLong),
		Remedy: "check the destination's latency, or raise IdleTimeout in its service-router",
		Plural: "Calls from several services to {service} reach the idle timeout",
	})
	IngressGatewayIdleTimeout = defineCaller(Definition{
		Code: "ingress-gateway-idle-timeout", Cause: "idle-timeout", Headline: reachIdle, What: atCaller(idleTooLong),
		Remedy: "check the destination's latency, or raise IdleTimeout in its service-router (default at a gateway: 5m)",
	})
	APIGatewayIdleTimeout = defineCaller(Definition{
		Code: "api-gateway-idle-timeout", Cause: "idle-timeout", Headline: reachIdle, What: atCaller(idleTooLong),
		Remedy: "check the destination's latency, or raise IdleTimeout in the http-route or service-router (default: 5m)",
	})
	// The called proxy sees only that callers give up, so its finding does not explain this one.
	IdleTimeoutSuspected = defineCaller(Definition{
		Code: "idle-timeout-suspected", Cause: "abandoned", ExplainedBy: atEitherProxy(proxyFails...),
		Headline: "{source} gets no response from {service} in time",
		What: atCaller("they end before a response arrives. An idle timeout may be the cause, or the caller gives up: " +
			"the proxy has counted idle timeouts, but not for which of several services"),
		Remedy: "check the destination's latency. If the access log has the flag SI for these calls, " +
			"raise IdleTimeout in the http-route or service-router. Otherwise raise the caller's deadline",
	})
	OutboundTimeout = defineCaller(Definition{
		Code: "outbound-timeout", Cause: "timeout", ExplainedBy: atEitherProxy(proxyFails...), Headline: timeOut, What: atCaller(tooLate),
		Remedy: "check the destination's latency, or raise RequestTimeout in its service-router or service-resolver",
		Plural: "Calls from several services to {service} time out",
	})
	APIGatewayTimeout = defineCaller(Definition{
		Code: "api-gateway-timeout", Cause: "timeout", ExplainedBy: atEitherProxy(proxyFails...), Headline: timeOut, What: atCaller(tooLate),
		Remedy: "check the destination's latency, or raise RequestTimeout in the http-route, service-router or service-resolver",
	})
	CallerGivesUp = defineCaller(Definition{
		Code: "caller-gives-up", Cause: "abandoned", ExplainedBy: noResponse, Headline: "{source} gets no response from {service} in time",
		What: atCaller("the caller gives up before a response arrives"), Remedy: noResponseRemedy + "; or raise the caller's deadline",
		Plural: callersUnanswered,
	})
	ResponsesTruncated = defineCaller(Definition{
		Code: "responses-truncated", Cause: "truncated", ExplainedBy: atCalledProxy(AppTruncates, AppDropsCalls, InboundTimeout),
		Headline: "{source} gets truncated responses from {service}",
		What:     atCaller("responses end before their body is complete"), Remedy: truncatedRemedy,
		Plural: "Several services get truncated responses from {service}",
	})
	CallsFailWithResult = defineCaller(Definition{
		Code: "calls-fail-with-result", Cause: "errors", Symptom: true, ExplainedBy: anyCause, Headline: callsFail,
		What: atCaller("the most frequent result is {result}"), Remedy: logsRemedy,
		Plural: callersFail,
	})
	CallsBeginToFail = defineCaller(Definition{
		Code: "calls-begin-to-fail", Cause: "errors", Symptom: true, ExplainedBy: anyCause, Headline: callsFail,
		What: atCaller("the failures have just begun, and the next report of the called proxy may have the cause"), Remedy: logsRemedy,
		Plural: callersFail,
	})
	CallsFail = defineCaller(Definition{
		Code: "calls-fail", Cause: "errors", Symptom: true, ExplainedBy: anyCause, Headline: callsFail,
		What: atCaller("no proxy reports the cause"), Remedy: logsRemedy,
		Plural: callersFail,
	})
)

// Calls that have not ended with an error.
var (
	CallerGetsClientErrors = defineCaller(Definition{
		Code: "caller-gets-client-errors", Cause: "client-errors", Symptom: true, Headline: "{service} rejects most requests of {source}",
		ExplainedBy: slices.Concat(atCalledProxy(AppClientErrors, InvalidJWT, NoJWTKeys, InboundRateLimit), atEitherProxy(proxyDenies...)),
		What:        atCaller("most responses are client errors or redirects"), Remedy: clientErrorsRemedy,

		Threshold: "At least 10 calls and 90 % get 401, 403 or 429, or 60 % if at most 25 % did before; or other 4xx rise from at most 50 " +
			"% to 90 %. It is a warning if the statuses are usual for the callers, or are other 4xx that only a gateway gets, from " +
			"all tasks and in place of no successes",
	})
	ClientErrorsRise = defineCaller(Definition{
		Code: "client-errors-rise", Cause: "client-errors", Severity: Warning, Symptom: true,
		Headline:    "{service} rejects more requests of {source} than before",
		ExplainedBy: slices.Concat(atCalledProxy(AppClientErrors, InvalidJWT, NoJWTKeys, InboundRateLimit), atEitherProxy(proxyDenies...)),
		What:        "Calls from {source} to {service} get client errors, {figures}, compared with {usual} before",
		Remedy:      clientErrorsRemedy,

		Threshold: "A caller's 4xx reach 10 a minute, 10 %, and four times their usual share. It lasts up to an hour, and is an error if a " +
			"route changes these requests",
	})
	CallsStalled = defineCaller(Definition{
		Code: "calls-stalled", Cause: "stalled", ExplainedBy: noResponse, Headline: "{source} gets no response from {service}",
		What: "Calls from {source} to {service} have had no response for over 10 s: {figures}", Remedy: noResponseRemedy,
		Plural: callersUnanswered,

		Threshold: "The threshold is that of app-stalled",
	})
	ResponsesPending = defineCaller(Definition{
		Code: "responses-pending", Cause: "stalled", Severity: Warning, ExplainedBy: noResponse,
		Headline: "{source} waits for responses of {service}",
		What:     "Calls from {source} to {service} have had no response for over 10 s: {figures}. " + mayBeSlow,
		Remedy:   unlessSlow + noResponseRemedy,
		Plural:   callersUnanswered,
	})
	ConnectionsSilent = defineCaller(Definition{
		Code: "connections-silent", Cause: "silent", ExplainedBy: anyCause, Headline: "{source} gets no response from {service}",
		What:   "Calls from {source} to {service} send data on new connections, and no longer receive any: {figures}",
		Remedy: noResponseRemedy,
		Plural: callersUnanswered,

		Threshold: "It takes three new TCP connections",
	})
	ConnectionsOneWay = defineCaller(Definition{
		Code: "connections-one-way", Cause: "one-way", Severity: Warning, ExplainedBy: anyCause,
		Headline: "{source} gets no data from {service}",
		What:     "Calls from {source} to {service} send data on new connections, and have never received any: {figures}",
		Remedy:   "unless the protocol has no responses, " + noResponseRemedy,
	})
	CallsSlow = defineCaller(Definition{
		Code: "calls-slow", Cause: "slow", Severity: Warning, ExplainedBy: atCalledProxy(TasksSlow),
		Headline: "Calls from {source} to {service} have become slow",
		What:     "Calls from {source} to {service} take over three times as long as before, when 95% took up to {usual}: {figures}",
		Remedy:   "compare the latency of the service's tasks and revisions, and check their CPU and the services that they call",
		Plural:   "Calls from several services to {service} have become slow",
	})
)
