package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/dev/freeport"
)

const http2 = "http2"

// nameProtocols are the protocols of the phase names.
var nameProtocols = []string{"http", "tcp", http2}

// wrkLoads are the loads of that phase for http and tcp.
var wrkLoads = []callLoad{
	{name: "call", heading: "a call", file: smallFile, flags: []string{"-c16"}},
	{name: "1", heading: "with 1 connection", file: smallFile, flags: []string{"-c1"}},
	{name: "64", heading: "with 64 connections", file: smallFile, flags: []string{"-c64"}},
	{name: "medium", heading: "16 KiB", file: mediumFile, flags: []string{"-c16"}},
	{name: "mebibyte", heading: "a MiB", file: largeFile, flags: []string{"-c4"}},
	{name: "connection", heading: "a new connection", file: smallFile, flags: []string{"-c4", "-H", "Connection: close"}, warmUp: true},
}

// streamLoad has a client and a server in Go, since wrk has no HTTP/2.
var streamLoad = callLoad{name: "streams", heading: "a call, with 16 streams"}

func nameLoads(protocol string) []callLoad {
	if protocol == http2 {
		return []callLoad{streamLoad}
	}
	return wrkLoads
}

func nameFigure(path string, load callLoad) string { return "names." + path + "." + load.name }

// namePairs returns the pair of the measured build, and that of the baseline. Their tasks are of the kind sidecar, with a quarter core
// in their definitions and no settings for Envoy.
func namePairs(protocol string) []meshPair {
	own := meshPair{
		label: "Envoy, " + protocol, id: "names-" + protocol, reference: "bare Envoy, " + protocol,
		protocol: protocol, envoy: true, sidecar: true,
	}
	baseline := own
	baseline.label += ", baseline"
	baseline.id += "-baseline"
	baseline.baseline = true
	return []meshPair{own, baseline}
}

func allNamePairs() (all []meshPair) {
	for _, protocol := range nameProtocols {
		all = append(all, namePairs(protocol)...)
	}
	return all
}

// measureNames measures calls by name through Envoy, in turns with bare Envoy and with the baseline.
func (f *fleet) measureNames() error {
	if f.envoy == "" {
		return errors.New("the phase needs -envoy")
	}
	ports, err := freeport.Take(2)
	if err != nil {
		return err
	}
	nginx, http2App := ports[0], ports[1]
	if err := f.startNginx(nginx); err != nil {
		return err
	}
	server, err := f.serveHTTP2(http2App)
	if err != nil {
		return err
	}
	defer server.Close()

	for _, protocol := range nameProtocols {
		app := nginx
		if protocol == http2 {
			app = http2App
		}
		if err := f.measureNamesWith(protocol, app); err != nil {
			return fmt.Errorf("%s: %w", protocol, err)
		}
	}
	return nil
}

func (f *fleet) measureNamesWith(protocol string, app int) error {
	pairs := namePairs(protocol)
	if f.build.against == nil {
		pairs = pairs[:1]
	}
	paths, err := f.startReferencesOf(pairs[:1], app)
	if err != nil {
		return err
	}
	throughMesh, err := f.startMeshPairs(pairs, app)
	if err != nil {
		return err
	}
	for _, path := range throughMesh {
		if strings.HasSuffix(path.label, byName) {
			paths = append(paths, path)
		}
	}
	return f.measureLoads(paths, nameLoads(protocol), nameFigure)
}

func onlyHTTP2() *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return protocols
}

// serveHTTP2 serves the files of nginx.
func (f *fleet) serveHTTP2(port int) (*http.Server, error) {
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return nil, err
	}
	files := http.FileServer(http.Dir(filepath.Join(f.dir, "www")))
	server := &http.Server{Handler: files, Protocols: onlyHTTP2(), ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(l) }() // ends with Close
	return server, nil
}

// measureStreams is measureLoad for streamLoad.
func (f *fleet) measureStreams(path callPath, name figureName) error {
	transport := &http.Transport{Protocols: onlyHTTP2(), MaxConnsPerHost: 1}
	defer transport.CloseIdleConnections()

	var group errgroup.Group
	var calls atomic.Int64
	before := sumOf(path.processes, cpuTime)
	end := time.Now().Add(time.Second)
	for range 16 {
		group.Go(func() (err error) {
			for ; err == nil && time.Now().Before(end); calls.Add(1) {
				err = f.getSmallFileWith(transport, path.address)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("%s: %w", path.label, err)
	}
	used := sumOf(path.processes, cpuTime) - before
	f.record(name(path.label, streamLoad), float64(used.Microseconds())/float64(calls.Load()))
	return nil
}

// namesTable returns the figures in Markdown, "" if there are none. Each has its ratio to bare Envoy.
func namesTable(b *build) (text string) {
	cost := figureName(nameFigure).cost
	for _, protocol := range nameProtocols {
		pairs := namePairs(protocol)
		for _, load := range nameLoads(protocol) {
			bare := cost(b, pairs[0].reference, load)
			if !isFinite(bare) {
				continue
			}
			cells := []string{protocol + ": " + load.heading, number(bare) + " µs"}
			for _, p := range pairs {
				var figure string
				if micros := cost(b, p.label+byName, load); isFinite(micros) {
					figure = fmt.Sprintf("%s µs (%.2f ×)", number(micros), micros/bare)
				}
				cells = append(cells, cmp.Or(figure, "–"))
			}
			text += tableLine(cells)
		}
	}
	if text == "" {
		return ""
	}
	return "\n" + tableHeader([]string{"CPU time, Envoy by name", "bare Envoy", b.name, "baseline"}) + text
}
