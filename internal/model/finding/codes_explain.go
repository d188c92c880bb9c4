package finding

// defineExplain adds a row for a reason why the request that explain follows does not arrive, or why that is unknown.
func defineExplain(d Definition) Code {
	d.Group = "explain"
	d.Permission = ReadCalls
	d.Severity = Error
	if d.Unknown {
		d.Severity = Skipped
	}
	return define(d)
}

// The names of the two services.
var (
	ExplainMisspelled = defineExplain(Definition{
		Code: "explain-misspelled", ExplainedBy: atSubject(CalledStopped),
		Headline: "The destination does not exist, but a similar name does",
		What:     "there is no service {service}{suggestion}", Remedy: "correct the name, or start the service",
	})
	ExplainSourceForwards = defineExplain(Definition{
		Code: "explain-source-forwards", Unknown: true, Headline: "The source is a mesh or terminating gateway",
		What: "{source} is a {kind}, which only forwards calls", Remedy: "name the calling service as the source",
	})
	ExplainSourceNotRunning = defineExplain(Definition{
		Code: "explain-source-not-running", Unknown: true, Headline: "The source has no proxy",
		What: "{source} has no registered proxy, so only the configuration is checked", Remedy: "start {source} with a proxy",
	})
)

// ExplainCallsFailed is for failed calls that have no finding, since the proxies have not reported a cause yet, or no longer do.
var ExplainCallsFailed = defineExplain(Definition{
	Code: "explain-calls-failed", Unknown: true, Headline: "No recent call has succeeded",
	What:   "all calls from {source} to {service} have failed in the last minute, and no proxy reports a cause",
	Remedy: "send a request, and run explain again in a minute",
})

// The ingress or API gateway that is the source.
var (
	ExplainGatewayNoEntry = defineExplain(Definition{
		Code: "explain-gateway-no-entry", Headline: "The gateway has no config entry",
		What: "{source} has no {kind} entry, so it has no listeners", Remedy: "its listeners are set in that entry (see docs/mesh/gateways.md)",
	})
	ExplainGatewayHidden = defineExplain(Definition{
		Code: "explain-gateway-hidden", Unknown: true, Headline: "The routes of the gateway are hidden",
		What: "the token may not read the routes of gateway {source}", Remedy: "use a token that may read these config entries",
	})
	ExplainGatewayNoListener = defineExplain(Definition{
		Code: "explain-gateway-no-listener", Headline: "The ingress gateway does not expose the service",
		What: "no listener of gateway {source} has the service {service}", Remedy: "add it to Listeners in the ingress-gateway",
	})
	ExplainGatewayNoRoute = defineExplain(Definition{
		Code: "explain-gateway-no-route", Headline: "The API gateway has no route to the service",
		What:   "gateway {source} has no working route to {service}",
		Remedy: "run lictor doctor, which lists the routes that are not accepted or not bound",
	})
	ExplainGatewayMismatch = defineExplain(Definition{
		Code: "explain-gateway-mismatch", Headline: "The request matches no host or route to the service",
		What:   "gateway {source} does not route this request to {service}: {mismatches}",
		Remedy: "compare the request with the gateway's hosts and routes",
	})
	ExplainListenersDiffer = defineExplain(Definition{
		Code: "explain-listeners-differ", Unknown: true, Headline: "Only some listeners or hosts forward the request",
		What: "the result differs between {first} and {second}: {problem}", Remedy: "{remedy_of_the_problem}",
	})
	ExplainRewritesDiffer = defineExplain(Definition{
		Code: "explain-rewrites-differ", Unknown: true, Headline: "Listeners or hosts forward different paths",
		What:   "the result differs between {first} and {second}: they rewrite the path differently",
		Remedy: "pass the request's Host with -header",
	})
	ExplainGatewayJWTMissing = defineExplain(Definition{
		Code: "explain-gateway-jwt-missing", Headline: "The gateway's route needs a JWT",
		What: "the gateway requires a JWT {requirement}", Remedy: "send the request with a JWT",
	})
	ExplainGatewayDotSegment = defineExplain(Definition{
		Code: "explain-gateway-dot-segment", Headline: "The gateway's rewrite would leave its directory",
		What:   "the gateway responds with 400: URLRewrite forms a dot segment",
		Remedy: "remove the dots after the route's prefix from the path",
	})
	ExplainGatewayNeedsSlash = defineExplain(Definition{
		Code: "explain-gateway-needs-slash", Headline: "The gateway's rewrite would bypass a route with a JWT",
		What: "the gateway responds with 400: the path needs a slash after {prefix}", Remedy: "correct the path",
	})
	ExplainCertificateInvalid = defineExplain(Definition{
		Code: "explain-certificate-invalid", Headline: "No certificate of the listener is valid",
		What: "the gateway certificate {problems}", Remedy: renewCertificate,
	})
	ExplainCertificateDoubtful = defineExplain(Definition{
		Code: "explain-certificate-doubtful", Unknown: true, Headline: "Some clients may not accept the listener's certificates",
		What: "the gateway certificate {problems}", Remedy: renewCertificate,
	})
)

const renewCertificate = "write the inline-certificate again, with a current chain"

// AddressAffectsOthers accompanies the advice to add a name or a name port. Calls past the mesh are observed only during a move.
const AddressAffectsOthers = "a new name applies to all callers with its port, and a new name port to all names at it: " +
	"calls that bypass the mesh today then need an intention, and a sidecar at their service"

// The address at which the source calls the destination. In an explanation, the remedy has the entries and settings for the pair.
var (
	ExplainNoAddress = defineExplain(Definition{
		Code: "explain-no-address", Headline: "The source has no address for the service",
		What: "{source} has neither a host name nor an upstream for {service}",
		Remedy: "add {service} to the calls of {source} in services.yaml. If they are not listed there, add it to Names in the " +
			"proxy-defaults (see docs/ecs/names.md)",
	})
	ExplainNamePortMissing = defineExplain(Definition{
		Code: "explain-name-port-missing", Headline: "The source does not listen on the port of the host name",
		What:   "the name {host} does not resolve to the mesh in the tasks of {source}: port {port} is not one of their name ports",
		Remedy: "deploy {source} with {port} as a name port (see docs/ecs/names.md)",
	})
	ExplainNameLacksPort = defineExplain(Definition{
		Code: "explain-name-lacks-port", Unknown: true, Headline: "The source has only some ports of the host name",
		What: "the name {host} may not resolve to the mesh in the tasks of {source}, which lack its port {port}: " +
			"it does if they had published it before, or nothing else resolves it",
		Remedy: "deploy {source} with {port} as a name port (see docs/ecs/names.md)",
	})
	ExplainNamePortCollision = defineExplain(Definition{
		Code: "explain-name-port-collision", Headline: "The source's application has the port of the host name",
		What:   "the name {host} does not resolve to the mesh in the tasks of {source}: port {port} belongs to their application",
		Remedy: `deploy {source} with {port} as a name port and listen = "loopback", or with an upstream (see docs/ecs/names.md)`,
	})
)

// Requests that an Envoy on the path rejects.
var (
	ExplainMalformedURL = defineExplain(Definition{
		Code: "explain-malformed-url", Headline: "The URL has a character that Envoy rejects",
		What: "{proxy} responds with 400 to {character} in the URL {url}", Remedy: "percent-encode it, in the request or in the rewrite",
	})
	ExplainNullInPath = defineExplain(Definition{
		Code: "explain-null-in-path", Headline: "The path cannot be normalized",
		What: "{proxy} responds with 400 to %00 in the path", Remedy: "send the value in the query or the body",
	})
	ExplainQueryWithoutType = defineExplain(Definition{
		Code: "explain-query-without-type", Headline: "A QUERY request has no Content-Type",
		What: "{proxy} responds with 400 to the method QUERY without Content-Type", Remedy: "send the request with that header",
	})
	ExplainConnectMethod = defineExplain(Definition{
		Code: "explain-connect-method", Headline: "Proxies do not forward CONNECT",
		What:   "{proxy} has no route for the method CONNECT",
		Remedy: "only the protocol tcp forwards it, under which {service} can have no routes and no rules for requests",
	})
	ExplainLowerCaseMethod = defineExplain(Definition{
		Code: "explain-lower-case-method", Headline: "The method is not in upper case",
		What: "{proxy} responds with 400 to the method {method}, because its rules name methods", Remedy: "send the method in upper case",
	})
	ExplainHiddenDotSegment = defineExplain(Definition{
		Code: "explain-hidden-dot-segment", Headline: "The path could bypass a rule",
		What: "{proxy} responds with 400 to {segment} in the path, because its rules name paths", Remedy: "send the path without dot segments",
	})
	ExplainPathSpelling = defineExplain(Definition{
		Code: "explain-path-spelling", Headline: "The path is another spelling of a restricted one",
		What:   "{proxy} rejects {path}, because an application can read it as a path that {restriction}",
		Remedy: "send the path without repeated slashes and escapes",
	})
	ExplainEscapedSlash = defineExplain(Definition{
		Code: "explain-escaped-slash", Headline: "The mesh entry rejects escaped slashes",
		What:   "Envoy responds with 400 to %2F or %5C in the path" + becauseOfSlashes + `"REJECT_REQUEST"`,
		Remedy: avoidEscapedSlashes,
	})
	ExplainEscapedSlashRedirect = defineExplain(Definition{
		Code: "explain-escaped-slash-redirect", Headline: "The mesh entry redirects escaped slashes",
		What:   "Envoy responds with 307 to %2F or %5C in the path" + becauseOfSlashes + `"UNESCAPE_AND_REDIRECT"`,
		Remedy: avoidEscapedSlashes,
	})
	ExplainUnderscoreHeader = defineExplain(Definition{
		Code: "explain-underscore-header", Headline: "The mesh entry rejects underscores in header names",
		What: "Envoy responds with 400 to the header {header}, " +
			`because the mesh config entry has HeadersWithUnderscoresAction = "REJECT_REQUEST"`,
		Remedy: "send the request without the header {header}",
	})
	ExplainDotSegment = defineExplain(Definition{
		Code: "explain-dot-segment", Headline: "The router's rewrite would leave its directory",
		What:   "the caller's proxy responds with 400, because PrefixRewrite would form a dot segment",
		Remedy: "remove the dots after the route's prefix from the path",
	})
	ExplainEnvoyVersion = defineExplain(Definition{
		Code: "explain-envoy-version", Unknown: true, Headline: "The result depends on the version of Envoy",
		What:   "the result depends on the version of Envoy, which explain does not know: one before 1.40 may {difference}",
		Remedy: "if all proxies on the path run Envoy 1.40, the other stages apply. Otherwise send the request to find out",
	})
	ExplainHeaderUnknown = defineExplain(Definition{
		Code: "explain-header-unknown", Unknown: true, Headline: "The result depends on a header that only the proxy knows",
		What:   "the result of {rule} depends on the header {header}, which a proxy or the client sets",
		Remedy: "pass its value with -header, or compare the rule with the header changes of the routes",
	})
)

const (
	becauseOfSlashes    = ", because the mesh config entry has PathWithEscapedSlashesAction = "
	avoidEscapedSlashes = "send the request without %2F or %5C in the path"
)

// The instances of the targets.
var (
	ExplainInstancesHidden = defineExplain(Definition{
		Code: "explain-instances-hidden", Unknown: true, Headline: "The instances of a target are hidden",
		What:   "the token may not read the instances of {target}",
		Remedy: "use a token with service:read on the service and node:read on its nodes",
	})
	ExplainProxyCannotRead = defineExplain(Definition{
		Code: "explain-proxy-cannot-read", Headline: "A proxy's token may not read a target",
		What: "{count} of {total} proxies of {proxy} may not read the instances of {target}, so they have no endpoint for it",
		Remedy: "give the token of these proxies, or that of their registration at an agent, service:read on {target} and its sidecars, " +
			"and node:read on their nodes; if the token of the registration is deleted or has expired, register them again; " +
			"the own token of a terminating gateway needs service:write on {target}",
	})
	ExplainNoInstance = defineExplain(Definition{
		Code: "explain-no-instance", ExplainedBy: atSubject(CalledStopped, CalledWithoutSidecar),
		Headline: "A target has no instance",
		What:     "no instance of {target} is in the mesh",
		Remedy:   "register an instance of {target} with a sidecar proxy",
	})
	ExplainNoHealthyInstance = defineExplain(Definition{
		Code: "explain-no-healthy-instance", Headline: "A target has no healthy instance",
		What:   "no instance of {target} is healthy",
		Remedy: "fix the failing checks of {target}",
	})
	ExplainTerminatingGatewayDown = defineExplain(Definition{
		Code: "explain-terminating-gateway-down", Headline: "The terminating gateway of a target has no healthy instance",
		What:   "no instance of {target} is {state}: it is behind the terminating gateway {gateway}",
		Remedy: "start a task of {gateway}, or fix its failing checks",
	})
	ExplainOtherDatacenter = defineExplain(Definition{
		Code: "explain-other-datacenter", Headline: "A target is in another datacenter",
		What:   "the target is in another datacenter, which is not supported",
		Remedy: "Datacenter in the service-resolver selects it; another cluster is reachable only as a peer",
	})
)

// Mesh gateways and peers.
var (
	ExplainMeshGatewaysHidden = defineExplain(Definition{
		Code: "explain-mesh-gateways-hidden", Unknown: true, Headline: "The mesh gateways are hidden",
		What:   "the token may not read the mesh gateways",
		Remedy: "use a token with service:read on the mesh gateways and node:read on their nodes",
	})
	ExplainNoMeshGateway = defineExplain(Definition{
		Code: "explain-no-mesh-gateway", Headline: "A partition has no healthy mesh gateway",
		What:   "this cluster has no healthy mesh gateway in partition {partition}",
		Remedy: "start a mesh gateway in that partition, or fix the failing checks of an existing one",
	})
	ExplainPeeringDisabled = defineExplain(Definition{
		Code: "explain-peering-disabled", Headline: "The servers do not peer",
		What: "peering is disabled", Remedy: "set peering.enabled = true on the servers",
	})
	ExplainNoPeering = defineExplain(Definition{
		Code: "explain-no-peering", Headline: "The peering does not exist", What: "partition {partition} has no peering {peer}",
		Remedy: "consul peering generate-token -name {quoted_peer}, and establish the peering in the other cluster",
	})
	ExplainPeeringPending = defineExplain(Definition{
		Code: "explain-peering-pending", Headline: "The peering is not established",
		What: "the peering {peer} is not established: its state is {state}", Remedy: "establish the peering",
	})
	ExplainNotExported = defineExplain(Definition{
		Code: "explain-not-exported", Headline: "The service is not exported to the peer",
		What: "{service} is not exported to peer {peer}", Remedy: "export the service", Command: exportCommand,
	})
	ExplainNotExportedByWildcard = defineExplain(Definition{
		Code: "explain-not-exported-by-wildcard", Headline: "The wildcard does not export a service without instances",
		What:   "{service} is not exported to peer {peer}: it has no instances, and the wildcard * exports only services with instances",
		Remedy: "export the service by name", Command: exportCommand,
	})
	ExplainPeerUnidentified = defineExplain(Definition{
		Code: "explain-peer-unidentified", Headline: "The mesh entry hides the callers of peers",
		What:   "the mesh config entry removes the X-Forwarded-Client-Cert header, so intentions cannot identify callers from peers",
		Remedy: "HTTP.SanitizeXForwardedClientCert in the mesh config entry decides that, for all services of the partition",
	})
	ExplainPeerToTerminatingGateway = defineExplain(Definition{
		Code: "explain-peer-to-terminating-gateway", Headline: "A peer calls an external service",
		What:   "{target} is behind a terminating gateway, which does not accept calls from peers",
		Remedy: "peers reach only instances with sidecar proxies",
	})
	ExplainPeerDoesNotExport = defineExplain(Definition{
		Code: "explain-peer-does-not-export", Headline: "The peer does not export the service",
		What: "peer {peer} does not export {target}, or has no such service", Remedy: explainInPeer,
	})
	ExplainPeerNoMeshGateway = defineExplain(Definition{
		Code: "explain-peer-no-mesh-gateway", Headline: "The peer has no healthy mesh gateway",
		What: "peer {peer} has no healthy mesh gateway", Remedy: explainInPeer,
	})
	ExplainPeerHealthUnknown = defineExplain(Definition{
		Code: "explain-peer-health-unknown", Unknown: true, Headline: "The peer has not reported the health of the service",
		What: "the health of the instances in peer {peer} is not known", Remedy: explainInPeer,
	})
	ExplainPeerNoHealthyInstance = defineExplain(Definition{
		Code: "explain-peer-no-healthy-instance", Headline: "The peer has no healthy instance",
		What: "no instance of {target} is healthy in peer {peer}", Remedy: explainInPeer,
	})
	ExplainPeerNoHealthySidecar = defineExplain(Definition{
		Code: "explain-peer-no-healthy-sidecar", Headline: "The peer has no healthy sidecar",
		What: "no sidecar of {target} is healthy in peer {peer}", Remedy: explainInPeer,
	})
	ExplainPeerDecides = defineExplain(Definition{
		Code: "explain-peer-decides", Unknown: true, Headline: "The intentions of the peer decide",
		What: "the result depends on the intentions of the peer cluster", Remedy: explainInPeer,
	})
)

const (
	exportCommand = "consul services export -partition {partition} -namespace {namespace} -name {name} -consumer-peers {peer}"
	explainInPeer = "run in the peer cluster: {explain_command}"
)

// The intentions of a target. {decision} names the intention and its rule.
var (
	ExplainIntentionsHidden = defineExplain(Definition{
		Code: "explain-intentions-hidden", Unknown: true, Headline: "The intentions of a target are hidden",
		What: "the token may not read the intentions of {target}", Remedy: "use a token with intention:read on the destination",
	})
	ExplainDeniedByDefault = defineExplain(Definition{
		Code: "explain-denied-by-default", Headline: "No intention allows the call, and the default is deny",
		What: "{decision}", Remedy: allowCalls, Command: "consul intention create -allow {source} {target}",
	})
	ExplainDeniedByIntention = defineExplain(Definition{
		Code: "explain-denied-by-intention", Headline: "An intention denies the call",
		What: "{decision}", Remedy: "override the intention {intention} for this pair: {create_command}",
	})
	ExplainPermissionsNeedHTTP = defineExplain(Definition{
		Code: "explain-permissions-need-http", ExplainedBy: atSubject(IntentionNeedsEnvoy),
		Headline: "An L7 intention denies a TCP service",
		What:     "{decision}; {target} uses TCP, so L7 permissions cannot be evaluated",
		Remedy:   `they need Protocol = "http", "http2" or "grpc" for {target}; one that its application does not use fails all calls`,
	})
	ExplainRequestDenied = defineExplain(Definition{
		Code: "explain-request-denied", ExplainedBy: atSubject(IntentionNeedsEnvoy),
		Headline: "The permissions of an intention deny the request",
		What:     "{decision}", Remedy: "add a rule to the intention {intention} that allows {method} {path}, before any rule that denies it",
	})
	ExplainJWTMissing = defineExplain(Definition{
		Code: "explain-jwt-missing", ExplainedBy: atSubject(IntentionNeedsEnvoy),
		Headline: "An intention needs a JWT",
		What:     "{decision}; the request has no JWT", Remedy: "send the request with a JWT {requirement}",
	})
	ExplainJWTUnverified = defineExplain(Definition{
		Code: "explain-jwt-unverified", Unknown: true, Headline: "The request's JWT decides",
		What:   "{decision}; it needs a JWT, and explain does not verify the Authorization header",
		Remedy: "use -jwt to assume a valid JWT {requirement}",
	})
)
