package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/lictor/lictor/internal/dev/freeport"
)

// least starts two Envoys with a minimal configuration: mutual TLS, and a rule that allows calls from web to api.
func (e envoys) least(s *process, app string) (pair, error) {
	var p pair
	ports, err := freeport.Take(2)
	if err != nil {
		return p, err
	}
	var roots struct{ Roots []struct{ RootCert string } }
	if _, err := s.call(http.MethodGet, "/v1/agent/connect/ca/roots", "", &roots); err != nil {
		return p, err
	}
	var trusted strings.Builder
	for _, r := range roots.Roots {
		trusted.WriteString(r.RootCert)
	}
	api, err := leafOf(s, "api")
	if err != nil {
		return p, err
	}
	web, err := leafOf(s, "web")
	if err != nil {
		return p, err
	}
	callee, caller := fmt.Sprintf("127.0.0.1:%d", ports[0]), fmt.Sprintf("127.0.0.1:%d", ports[1])
	p.addr = caller
	if p.both[0], err = e.static("api-least", callee, tlsOf("DownstreamTlsContext", api, trusted.String(), web), rule(web), app, ""); err != nil {
		return p, err
	}
	p.both[1], err = e.static("web-least", caller, "", "", callee, tlsOf("UpstreamTlsContext", web, trusted.String(), api))
	return p, err
}

const extension = "type.googleapis.com/envoy.extensions."

// tlsOf returns the transport socket for a connection between the owners of two leaf certificates.
func tlsOf(kind string, own leaf, trusted string, other leaf) string {
	demand := ""
	if kind == "DownstreamTlsContext" {
		demand = `"require_client_certificate":true,`
	}
	return fmt.Sprintf(`,"transport_socket":{"name":"tls","typed_config":{"@type":"%stransport_sockets.tls.v3.%s",%s"common_tls_context":{
		"tls_certificates":[{"certificate_chain":{"inline_string":%s},"private_key":{"inline_string":%s}}],
		"validation_context":{"trusted_ca":{"inline_string":%s},"match_typed_subject_alt_names":[{"san_type":"URI","matcher":{"exact":%q}}]}}}}`,
		extension, kind, demand, quoted(own.CertPEM), quoted(own.PrivateKeyPEM), quoted(trusted), other.ServiceURI)
}

// rule returns an RBAC filter that allows calls of one service.
func rule(who leaf) string {
	return fmt.Sprintf(`{"name":"rbac","typed_config":{"@type":"%sfilters.http.rbac.v3.RBAC","rules":{"policies":{"web":{"permissions":[{"any":true}],
		"principals":[{"authenticated":{"principal_name":{"safe_regex":{"regex":%q}}}}]}}}}},`, extension, "^"+who.ServiceURI+"$")
}

func quoted(text string) string {
	out, _ := json.Marshal(text) // text can always be encoded
	return string(out)
}

// static starts an Envoy that forwards requests from one address to another.
func (e envoys) static(name, from, public, rules, to, upstream string) (*process, error) {
	address := func(a string) string {
		host, port, _ := net.SplitHostPort(a)
		return fmt.Sprintf(`{"socket_address":{"address":%q,"port_value":%s}}`, host, port)
	}
	path := filepath.Join(e.dir, name+".json")
	if err := os.WriteFile(path, fmt.Appendf(nil, `{"static_resources":{
		"listeners":[{"address":%s,"filter_chains":[{"filters":[{"name":"http","typed_config":{
			"@type":"%sfilters.network.http_connection_manager.v3.HttpConnectionManager","stat_prefix":"http",
			"route_config":{"virtual_hosts":[{"name":"all","domains":["*"],"routes":[{"match":{"prefix":"/"},"route":{"cluster":"to"}}]}]},
			"http_filters":[%s{"name":"router","typed_config":{"@type":"%sfilters.http.router.v3.Router"}}]}}]%s}]}],
		"clusters":[{"name":"to","type":"STATIC","load_assignment":{"cluster_name":"to","endpoints":[{"lb_endpoints":[{"endpoint":{"address":%s}}]}]}%s}]}}`,
		address(from), extension, rules, extension, public, address(to), upstream), 0o600); err != nil {
		return nil, err
	}
	p := &process{cmd: exec.Command(e.envoy, "--config-path", path, "--disable-hot-restart", "--concurrency", "1", "--log-level", "error")}
	p.cmd.Stderr = os.Stderr
	return p, p.cmd.Start()
}
