package audit

import (
	"fmt"
	"slices"
	"strings"
)

// pattern matches operations. It has an optional HTTP method, followed by an endpoint with a leading slash or the name
// of an operation. A trailing star matches any rest. A method alone matches all its requests.
type pattern struct {
	method, text string
	path, prefix bool // text is an endpoint; text is a prefix
}

// parsePattern parses "GET", "GET /v1/kv/*", "acl.token.*" or "*".
func parsePattern(s string) (pattern, error) {
	var p pattern
	first, rest, both := strings.Cut(s, " ")
	switch {
	case both:
		p.method, p.text = first, rest
	case isMethod(first):
		p.method, p.text = first, "*"
	default:
		p.text = first
	}
	if both && !isMethod(first) || p.text == "" || strings.ContainsAny(p.text, " \t") {
		return p, fmt.Errorf("invalid include or exclude pattern %q: use a request such as \"GET /v1/kv/*\", "+
			"or an operation name such as \"acl.token.*\"", s)
	}
	p.path = p.text[0] == '/'
	p.text, p.prefix = strings.CutSuffix(p.text, "*")
	if strings.Contains(p.text, "*") {
		return p, fmt.Errorf("%q may only have * at its end", s)
	}
	return p, nil
}

func isMethod(s string) bool {
	return s != "" && strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

func (p pattern) matches(r *Request) bool {
	if p.method != "" && p.method != r.Method {
		return false
	}
	on := r.Action
	if p.path {
		on = r.Endpoint
	}
	return on == p.text || p.prefix && strings.HasPrefix(on, p.text)
}

func (p pattern) isMethodOnly() bool { return p.method != "" && p.text == "" }

// leafAction is a GET that issues a certificate, so a sink that excludes all reads still gets it. It is not mandatory, since an
// application may poll it.
const leafAction = "agent.connect.ca.leaf"

// AcceptedReports in Sink.Exclude omits the status reports that succeed.
const AcceptedReports = "accepted-reports"

// statusReports are the periodic requests that only carry observations. A controller's reports of deployments and targets are not
// among them, since they set the weights of tasks.
var statusReports = []string{
	"proxy.report", "agent.connect.calls",
	"controller.addresses.report", "controller.load_balancers.report", "controller.services.report", "controller.sidecars.report",
}

// filter selects the operations of a sink.
type filter struct {
	include, exclude     []pattern
	omitsAcceptedReports bool
}

func newFilter(include, exclude []string) (filter, error) {
	f := filter{omitsAcceptedReports: slices.Contains(exclude, AcceptedReports)}
	for _, list := range []struct {
		from []string
		to   *[]pattern
	}{{include, &f.include}, {exclude, &f.exclude}} {
		for _, s := range list.from {
			p, err := parsePattern(s)
			if err != nil {
				return f, err
			}
			*list.to = append(*list.to, p)
		}
	}
	return f, nil
}

// wants reports whether r is included and not excluded. An empty include list matches everything.
func (f *filter) wants(r *Request) bool {
	in := len(f.include) == 0
	for _, p := range f.include {
		in = in || p.matches(r)
	}
	for _, p := range f.exclude {
		if r.Action == leafAction && p.isMethodOnly() {
			continue
		}
		in = in && !p.matches(r)
	}
	return in
}

// wantsOnlyFailure reports whether r is wanted, but only if it is denied or fails.
func (f *filter) wantsOnlyFailure(r *Request) bool {
	return f.omitsAcceptedReports && slices.Contains(statusReports, r.Action) && f.wants(r)
}

// isMandatory reports whether every sink gets an operation, whatever its filter. These are reads, which most sinks exclude, but they
// return credentials.
func isMandatory(r *Request, auth *Auth) bool {
	switch r.Action {
	case "snapshot.save":
		return true
	case "acl.token.list", "acl.token.read":
		_, redacted := r.Query["redact"]
		return auth != nil && auth.Person && !redacted
	case "query.list", "query.read", "query.explain":
		return auth != nil && auth.Person
	}
	return false
}
