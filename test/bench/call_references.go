package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
)

// The files that nginx serves.
const (
	smallFile  = "kibibyte"
	mediumFile = "16-kibibytes"
	largeFile  = "mebibyte"
)

// Without a master process nginx keeps its user, who can read the files.
const nginxConfig = `daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 4096; }
http {
  access_log off;
  keepalive_requests 1000000000;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  server { listen %s; root www; }
}
`

const haproxyConfig = `global
  nbthread %d
  maxconn 1000
defaults
  mode tcp
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen proxy
  bind %s %s
  server next %s %s
`

// hop is one proxy of a pair with mutual TLS.
type hop struct {
	listen, next int
	inbound      bool
	pair, roots  string // files: the certificate with its key, and the CA
	threads      int
}

// startReferences starts nginx, and the pairs of proxies that the mesh is compared with.
func (f *fleet) startReferences(app int) ([]callPath, error) {
	if err := f.startNginx(app); err != nil {
		return nil, err
	}
	paths, err := f.startReferencesOf(meshPairs, app)
	return append([]callPath{{label: direct, address: loopback(app)}}, paths...), err
}

// startReferencesOf starts the references of some pairs, with one thread and with two. They have certificates of the mesh.
func (f *fleet) startReferencesOf(pairs []meshPair, app int) (paths []callPath, err error) {
	var leaf struct{ CertPEM, PrivateKeyPEM string }
	var ca struct{ Roots []struct{ RootCert string } }
	if err := errors.Join(f.servers.operator(f.ctx, "GET", "/v1/agent/connect/ca/leaf/"+calleeName, nil, &leaf),
		f.servers.operator(f.ctx, "GET", "/v1/connect/ca/roots", nil, &ca)); err != nil {
		return nil, err
	}
	pair, pairErr := f.writeFile("pair.pem", leaf.CertPEM+leaf.PrivateKeyPEM)
	roots, err := f.writeFile("roots.pem", ca.Roots[0].RootCert)
	if err = errors.Join(err, pairErr); err != nil {
		return nil, err
	}
	for _, p := range pairs {
		for i, label := range []string{p.reference + oneThread, p.reference} {
			path, err := f.startReferencePair(p, hop{next: app, inbound: true, pair: pair, roots: roots, threads: i + 1})
			if err != nil {
				return nil, err
			}
			path.label = label
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// startReferencePair starts the called proxy, which has yet to get its port, and one that calls it.
func (f *fleet) startReferencePair(p meshPair, called hop) (path callPath, err error) {
	ports, err := freeport.Take(2)
	if err != nil {
		return path, err
	}
	caller := called
	caller.listen, caller.next, caller.inbound = ports[0], ports[1], false
	called.listen = ports[1]
	for _, h := range []hop{caller, called} {
		pid, err := f.startReference(p, h)
		if err != nil {
			return path, err
		}
		path.processes = append(path.processes, pid)
	}
	path.address = loopback(caller.listen)
	return path, nil
}

func (f *fleet) startNginx(port int) error {
	if err := os.Mkdir(filepath.Join(f.dir, "www"), 0o700); err != nil {
		return err
	}
	for name, content := range map[string]string{
		"www/" + smallFile: strings.Repeat("x", 1<<10), "www/" + largeFile: strings.Repeat("x", mebibyte),
		"www/" + mediumFile: strings.Repeat("x", 16<<10), "nginx.conf": fmt.Sprintf(nginxConfig, loopback(port)),
	} {
		if _, err := f.writeFile(name, content); err != nil {
			return err
		}
	}
	_, err := f.startProgram("nginx", "-p", f.dir, "-c", "nginx.conf", "-e", "stderr")
	return err
}

func (f *fleet) startReference(p meshPair, h hop) (pid int, err error) {
	if p.envoy {
		config, err := json.Marshal(h.envoyConfig(p.protocol))
		if err != nil {
			return 0, err
		}
		return f.startProgram(f.envoy, "--config-yaml", string(config), "--concurrency", fmt.Sprint(h.threads),
			"--disable-hot-restart", "-l", "error")
	}
	accept, connect := "", fmt.Sprintf("ssl crt %q ca-file %q verify required", h.pair, h.roots)
	if h.inbound {
		accept, connect = connect, accept
	}
	config := fmt.Sprintf(haproxyConfig, h.threads, loopback(h.listen), accept, loopback(h.next), connect)
	file, err := f.writeFile(fmt.Sprint("haproxy-", h.listen), config)
	if err != nil {
		return 0, err
	}
	return f.startProgram("haproxy", "-db", "-f", file)
}

// envoyConfig returns the smallest static configuration. As by Envoy's defaults, it uses TLS 1.2 and resumes sessions.
func (h hop) envoyConfig(protocol string) object {
	typed := func(name, message string, fields object) object {
		fields["@type"] = "type.googleapis.com/envoy.extensions." + message
		return object{"name": name, "typed_config": fields}
	}
	address := func(port int) object {
		return object{"socket_address": object{"address": "127.0.0.1", "port_value": port}}
	}
	filter := typed("proxy", "filters.network.tcp_proxy.v3.TcpProxy", object{"stat_prefix": "proxy", "cluster": "next"})
	if protocol != "tcp" {
		routes := []object{{"match": object{"prefix": "/"}, "route": object{"cluster": "next"}}}
		filter = typed("proxy", "filters.network.http_connection_manager.v3.HttpConnectionManager", object{
			"stat_prefix": "proxy", "http_filters": []object{typed("router", "filters.http.router.v3.Router", object{})},
			"route_config": object{"virtual_hosts": []object{{"name": "all", "domains": []string{"*"}, "routes": routes}}},
		})
	}
	chain := object{"filters": []object{filter}}
	cluster := object{"name": "next", "load_assignment": object{
		"cluster_name": "next", "endpoints": []object{{"lb_endpoints": []object{{"endpoint": object{"address": address(h.next)}}}}},
	}}
	if protocol == http2 {
		const options = "upstreams.http.v3.HttpProtocolOptions"
		explicit := typed("", options, object{"explicit_http_config": object{"http2_protocol_options": object{}}})
		cluster["typed_extension_protocol_options"] = object{"envoy.extensions." + options: explicit["typed_config"]}
	}
	tls := object{"common_tls_context": object{
		"tls_certificates":   []object{{"certificate_chain": object{"filename": h.pair}, "private_key": object{"filename": h.pair}}},
		"validation_context": object{"trusted_ca": object{"filename": h.roots}},
	}}
	if h.inbound {
		tls["require_client_certificate"] = true
		chain["transport_socket"] = typed("tls", "transport_sockets.tls.v3.DownstreamTlsContext", tls)
	} else {
		cluster["transport_socket"] = typed("tls", "transport_sockets.tls.v3.UpstreamTlsContext", tls)
	}
	return object{"static_resources": object{
		"listeners": []object{{"address": address(h.listen), "filter_chains": []object{chain}}}, "clusters": []object{cluster},
	}}
}

// startProgram runs a program until the phase ends. An earlier exit fails the phase.
func (f *fleet) startProgram(name string, args ...string) (pid int, err error) {
	p := &agentproc.Process{Cmd: exec.CommandContext(f.ctx, name, args...), Keep: 20}
	if err := p.Start(); err != nil {
		return 0, err
	}
	f.background.Go(func() {
		<-p.Done
		f.fail(errors.Join(fmt.Errorf("%s has exited:\n%s", name, p.Log()), p.Err))
	})
	return p.Cmd.Process.Pid, nil
}

// writeFile writes a file in the phase's directory, and returns its path.
func (f *fleet) writeFile(name, content string) (string, error) {
	path := filepath.Join(f.dir, name)
	return path, os.WriteFile(path, []byte(content), 0o600)
}
