package finding

const (
	findsNoInstance = "{source} finds no instance of {service}"
	findNoInstance  = "Several services find no instance of {service}"
)

// defineNoInstance adds a row for a reason why no instance gets the calls. {target} is {service}, or where its entries send them.
func defineNoInstance(code Code, cause, what, remedy string) Code {
	return defineCaller(Definition{Code: code, Cause: cause, Headline: findsNoInstance, What: atCaller(what), Remedy: remedy})
}

// defineAbsence is defineNoInstance for a reason that is the same for all callers.
func defineAbsence(code Code, cause, what, remedy string) Code {
	return defineCaller(Definition{
		Code: code, Cause: cause, Headline: findsNoInstance, Plural: findNoInstance, What: atCaller(what), Remedy: remedy,
	})
}

// Reasons why the proxy of a caller has no instance to call.
var (
	// ProxyHasNoInstance is the only one that the catalog does not confirm, as just after a repair.
	ProxyHasNoInstance = defineAbsence("proxy-has-no-instance", "no-instance",
		"the caller's proxy has no healthy instance of the destination",
		"after a repair or a start, wait a minute. Otherwise "+
			"check whether outlier detection ejected the instances, and that the proxy's token may read the service and its nodes. "+
			"A service of another partition must be exported to the caller's (consul services export)")
	CalledUnhealthy = defineCaller(Definition{
		Code: "called-unhealthy", Cause: "no-instance", Symptom: true, ExplainedBy: checksFail, Headline: findsNoInstance,
		What: atCaller("no instance of {target} is healthy"), Remedy: "inspect the failing health checks",
		Plural: findNoInstance,
	})
	ProxyMayNotRead = defineNoInstance("proxy-may-not-read", "no-instance",
		"the token of the caller's proxy lacks service:read on {service}, so the proxy gets no instances",
		"give the token service:read on {service} and node:read on its nodes, as a service identity does")
	CalledGatewayUnhealthy = defineAbsence("called-gateway-unhealthy", "no-instance",
		"the {gateway}, which serves {target}, has no healthy instance", "start a task of the gateway, or inspect its failing health checks")
	CalledWithoutSidecar = defineAbsence("called-without-sidecar", "no-sidecar", "{target} has no sidecar proxy",
		"add a sidecar proxy (see docs/ecs/ecs.md), or for an external service add it to Services in a terminating-gateway entry")
	CalledStopped = defineAbsence("called-stopped", "no-instance", "the last task of {target} has stopped",
		"read the task's stopped reason in ECS and its log, and check the desired count of the service. If tasks run, "+
			"check that they have the sidecar")
	CalledUnknown = defineAbsence("called-unknown", "no-service",
		"there is no service {target}", "correct the name, or start the service")
	CalledNameUnknown = defineNoInstance("called-name-unknown", "no-service",
		"there is no service {target}", "correct Service of {host} under Names in proxy-defaults, or start the service")
	CalledSubsetEmpty = defineAbsence("called-subset-empty", "no-instance",
		"subset {subset} of {target} has no healthy instance", "correct the subset's Filter, or send the calls to another subset")
	CalledPortMissing = defineNoInstance("called-port-missing", "no-instance", "no healthy instance of {service} has a port named {port}",
		"correct the port's name in the upstream of {source}, or deploy {service} with that port")
	CalledNamePortMissing = defineNoInstance("called-name-port-missing", "no-instance",
		"no healthy instance of {service} has a port named {port}",
		"correct ServicePort of {host} under Names in proxy-defaults, or deploy {service} with that port")
	CalledInOtherDatacenter = defineAbsence("called-in-other-datacenter", "no-instance",
		"the service-resolver of {service} redirects to another datacenter, which is not supported",
		"remove Redirect.Datacenter, or redirect to a peer")
)

const callsDenied = "Calls from {source} to {service} are denied"

// Calls that intentions deny.
var (
	CallsDeniedByDefault = defineCalls(Definition{
		Code: "calls-denied-by-default", Cause: "denied", Headline: callsDenied,
		What:   callsDenied + ": no intention allows them, and the default is deny",
		Remedy: allowCalls, Command: "consul intention create -allow {source} {service}",
	})
	CallsDeniedByIntention = defineCaller(Definition{
		Code: "calls-denied-by-intention", Cause: "denied", Headline: callsDenied,
		What: callsDenied + " by the intention {intention}", Remedy: "check whether these calls should be allowed",
	})
	CallsDeniedByJWT = defineCaller(Definition{
		Code: "calls-denied-by-jwt", Cause: "denied", Headline: callsDenied,
		What:   "Requests to {service} are denied by the JWT requirement of the intention that applies to the caller {source}",
		Remedy: "check that the requests have a token that no route removes, and compare its claims with VerifyClaims",
	})
	CallsDeniedByPermissions = defineCaller(Definition{
		Code: "calls-denied-by-permissions", Cause: "denied", Headline: callsDenied,
		What:   "Requests to {service} are denied by the L7 permissions of the intention that applies to the caller {source}",
		Remedy: "compare the path, method, headers and JWT of the requests with the intention's permissions",
	})
)

// defineNeedsEnvoy adds a row for a setting in an entry of {service} that the built-in proxies of {runs} cannot apply.
func defineNeedsEnvoy(code Code, severity Severity, kind, what string) Code {
	return defineCalls(Definition{
		Code: code, Severity: severity, Cause: "needs-envoy", Headline: "The " + kind + " entry of {service} needs Envoy",
		What:   what + ": this needs Envoy, but {runs} runs Lictor's built-in proxy instead (in {tasks})",
		Remedy: deployEnvoy,
	})
}

// Settings that need Envoy.
var (
	RoutesNeedEnvoy = defineNeedsEnvoy("routes-need-envoy", Warning, "service-router",
		"The routes of {service} have no effect on calls from {source}")
	SlowStartNeedsEnvoy = defineNeedsEnvoy("slow-start-needs-envoy", Warning, "service-resolver",
		"The SlowStart of {service} has no effect on calls from {source}")
	RateLimitsNeedEnvoy = defineNeedsEnvoy("rate-limits-need-envoy", Warning, "service-defaults",
		"The RateLimits of {service} have no effect")
	IntentionNeedsEnvoy = defineNeedsEnvoy("intention-needs-envoy", Error, "service-intentions",
		"All calls from {source} to {service} are denied, because the intention has L7 conditions")
	AuditedIntentionNeedsEnvoy = defineNeedsEnvoy("audited-intention-needs-envoy", Warning, "service-intentions",
		"All calls from {source} to {service} will be denied once audit mode ends, because the intention has L7 conditions")
)

// GatewayWithoutRoute is a warning, since the requests may be those of scanners.
var GatewayWithoutRoute = defineCalls(Definition{
	Code: "gateway-without-route", Cause: "no-route", Severity: Warning, Headline: "{service} has no route for most requests",
	What:   "The gateway {service} responds with 404, since no host or route matches: {unrouted} of {all} requests in the last minute",
	Remedy: "compare the Host header and the path of the requests with the hosts of its ingress-gateway entry, or with its http-routes",

	Threshold: "It takes most requests, and at least 10",
})
