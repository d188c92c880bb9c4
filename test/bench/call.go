package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// The paths of a call that are not through the mesh.
const (
	direct      = "direct"
	haproxyPair = "HAProxy"
	bareTCP     = "bare Envoy, tcp"
	bareHTTP    = "bare Envoy, http"
	byName      = ", by name"
	oneThread   = ", one thread"
)

// meshPair is a caller and a callee with the same proxy and protocol.
type meshPair struct {
	label, id string
	protocol  string
	envoy     bool
	baseline  bool   // see realSpec
	sidecar   bool   // see realSpec
	large     bool   // see realSpec
	reuse     bool   // both have reuse_connections
	reference string // the path to compare with
}

var meshPairs = []meshPair{
	{label: "built-in", id: "builtin", protocol: "tcp", reference: haproxyPair},
	{label: "Envoy, tcp", id: "tcp", protocol: "tcp", envoy: true, reference: bareTCP},
	{label: "Envoy, http", id: "http", protocol: "http", envoy: true, reference: bareHTTP},
}

func (p meshPair) caller() string { return callerName + "-" + p.id }
func (p meshPair) callee() string { return calleeName + "-" + p.id }

// callPath is a way to nginx.
type callPath struct {
	label, address string
	processes      []int // whose CPU time counts
}

// callLoad is a column of the table.
type callLoad struct {
	name, heading string
	file          string
	flags         []string // of wrk
	warmUp        bool     // a second of the load precedes the measured one, since heaps and session caches adapt to it
}

const latency = "latency"

var callLoads = []callLoad{
	{name: latency, heading: "added latency, p50", file: smallFile, flags: []string{"-c1"}},
	{name: "call", heading: "CPU for a call", file: smallFile, flags: []string{"-c16"}},
	{name: "connection", heading: "for a new connection", file: smallFile, flags: []string{"-c4", "-H", "Connection: close"}, warmUp: true},
	{name: "mebibyte", heading: "for a MiB", file: largeFile, flags: []string{"-c4"}},
}

// wrkScript prints the number of responses, the number of errors, and the median latency in microseconds.
const wrkScript = `done = function(summary, latency)
  local e = summary.errors
  print("result", summary.requests, e.connect + e.read + e.write + e.status + e.timeout, latency:percentile(50))
end
`

func (f *fleet) measureCalls() error {
	paths, err := f.startPaths(meshPairs)
	if err != nil {
		return err
	}
	return f.measurePaths(paths, callFigure)
}

// startPaths starts the references and some pairs of the mesh.
func (f *fleet) startPaths(pairs []meshPair) ([]callPath, error) {
	if f.envoy == "" {
		return nil, errors.New("the phase needs -envoy")
	}
	app, err := freeport.Take(1)
	if err != nil {
		return nil, err
	}
	paths, err := f.startReferences(app[0])
	if err != nil {
		return nil, err
	}
	throughMesh, err := f.startMeshPairs(pairs, app[0])
	return append(paths, throughMesh...), err
}

func (f *fleet) measurePaths(paths []callPath, name figureName) error {
	return f.measureLoads(paths, callLoads, name)
}

// measureLoads sends each load over each path for a second, in turns, so that a change of the machine's speed affects all paths.
func (f *fleet) measureLoads(paths []callPath, loads []callLoad, name figureName) error {
	for _, path := range paths {
		if err := poll(f.ctx, "the first call: "+path.label, func() error { return f.getSmallFile(path.address) }); err != nil {
			return err
		}
	}
	script, err := f.writeFile("result.lua", wrkScript)
	for turn := 0; turn < f.turns && err == nil; turn++ {
		f.logf("turn %d of %d", turn+1, f.turns)
		for _, load := range loads {
			for _, path := range paths {
				err = errors.Join(err, f.measureLoad(script, path, load, name))
			}
		}
	}
	return err
}

func (f *fleet) getSmallFile(address string) error {
	return f.getSmallFileWith(&http.Transport{DisableKeepAlives: true}, address)
}

func (f *fleet) getSmallFileWith(transport *http.Transport, address string) error {
	request, err := http.NewRequestWithContext(f.ctx, http.MethodGet, "http://"+address+"/"+smallFile, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if size, err := io.Copy(io.Discard, response.Body); err != nil || size != 1<<10 {
		return errors.Join(fmt.Errorf("%s with %d bytes", response.Status, size), err)
	}
	return nil
}

// measureLoad records the latency, or the CPU time for a response, in microseconds.
func (f *fleet) measureLoad(script string, path callPath, load callLoad, name figureName) error {
	if load.name == streamLoad.name {
		return f.measureStreams(path, name)
	}
	cpu := func() (sum time.Duration) {
		for _, pid := range path.processes {
			sum += cpuTime(pid)
		}
		return sum
	}
	args := append([]string{"-t1", "-d1s", "-s", script, "http://" + path.address + "/" + load.file}, load.flags...)
	if load.warmUp {
		_ = exec.CommandContext(f.ctx, "wrk", args...).Run() // the next run reports errors
	}
	before := cpu()
	output, err := exec.CommandContext(f.ctx, "wrk", args...).CombinedOutput()
	used := cpu() - before
	var responses, failed, value float64
	if _, result, _ := strings.Cut(string(output), "result"); err == nil {
		_, err = fmt.Sscan(result, &responses, &failed, &value)
	}
	if err != nil || failed > 0 || responses == 0 {
		return errors.Join(fmt.Errorf("%s, %s: wrk printed:\n%s", path.label, load.name, output), err)
	}
	if used == 0 && path.label != direct {
		return fmt.Errorf("%s: its processes %v have used no CPU time", path.label, path.processes)
	}
	if load.name != latency {
		value = float64(used.Microseconds()) / responses
	}
	f.record(name(path.label, load), value)
	return nil
}

// figureName returns the name under which a phase records the result of a load.
type figureName func(path string, load callLoad) string

// cost returns a figure of a path, and for a reference that of its cheaper setting. A latency is that above the direct call.
func (name figureName) cost(b *build, path string, load callLoad) float64 {
	v := b.results.get(name(path, load), smallFleet)
	if single := b.results.get(name(path+oneThread, load), smallFleet); isFinite(single) {
		v = min(v, single)
	}
	if load.name == latency {
		v -= b.results.get(name(direct, load), smallFleet)
	}
	return v
}

func callFigure(path string, load callLoad) string { return "calls." + path + "." + load.name }

// startMeshPairs starts the tasks of each pair, and returns the paths by upstream and by name.
func (f *fleet) startMeshPairs(pairs []meshPair, app int) (paths []callPath, err error) {
	namePorts, err := freeport.Take(len(pairs)) // one for each caller, since they share a network
	if err != nil {
		return nil, err
	}
	put := func(entry object) { err = errors.Join(err, f.servers.operator(f.ctx, "PUT", "/v1/config", entry, nil)) }
	var names []object
	for i, p := range pairs {
		put(object{"Kind": "service-defaults", "Name": p.callee(), "Protocol": p.protocol})
		put(object{"Kind": "service-intentions", "Name": p.callee(), "Sources": []object{{"Name": p.caller(), "Action": "allow"}}})
		names = append(names, object{"Name": p.callee(), "Port": namePorts[i], "Service": p.callee()})
	}
	if put(object{"Kind": "proxy-defaults", "Name": "global", "Names": names}); err != nil {
		return nil, err
	}
	for i, p := range pairs {
		both, err := f.startMeshPair(p, app, namePorts[i])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.label, err)
		}
		paths = append(paths, both...)
	}
	return paths, nil
}

func (f *fleet) startMeshPair(p meshPair, app, namePort int) (paths []callPath, err error) {
	envoy := ""
	if p.envoy {
		if envoy, err = filepath.Abs(f.envoy); err != nil {
			return nil, err
		}
	}
	var config object
	if p.reuse {
		config = object{envoyconfig.ReuseKey: true}
	}
	callee, err := f.runReal(realSpec{
		service: p.callee(), envoy: envoy, app: app, sidecar: p.sidecar, large: p.large, baseline: p.baseline, proxyConfig: config,
	})
	if err != nil {
		return nil, err
	}
	caller, err := f.runReal(realSpec{
		service: p.caller(), upstreams: []string{p.callee()}, envoy: envoy, flags: []string{"-name-port", fmt.Sprint(namePort)},
		sidecar: p.sidecar, large: p.large, baseline: p.baseline, proxyConfig: config,
	})
	if err != nil {
		return nil, err
	}
	var named string
	if err := poll(f.ctx, "the first call", func() (err error) {
		named, err = caller.lookUp(p.callee())
		return errors.Join(err, f.getSmallFile(caller.upstream))
	}); err != nil {
		return nil, fmt.Errorf("%w\n%s%s", err, caller.logs(), callee.logs())
	}
	processes := append(caller.processes(), callee.processes()...)
	return []callPath{{p.label, caller.upstream, processes}, {p.label + byName, fmt.Sprint(named, ":", namePort), processes}}, nil
}

// callTable returns the figures of calls in Markdown, "" if there are none. A path through the mesh has its ratio to the reference:
// a path by name to the same pair by upstream.
func callTable(b *build) string {
	value := func(path string, load callLoad) float64 { return figureName(callFigure).cost(b, path, load) }
	plain := b.results.get(callFigure(direct, callLoads[0]), smallFleet)
	if !isFinite(plain) {
		return ""
	}
	header := []string{b.name}
	for _, load := range callLoads {
		header = append(header, load.heading)
	}
	text := tableHeader(header)
	row := func(path, reference string) {
		cells := []string{path}
		for _, load := range callLoads {
			c := cell([]float64{value(path, load)}, "µs")
			if reference != "" {
				c += fmt.Sprintf(" (%.2f ×)", value(path, load)/value(reference, load))
			}
			cells = append(cells, c)
		}
		text += tableLine(cells)
	}
	for _, p := range meshPairs {
		row(p.reference, "")
		row(p.label, p.reference)
		row(p.label+byName, p.label)
	}
	return fmt.Sprintf("\n%s\nA direct call takes %s µs.\n", text, number(plain))
}
