package main

import (
	"fmt"
	"net"
	"strconv"

	"github.com/lictor/lictor/internal/dev/freeport"
)

// The paths of a load balancer's call to a task.
const (
	sidecarRelay = "load_balancer_port"
	oneHAProxy   = "one HAProxy, mode http"
)

const httpProxyConfig = `global
  nbthread %d
  maxconn 1000
defaults
  mode http
  timeout connect 5s
  timeout client 1m
  timeout server 1m
listen proxy
  bind %s
  server next %s
`

func loadBalancerFigure(path string, load callLoad) string { return "alb." + path + "." + load.name }

// measureLoadBalancer measures what a sidecar adds to the calls of a load balancer, in turns with a proxy that could count them too.
func (f *fleet) measureLoadBalancer() error {
	ports, err := freeport.Take(4)
	if err != nil {
		return err
	}
	app, relayed, references := ports[0], ports[1], ports[2:]
	if err := f.startNginx(app); err != nil {
		return err
	}
	paths := []callPath{{label: direct, address: loopback(app)}}
	for i, label := range []string{oneHAProxy + oneThread, oneHAProxy} {
		address := loopback(references[i])
		file, err := f.writeFile(fmt.Sprint("haproxy-http-", i), fmt.Sprintf(httpProxyConfig, i+1, address, loopback(app)))
		if err != nil {
			return err
		}
		haproxy, err := f.startProgram("haproxy", "-db", "-f", file)
		if err != nil {
			return err
		}
		paths = append(paths, callPath{label, address, []int{haproxy}})
	}
	task, err := f.runReal(realSpec{service: calleeName, app: app, sidecar: true, loadBalancerPort: relayed})
	if err != nil {
		return err
	}
	address := net.JoinHostPort(task.IPv4, strconv.Itoa(relayed))
	if err := poll(f.ctx, "the start of the sidecar", func() error { return f.getSmallFile(address) }); err != nil {
		return err
	}
	paths = append(paths, callPath{sidecarRelay, address, task.processes()})
	return f.measurePaths(paths, loadBalancerFigure)
}

func loadBalancerTable(b *build) string {
	return comparisonTable(b, loadBalancerFigure, callLoads, sidecarRelay, []string{oneHAProxy})
}
