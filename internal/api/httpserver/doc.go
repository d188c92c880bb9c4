// Package httpserver is the common base of the HTTP API routes. It is independent of subjects: each subject adds its rows to
// a common table (route.go). A handler decodes the request, calls an operation and encodes the response. Everything
// common happens once around the handler: path and method, limits, the caller, the scope, the datacenter, headers, and
// the mapping of errors to a status. Handlers contain no rules. A response without a permission check is not sent.
package httpserver
