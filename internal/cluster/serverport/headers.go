package serverport

// Headers of the server port. Other ports ignore them.
const (
	// HopsHeader counts the agents that forwarded a request.
	HopsHeader = "X-Lictor-Hops"

	// NotAppliedHeader marks the response to a request that changed nothing. The request may be repeated at any server.
	NotAppliedHeader = "X-Lictor-Not-Applied"

	// RequestIDHeader is the request ID in the audit trail of the first agent: a UUID.
	RequestIDHeader = "X-Lictor-Request-Id"

	// SourceHeader is the source of a forwarded request for limits (see limit.SourceOf). It is accepted only from
	// servers.
	SourceHeader = "X-Lictor-Source"

	// AuthorizerHeader is acl.Authorizer.Key of the permissions behind a response that a client agent may cache.
	AuthorizerHeader = "X-Lictor-Authorizer"

	// LoginHeader is in the response to an audited login: the authenticated identity as JSON of audit.Login.
	LoginHeader = "X-Lictor-Login"
)
