package finding

// What may cause the errors with which an application responds. These rows are for Recast.
var (
	RouteRewritesPath = defineCalls(Definition{
		Code: "route-rewrites-path", ExplainedBy: atEitherProxy(proxyDenies...),
		Headline: "{service} rejects requests whose path a route rewrites",
		What:     "{details}. Before they arrive, {changes}",
		Remedy:   "check that rewrite, also its slashes: 'lictor explain' shows the path that the application gets. Otherwise {remedy}",
		Plural:   "{headline}",
	})
	RouteChangesHeaders = defineCalls(Definition{
		Code: "route-changes-headers", ExplainedBy: atEitherProxy(proxyDenies...),
		Headline: "{service} rejects requests whose headers a route changes",
		What:     "{details}. Before they arrive, {changes}",
		Remedy:   "check whether {service} needs these headers as its callers send them. Otherwise {remedy}",
		Plural:   "{headline}",
	})
	UpstreamSuspected = defineCalls(Definition{
		Code: "upstream-suspected", Symptom: true, Headline: "{headline}, possibly because of an upstream",
		What:   "{details}. The mesh does not measure the results of its calls to {upstreams}",
		Remedy: "check the logs and the limits of these upstreams, in this order. Otherwise {remedy}",

		Threshold: "An upstream with about one new connection for each failed call is named first",
	})
)
