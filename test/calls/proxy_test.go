//go:build linux && (ci || release)

package calls

import "os"

// proxy is a way to run the mesh in tasks.
type proxy struct {
	name    string
	envoy   bool
	layer7  bool     // services have the protocol http or grpc, not tcp
	parses  []string // protocols in which it sees the end of a request
	retries bool     // it tries another instance if the application has closed its port
}

var proxies = []proxy{
	{name: "builtin", parses: []string{"http"}, retries: true},
	{name: "envoy-tcp", envoy: true},
	{name: "envoy-http", envoy: true, layer7: true, parses: []string{"http", "grpc"}, retries: true},
}

// flags returns the flags of lictor task-definition that choose the kind of task and its proxy.
func (p proxy) flags() []string {
	kind, envoy := "-kind=sidecar", "-proxy=envoy"
	if os.Getenv("LICTOR_TEST_KIND") == "dataplane" {
		kind, envoy = "-kind=dataplane", "-envoy-image=envoy"
	}
	if p.envoy {
		return []string{kind, envoy}
	}
	return []string{kind}
}
