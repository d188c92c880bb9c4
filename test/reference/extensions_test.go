//go:build ci || release

package reference

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/historyapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/mesh/taskowner"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/recovery"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// extension describes a route that Consul does not have. The route table has its permission.
type extension struct {
	methods, path        string // methods are separated by "|"
	summary, description string
	query                []parameter
	request, response    any               // values of the types of the bodies; request is nil without a body, response for raw bytes
	statuses             map[string]string // other statuses that have the response as their body
	stream               bool              // the response has a JSON object on each line
}

// parameter is a query parameter.
type parameter struct {
	name, description string
	value             any // of the parameter's type; nil is a string
	required          bool
}

// undocumentedInConsul are routes that Consul serves, but that its reference does not list.
var undocumentedInConsul = []string{
	"GET /debug/pprof/{profile}", "DELETE /v1/config/{entry_kind}", "GET /v1/imported-services", "POST /v1/internal/acl/authorize",
}

func findExtension(r httpserver.Route) *extension {
	for i, e := range extensions {
		if e.path == r.Path && slices.Contains(strings.Split(e.methods, "|"), r.Method) {
			return &extensions[i]
		}
	}
	return nil
}

const serviceForms = "`name`, `namespace/name` or `partition/namespace/name`"

var (
	peerParameter       = parameter{name: "peer", description: "Read the services that this peer exports."}
	observedDestination = parameter{name: "destination", description: "The called service. Default: all."}
)

var extensions = []extension{
	{
		methods: "GET", path: "/v1/connect/explain", summary: "Trace a request",
		description: "Follows a request through routes, splits, failover and intentions, as `consul connect explain` does.",
		query: []parameter{
			{name: "source", required: true, description: "The calling service: " + serviceForms + "."},
			{name: "destination", required: true, description: "The called service, in the same forms."},
			{name: "source-peer", description: "The peer of the source."},
			{name: "destination-peer", description: "The peer of the destination."},
			{name: "method", description: "The HTTP method, which is case-sensitive. Default: `GET`."},
			{name: "path", description: "The path, as the source sends it. Default: `/`."},
			{name: "query", description: "The query string."},
			{name: "header", value: []string{}, description: "A header, as `Name:value`. Repeatable."},
			{name: "jwt", description: "If present, the request has a valid JSON web token."},
		},
		response: proxyapi.Explanation{},
	},
	{
		methods: "GET", path: "/v1/connect/unreachable", summary: "List calls that cannot arrive",
		description: "Explains the calls from a partition that an intention allows by name or that were observed. Returns those whose " +
			"source has no address for the destination, or whose destination has no instance.",
		response: []proxyapi.Unreachable{},
	},
	{
		methods: "GET", path: "/v1/connect/problems", summary: "List causes of failing calls",
		description: "Returns the findings of a partition, one for each problem, with a remedy and its effects.",
		query: []parameter{
			{name: "service", description: "Only calls from and to this service. If the cause is elsewhere, `Origin` names it."},
			{name: "effects", description: "If present, the findings that follow from another one are listed too."},
		},
		response: []finding.CallProblem{},
	},
	{
		methods: "GET", path: "/v1/connect/instances/{service...}", summary: "Read traffic by instance",
		description: "Returns a service's calls, errors and latency of the last minute, by instance, revision and subset.",
		response:    trafficapi.ServiceFigures{},
	},
	{
		methods: "GET", path: "/v1/connect/requests/{service...}", summary: "Read statuses and failing requests",
		description: "Returns the exact statuses of a service's requests in the last minute, by caller and by revision. With the setting " +
			"`request_paths` it also returns the requests that have failed. For those, the anonymous token and one that may write " +
			"another service or a node also need `operator:read`.",
		response: requesttable.Tables{},
	},
	{
		methods: "GET", path: "/v1/connect/map", summary: "Read the service map",
		description: "Returns services, intentions and the calls of the last hour. The calls of load balancers are only in " +
			"`LoadBalancers`. `?ns=*` covers the partition.",
		query: []parameter{
			{name: "service", description: "Only calls from and to this service."},
			{name: "most", value: 0, description: "Group the services if there are more than this."},
			{name: "group", description: "The group whose services are still listed individually."},
			{name: "major", description: "If present, a blocking query returns early only for a change of services or config entries, " +
				"a failed node, or the failure of a service's last healthy instance."},
		},
		response: trafficapi.ServiceMap{},
	},
	{
		methods: "GET", path: "/v1/connect/traffic", summary: "Read current traffic",
		description: "Returns the calls, errors and latency of a partition, with the measured calls of load balancers.",
		query:       []parameter{{name: "services", description: "If present, add the figures of each service."}},
		response:    trafficapi.Traffic{},
	},
	{
		methods: "GET", path: "/v1/connect/traffic/history", summary: "Read traffic history",
		description: "Returns the traffic of a partition by minute.", response: trafficapi.TrafficHistory{},
		query: []parameter{{name: "day", description: "If present, return the last day in steps of ten minutes, instead of the last hour."}},
	},
	{
		methods: "GET", path: "/v1/connect/traffic/history/{service...}", summary: "Read traffic history of a service",
		description: "Returns the traffic of a service by minute, and its changes of the last day.",
		query:       []parameter{{name: "day", description: "If present, return the last day in steps of ten minutes."}},
		response:    trafficapi.TrafficHistory{},
	},
	{
		methods: "GET", path: "/v1/connect/intentions/observed", summary: "List observed calls",
		description: "Returns which services have called which. `?ns=*` covers the partition.",
		query:       []parameter{observedDestination}, response: observed.List{},
	},
	{
		methods: "GET", path: "/v1/connect/intentions/suggest", summary: "Suggest intentions",
		description: "Returns intentions that allow the observed calls. It writes nothing.",
		query: []parameter{
			observedDestination,
			{name: "over-wildcard-deny", value: false, description: "Also allow calls that a wildcard intention denies."},
		},
		response: intention.Suggestion{},
	},
	{
		methods: "GET", path: "/v1/connect/intentions/preview", summary: "Preview an intention",
		description: "Returns the recent and observed calls that a change would deny.",
		query: []parameter{
			{name: "action", required: true, description: "`allow`, `deny`, `delete`, or `enforce` to end audit mode."},
			{name: "destination", required: true, description: "The called service: " + serviceForms + "."},
			{name: "source", description: "The calling service. Required except with `enforce`."},
			{name: "source-peer", description: "The peer of the source."},
			{name: "sg", description: "The sameness group of the source."},
		},
		response: trafficapi.Preview{},
	},
	{
		methods: "GET", path: "/v1/connect/intentions/mode", summary: "List intention modes",
		description: "Returns the destinations that set `audit` or `enforce`.", response: []configapi.DestinationMode{},
	},
	{
		methods: "PUT", path: "/v1/connect/intentions/mode", summary: "Set the intention mode",
		description: "Sets the `Mode` of a destination to `audit` or `enforce`.",
		query:       []parameter{{name: "destination", required: true, description: "The service, or `*`."}},
		request:     struct{ Mode configentry.Mode }{}, response: true,
	},
	{
		methods: "GET", path: "/v1/connect/intentions/denials", summary: "Preview audit mode",
		description: "Returns the denials that audit mode for a destination would suspend, and the exact ones, which stay.",
		query:       []parameter{{name: "destination", required: true, description: "The service, or `*`."}},
		response:    intention.Denials{},
	},
	{
		methods: "GET", path: "/v1/connect/intentions/default-deny", summary: "Check default deny",
		description: "Returns whether the services of the namespace deny all calls that no intention allows, as `consul intention status` does.",
		response:    intention.DefaultDeny{},
	},
	{
		methods: "PUT", path: "/v1/config-txn", summary: "Write config entries atomically",
		description: "Applies all operations or none: at most 10,000 in 4 MiB. `Verb` is `set`, `delete`, or `check`, which only " +
			"compares `Index` and needs read permission. Failed operations cause status 409 with `Errors`.",
		query: []parameter{{
			name: "dry-run", value: false,
			description: "Only validate, with read permissions, and list the observed calls that would be `Denied`.",
		}, {
			name: "authorize", value: false, description: "A dry run needs the permissions to write.",
		}, {
			name: "steps", value: false, description: "A dry run returns `Steps`, and a write `Indexes`.",
		}},
		request: []configentry.TxnOp{}, response: configentry.TxnResult{},
		statuses: map[string]string{"409": "An operation failed, and nothing was written."},
	},
	{
		methods: "PUT", path: "/v1/agent/connect/calls", summary: "Report calls",
		description: "Proxies report their call counts and their status with it.", request: callstats.Report{}, response: true,
	},
	{
		methods: "GET", path: "/v1/agent/connect/proxy", summary: "Stream a proxy configuration",
		description: "Sends the built-in proxy a line of JSON after each change. The content of the lines is internal.",
		query: []parameter{
			{name: "id", description: "The ID of a registered proxy. Either this or `service` is required."},
			{name: "service", description: "The service of an unregistered proxy. At a server, it can be in any partition."},
			{name: "upstream", value: []string{}, description: "An upstream of an unregistered proxy. Repeatable."},
			{name: "csr", required: true, description: "A certificate signing request in PEM."},
			{name: "acks", description: "A random ID for the stream, if the proxy acknowledges its configuration."},
		},
		response: object{}, stream: true,
	},
	{
		methods: "PUT", path: "/v1/agent/connect/proxy/ack", summary: "Acknowledge a proxy configuration",
		description: "The built-in proxy reports which configuration of its stream it has applied.", request: proxycfg.Ack{}, response: true,
	},
	{
		methods: "GET", path: "/v1/connect/ca/rotation", summary: "Read the progress of a CA rotation",
		description: "Returns the phase, what is behind, and how long the servers can sign without the provider.", response: meshca.Status{},
	},
	{
		methods: "PUT", path: "/v1/connect/ca/rotation", summary: "Cancel or continue a CA rotation",
		description: "Also ends the trust in earlier roots. Responds 409 if the phase does not allow the action.",
		request:     caapi.RotationChange{}, response: true,
	},
	{
		methods: "GET", path: "/v1/operator/security", summary: "Review security",
		description: "Returns the servers' part of `lictor doctor -security`. A partition in which the token cannot read all ACLs, " +
			"nodes, services and intentions is reported as not checked.",
		response: review.Report{},
	},
	{
		methods: "GET", path: silence.Path, summary: "List silences",
		description: "Returns the silences that have not expired, of a namespace or with `ns=*` of the partition.",
		response:    []silence.Silence{},
	},
	{
		methods: "PUT", path: silence.Path + "/{service...}", summary: "Silence a service",
		description: "Keeps the service's problems from raising an alarm, as `lictor silence` does. It replaces an earlier silence.",
		request:     silence.Request{}, response: silence.Silence{},
	},
	{
		methods: "DELETE", path: silence.Path + "/{service...}", summary: "End a silence",
		description: "Fails with 400 if the service has none.", response: true,
	},
	{
		methods: "GET", path: "/v1/connect/revocations", summary: "List revocations",
		description: "Returns the revoked tasks, services and people, and the proxies that are not known to refuse the certificates.",
		response:    revocation.List{},
	},
	{
		methods: "GET", path: "/v1/connect/revocations/task/{task...}", summary: "Preview the revocation of a task",
		description: "Returns what a PUT would do. The task is an ID, at least its first 8 digits, an ARN, or the ID of its instance.",
		response:    revocation.Plan{},
	},
	{
		methods: "PUT", path: "/v1/connect/revocations/task/{task...}", summary: "Revoke a task",
		description: "Revokes the certificates of a task, deletes its tokens and instances, and denies its logins.",
		request:     revocation.Options{}, response: revocation.Plan{},
	},
	{
		methods: "GET", path: "/v1/connect/revocations/service/{service...}", summary: "Preview the revocation of a service",
		description: "Returns what a PUT would do.", response: revocation.Plan{},
	},
	{
		methods: "PUT", path: "/v1/connect/revocations/service/{service...}", summary: "Revoke a service",
		description: "Renews the certificates of a service. After the response, the leader waits for that and revokes the earlier ones.",
		request:     revocation.Options{}, response: revocation.Plan{},
	},
	{
		methods: "GET", path: "/v1/connect/revocations/person/{person...}", summary: "Preview the revocation of a person",
		description: "Returns what a PUT would do, and the secrets that would outlast it.", response: revocation.PersonPlan{},
	},
	{
		methods: "PUT", path: "/v1/connect/revocations/person/{person...}", summary: "Revoke a person",
		description: "Deletes the tokens of a person's logins, and denies further logins.",
		request:     revocation.PersonOptions{}, response: revocation.PersonPlan{},
	},
	{
		methods: "DELETE", path: "/v1/connect/revocations/person/{person...}", summary: "Admit a revoked person",
		description: "Lets the person log in again.", response: revocation.PersonPlan{},
	},
	{
		methods: "PUT", path: "/v1/snapshot/plan", summary: "Preview a restore",
		description: "Accepts the archive of a snapshot as the body, and returns whom a restore would admit again. " +
			"`PUT /v1/snapshot` returns the same with the header `Prefer: return=representation`.",
		response: recovery.RestoreReport{},
	},
	{
		methods: "GET", path: "/v1/operator/backup", summary: "Read the state of the bucket",
		description: "Writes that got NOT_SAVED are in the bucket once SavedIndex has reached DueIndex.", response: recovery.Backup{},
	},
	{
		methods: "GET", path: "/v1/connect/envoy/{service...}", summary: "Read a task's Envoy",
		description: "Returns the clusters, rejected resources and counters of a running Envoy, which its task reads on request.",
		query:       []parameter{{name: "task", description: "The ARN of the task, or the start of its ID. The default is the newest task."}},
		response:    proxyapi.TaskEnvoy{},
	},
	{
		methods: "GET", path: "/v1/connect/proxies/unsynced", summary: "List proxies that are behind",
		description: "Returns the proxies of all partitions that have not acknowledged their current configuration.",
		response:    []proxycfg.SyncStatus{},
	},
	{
		methods: "GET", path: "/v1/health/services", summary: "Summarize the health of services",
		description: "Returns a summary of each service's instances. `?ns=*` covers the partition.",
		query:       []parameter{peerParameter}, response: []catalog.ServiceSummary{},
	},
	{
		methods: "GET", path: "/v1/catalog/search", summary: "Search instances",
		description: "Returns the first matching instances, without sidecars. `?ns=*` covers the partition.",
		query:       []parameter{{name: "text", description: "Part of an ID, address or metadata value; case-insensitive."}},
		response:    []catalogapi.FoundInstance{},
	},
	{
		methods: "GET", path: "/v1/catalog/changes", summary: "List recent changes",
		description: "Returns the latest changes of all services, newest first. `?ns=*` covers the partition.",
		response:    historyapi.Answer{},
	},
	{
		methods: "GET", path: "/v1/catalog/changes/{service...}", summary: "List recent changes of a service",
		description: "Returns the latest changes of its instances, checks, config entries and intentions.", response: historyapi.Answer{},
	},
	{
		methods: "GET", path: "/v1/internal/service-virtual-ip/{service...}", summary: "Read a virtual IP",
		description: "Returns the address of a service for transparent proxies, or null for an unknown service.",
		query:       []parameter{peerParameter}, response: &catalogapi.ServiceVirtualIP{},
	},
	{
		methods: "GET", path: "/v1/internal/services-at/{address}", summary: "Find services by address",
		description: "Returns the services with an instance at an IP address, for reverse DNS.", response: []configentry.Service{},
	},
	{
		methods: "POST", path: "/v1/acl/explain", summary: "Explain a permission",
		description: "Returns whether a token has a permission, and the deciding rules. Without `AccessorID` it is the caller's token.",
		request:     aclapi.ExplainRequest{}, response: aclapi.Explanation{},
	},
	{
		methods: "POST|PUT", path: "/v1/acl/token/renew", summary: "Renew a token",
		description: "Extends the caller's login token by its auth method's `MaxTokenTTL`, up to `MaxTokenLifetime` after the login.",
		response:    acl.Token{},
	},
	{
		methods: "GET", path: "/v1/acl/uses", summary: "List permission checks",
		description: "Returns the permission checks that the responding server recorded, by accessor ID.",
		query:       []parameter{{name: "accessor", value: []string{}, description: "The accessor ID of a token. Repeatable."}},
		response:    map[string][]acl.Use{},
	},
	{
		methods: "GET", path: "/v1/acl/token/{accessor}/suggestion", summary: "Suggest a policy",
		description: "Returns the rules that cover what a token has used, its denied requests and its unused rules.",
		query:       []parameter{{name: "since", description: "An RFC 3339 time. Default: one hour ago."}},
		response:    aclapi.Suggestion{},
	},
	{
		methods: "POST", path: "/v1/acl/policy-preview/{policy_id}", summary: "Preview a policy",
		description: "Returns the requests of the last hour that the new `Rules` would have denied. It writes nothing.",
		request:     acl.Policy{}, response: aclapi.Preview{},
	},
	{
		methods: "POST|PUT", path: "/v1/acl/login/explain", summary: "Explain a login",
		description: "A dry run of a login with a `BearerToken`, or with the attributes of an `Identity`. It creates no token.",
		request:     loginapi.LoginExplain{}, response: loginapi.LoginSteps{},
	},
	{
		methods: "GET", path: "/v1/acl/login/{login}", summary: "Read a denied login",
		description: "Returns why a login of the last hour was denied. Its ID is in the response header `X-Lictor-Login-Id`.",
		response:    loginapi.DeniedLogin{},
	},
	{
		methods: "GET", path: "/v1/acl/login-audience/{auth_method}", summary: "Read the login audience",
		description: "Returns the server ID for logins with an auth method, and the audience that a web identity token needs.",
		response:    authmethod.RequiredAudience{},
	},
	{
		methods: "GET", path: "/v1/acl/login-tasks", summary: "List the roles of running tasks",
		description: "Returns the registered tasks that have logged in with an IAM role, and predicts their next logins.",
		response:    []taskrole.RunningTask{},
	},
	{
		methods: "GET", path: "/v1/acl/login-proof/{accessor}", summary: "Prove that the cluster has a token",
		description: "Shows that this cluster has issued a token of `lictor login`, before a client sends its secret.",
		query:       []parameter{{name: "nonce", description: "A random value of the client."}}, response: people.TokenProof{},
	},
	{
		methods: "GET", path: "/v1/operator/attention", summary: "List cluster problems",
		description: "Returns the problems that the overview of the web UI shows, by kind, the most urgent first.",
		query: []parameter{
			{name: "calls", description: "If present, the kind `calls` has all its findings in `Calls`, and lacks most of its advice."},
		},
		response: []attentionapi.Concern{},
	},
	{
		methods: "GET", path: "/v1/operator/expirations", summary: "List upcoming expiries",
		description: "Returns the certificates and tokens that expire next.", response: attentionapi.Expirations{},
	},
	{
		methods: "GET", path: "/v1/operator/lasting-errors", summary: "List lasting errors",
		description: "Returns the errors of all partitions for which the alarms fire. Those that the token may not read are omitted.",
		response:    lasting.Report{},
	},
	{
		methods: "PUT", path: "/v1/operator/import-status", summary: "Report the status of an import",
		description: "`lictor import consul` reports with it what it cannot copy. The leader keeps the report in memory, for the overview.",
		request:     attentionapi.ImportStatus{}, response: true,
	},
	{
		methods: "PUT", path: "/v1/operator/controller-status", summary: "Report a controller's round",
		description: "A controller reports with it its last round and the failed tasks of its ECS cluster, for the overview. " +
			"`controller:write` on that cluster is also sufficient.",
		request: ecsstatus.Report{}, response: true,
	},
	{
		methods: "GET", path: "/v1/controller/tasks/{cluster...}", summary: "List the tasks of an ECS cluster",
		description: "Returns the tasks that have a login token or an instance. The cluster is an ARN. " +
			"For all routes of controllers, `acl:write` is also sufficient.",
		response: ecsstatus.Inventory{},
	},
	{
		methods: "PUT", path: "/v1/controller/cleanup/{cluster...}", summary: "Remove a stopped task",
		description: "Deletes the login tokens and the instances of a task of this ECS cluster.",
		request:     ecsstatus.CleanupRequest{}, response: ecsstatus.Removed{},
	},
	{
		methods: "PUT", path: "/v1/controller/node/{cluster...}", summary: "Create the node of an ECS cluster",
		description: "Registers the node that the cluster's tasks share, unless it exists.", request: ecsstatus.NodeRequest{}, response: true,
	},
	{
		methods: "PUT", path: "/v1/controller/namespace/{cluster...}", summary: "Create a namespace for tasks",
		description: "Creates a namespace with the default policy `cross-namespace-read`, and an empty role for terminating gateways. " +
			"What exists is not changed.",
		request: ecsstatus.NamespaceRequest{}, response: true,
	},
	{
		methods: "PUT", path: "/v1/controller/deployments/{cluster...}", summary: "Report the deployments of an ECS cluster",
		description: "Stores the deployments that have changed, and returns the unfinished ones. They set the weights of this cluster's " +
			"tasks.",
		request: deployment.Report{}, response: deployment.Orders{},
	},
	{
		methods: "PUT", path: "/v1/controller/load-balancers/{cluster...}", summary: "Report the load balancers of an ECS cluster",
		description: "Replaces the ports at which load balancers call this cluster's tasks. The servers keep them in memory, and show " +
			"which of these calls are not measured.",
		request: ecsstatus.LoadBalancerReport{}, response: true,
	},
	{
		methods: "PUT", path: "/v1/controller/targets/{cluster...}", summary: "Report the targets of an ECS cluster",
		description: "Replaces what load balancers say of this cluster's tasks. A new task of a reported service is on standby until its " +
			"target is healthy.",
		request: deployment.TargetReport{}, response: true,
	},
	{
		methods: "PUT", path: "/v1/controller/services/{cluster...}", summary: "Report the task counts of an ECS cluster",
		description: "Replaces the desired and running counts of this cluster's ECS services, which the servers compare with the " +
			"registered tasks. An empty report changes nothing. The response names the ECS services that have had a task in the mesh.",
		request: ecsstatus.ServiceReport{}, response: ecsstatus.KnownServices{},
	},
	{
		methods: "PUT", path: "/v1/controller/addresses/{cluster...}", summary: "Report the task addresses of an ECS cluster",
		description: "Replaces the addresses of this cluster's tasks. The leader keeps them in memory, and adds the owner to the " +
			"observed callers and destinations that have no sidecar.",
		request: taskowner.Report{}, response: taskowner.Result{},
	},
	{
		methods: "PUT", path: "/v1/controller/sidecars/{cluster...}", summary: "Report the sidecars of an ECS cluster",
		description: "Replaces the addresses at which ECS has this cluster's sidecars. The leader keeps them in memory for two " +
			"minutes, and the servers relay calls to no others.",
		request: taskaddress.Report{}, response: true,
	},
	{
		methods: "CONNECT", path: "/v1/connect/relay/{caller}", summary: "Relay a connection to a sidecar",
		description: "Connects to port 20000 of a task, if an intention allows the caller and the controller has reported the task's " +
			"address. After status 200 the connection carries the bytes of mutual TLS, until either side closes it, or the token or " +
			"the intention is gone. It needs a server, and HTTP/1.1. `lictor run` uses it.",
		query: []parameter{
			{name: "node", description: "The node of the sidecar.", required: true},
			{name: "id", description: "The service ID of the sidecar.", required: true},
			{name: "instance-ns", description: "The namespace of the sidecar. Default: that of the caller."},
		},
	},
	{
		methods: "GET", path: "/v1/connect/deployments", summary: "List deployments",
		description: "Returns the latest deployment of each ECS service with the calls to its revisions, the newest first. " +
			"One that has ended is kept for a day.",
		response: []deployment.View{},
	},
	{
		methods: "GET", path: "/v1/connect/deployments/{service...}", summary: "List the deployments of a service",
		description: "Returns the deployments of the ECS services whose tasks have registered this service, the newest first.",
		response:    []deployment.View{},
	},
	{
		methods: "DELETE", path: "/v1/operator/import-status", summary: "Remove the status of an import",
		description: "Removes the report of an import that has ended from the overview.", response: true,
	},
	{
		methods: "GET", path: "/v1/operator/quorum", summary: "Check the quorum",
		description: "Contacts every server and reports its raft state. It works without a leader.", response: attentionapi.Quorum{},
	},
	{
		methods: "GET", path: "/v1/operator/certificate-faults", summary: "Check the servers' certificates",
		description: "Lists the living servers whose certificate for the server port the responding server rejects, including its own. " +
			"It works without a leader, and is empty if that port accepts plaintext, or if the leader is the only server.",
		response: []attentionapi.CertificateFault{},
	},
	{
		methods: "POST", path: "/v1/operator/raft/verify", summary: "Compare the state of servers",
		description: "Compares the servers' state hashes, and starts the repair of servers in the minority.", response: statecheck.Report{},
	},
	{
		methods: "GET", path: "/v1/status/ready", summary: "Check readiness",
		description: "A health check for load balancers: status 200 while the agent can serve reads, else 503.",
		response:    struct{ Ready bool }{}, statuses: map[string]string{"503": "The agent has no leader or no server."},
	},
}
