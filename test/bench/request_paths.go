package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// The limits for the setting request_paths.
const (
	maxPathsCPU    = 1.05 // times that of a successful call without it
	maxPathsGrowth = 2.0  // MiB, while all calls fail at ever new paths
)

// pathsSlice is how long a pair has the load before the next one. The machine's speed changes little in that time.
const pathsSlice = 50 * time.Millisecond

// enforcesPathsLimits reports whether a run is long enough for the limits: for a stable median, and for a report of the proxy.
func (o *options) enforcesPathsLimits() bool { return o.turns >= 5 && o.idle > 10*time.Second }

// pathsCase is a row of the table.
type pathsCase struct {
	proxy, protocol string
}

var pathsCases = []pathsCase{{"built-in", "http"}, {"built-in", "grpc"}, {"envoy", "http"}, {"envoy", "grpc"}}

func (c pathsCase) String() string { return c.proxy + "-" + c.protocol }

func (c pathsCase) figure(name string) string { return "paths." + c.String() + "." + name }

// The pairs of a case.
const (
	pathsOn       = "on"
	pathsOff      = "off"
	pathsBaseline = "baseline"
)

func (c pathsCase) services(variant string) meshPair { return meshPair{id: c.String() + "-" + variant} }

func allPathsServices() (all []meshPair) {
	for _, c := range pathsCases {
		all = append(all, c.services(pathsOn), c.services(pathsOff), c.services(pathsBaseline))
	}
	return all
}

// pathsPair is a caller and a callee, each with a sidecar.
type pathsPair struct {
	service   string // of the callee
	callee    []int  // its processes
	processes []int  // of both
	client    *pathsClient
	stop      func()
}

// measureRequestPaths measures what the setting request_paths costs, and fails above its limits.
func (f *fleet) measureRequestPaths() (err error) {
	for _, c := range pathsCases {
		if c.proxy == "envoy" && f.envoy == "" {
			continue
		}
		f.logf("%s", c)
		if caseErr := f.measurePathsCase(c); caseErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", c, caseErr))
		}
	}
	return err
}

func (f *fleet) measurePathsCase(c pathsCase) error {
	app, err := startPathsApp(c.protocol)
	if err != nil {
		return err
	}
	defer app.stop()

	variants := []string{pathsOn, pathsOff}
	if f.build.against != nil {
		variants = append(variants, pathsBaseline)
	}
	pairs := map[string]*pathsPair{}
	for _, variant := range variants {
		pair, err := f.startPathsPair(c, variant, app.port)
		if err != nil {
			return err
		}
		defer pair.stop()
		pairs[variant] = pair
	}
	return errors.Join(f.measurePathsCPU(c, variants, pairs), f.measurePathsMemory(c, app, pairs[pathsOn]))
}

// allowCalls writes the protocol of a pair's callee, and the intention for its caller.
func (f *fleet) allowCalls(names meshPair, protocol string) error {
	for _, entry := range []object{
		{"Kind": "service-defaults", "Name": names.callee(), "Protocol": protocol},
		{"Kind": "service-intentions", "Name": names.callee(), "Sources": []object{{"Name": names.caller(), "Action": "allow"}}},
	} {
		if err := f.servers.operator(f.ctx, "PUT", "/v1/config", entry, nil); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) startPathsPair(c pathsCase, variant string, app int) (pair *pathsPair, err error) {
	names := c.services(variant)
	if err := f.allowCalls(names, c.protocol); err != nil {
		return nil, err
	}

	spec := realSpec{service: names.callee(), app: app, sidecar: true, baseline: variant == pathsBaseline}
	if variant == pathsOn {
		spec.proxyConfig = object{envoyconfig.RequestPathsKey: true}
	}
	if c.proxy == "envoy" {
		if spec.envoy, err = filepath.Abs(f.envoy); err != nil {
			return nil, err
		}
	}
	callee, err := f.runReal(spec)
	if err != nil {
		return nil, err
	}
	spec.service = names.caller()
	spec.upstreams = []string{names.callee()}
	caller, err := f.runReal(spec)
	if err != nil {
		return nil, err
	}

	client, err := newPathsClient(c.protocol, caller.upstream)
	if err != nil {
		return nil, err
	}
	if err := poll(f.ctx, "the first call", func() error { return client.call(f.ctx, usualPath(), false) }); err != nil {
		client.close()
		return nil, fmt.Errorf("%w\n%s%s", err, caller.logs(), callee.logs())
	}
	pair = &pathsPair{service: names.callee(), callee: callee.processes(), client: client}
	pair.processes = append(caller.processes(), pair.callee...)
	pair.stop = func() {
		client.close()
		caller.Stop("measured")
		callee.Stop("measured")
	}
	return pair, nil
}

// measurePathsCPU records the ratios within each round, in which each pair has a slice.
func (f *fleet) measurePathsCPU(c pathsCase, variants []string, pairs map[string]*pathsPair) error {
	for round := range f.turns * int(time.Second/pathsSlice) {
		micros := map[string]float64{}
		for i := range variants {
			variant := variants[(i+round)%len(variants)]
			pair := pairs[variant]
			before := sumOf(pair.processes, cpuTime)
			calls, err := pair.client.load(f.ctx, usualPath, false)
			if err != nil {
				return err
			}
			used := sumOf(pair.processes, cpuTime) - before
			micros[variant] = float64(used.Microseconds()) / float64(calls)
		}
		f.record(c.figure("cpu"), micros[pathsOff])
		f.record(c.figure("on/off"), micros[pathsOn]/micros[pathsOff])
		if baseline, measured := micros[pathsBaseline]; measured {
			f.record(c.figure("on/baseline"), micros[pathsOn]/baseline)
			f.record(c.figure("off/baseline"), micros[pathsOff]/baseline)
		}
	}
	if ratio := f.build.results.get(c.figure("on/off"), f.size); ratio > maxPathsCPU && f.enforcesPathsLimits() {
		return fmt.Errorf("a successful call takes %.3f times the CPU time with paths; the limit is %v", ratio, maxPathsCPU)
	}
	return nil
}

// measurePathsMemory compares the callee's peak while calls at ever new paths succeed with that while they fail.
func (f *fleet) measurePathsMemory(c pathsCase, app *pathsApp, pair *pathsPair) error {
	succeeding, _, err := f.peakUnderLoad(pair, false)
	if err != nil {
		return err
	}
	app.failing.Store(true)
	failing, calls, err := f.peakUnderLoad(pair, true)
	if err != nil {
		return err
	}
	growth := failing - succeeding
	f.record(c.figure("memory"), succeeding)
	f.record(c.figure("growth"), growth)
	f.record(c.figure("failures"), float64(calls))
	if growth > maxPathsGrowth && f.enforcesPathsLimits() {
		return fmt.Errorf("the sidecar grows by %.1f MiB while all calls fail; the limit is %v", growth, maxPathsGrowth)
	}
	return poll(f.ctx, "the failing paths", func() error { return f.checkPathsRecorded(pair.service) })
}

func (f *fleet) peakUnderLoad(pair *pathsPair, failing bool) (mebibytes float64, calls int64, err error) {
	for began := time.Now(); time.Since(began) < f.idle; {
		n, err := pair.client.load(f.ctx, pair.client.newPath, failing)
		if err != nil {
			return 0, 0, err
		}
		calls += n
		mebibytes = max(mebibytes, float64(sumOf(pair.callee, privateMemory))/mebibyte)
	}
	return mebibytes, calls, nil
}

// checkPathsRecorded returns an error if the proxy has ignored the setting or folded the paths, which would make the figures worthless.
func (f *fleet) checkPathsRecorded(service string) error {
	var tables json.RawMessage
	if err := f.servers.operator(f.ctx, "GET", "/v1/connect/requests/"+service, nil, &tables); err != nil {
		return err
	}
	if text := string(tables); !strings.Contains(text, pathWords[0]) || strings.Contains(text, "/{id}") {
		return fmt.Errorf("the servers do not have the paths as they were sent: %s", text)
	}
	return nil
}

func sumOf[T ~int64](pids []int, value func(pid int) T) (sum T) {
	for _, pid := range pids {
		sum += value(pid)
	}
	return sum
}

// requestPathsTable returns the figures of the phase paths in Markdown, "" if there are none.
func requestPathsTable(b *build) string {
	columns := []struct{ figure, heading, format string }{
		{"cpu", "CPU for a call, paths off", "%.0f µs"},
		{"on/off", "on, against off", "%.3f ×"},
		{"on/baseline", "on, against the baseline", "%.3f ×"},
		{"off/baseline", "off, against the baseline", "%.3f ×"},
		{"memory", "the callee's memory", "%.1f MiB"},
		{"growth", "while all calls fail", "%+.1f MiB"},
		{"failures", "failed calls", "%.0f"},
	}
	var rows string
	for _, c := range pathsCases {
		if !isFinite(b.results.get(c.figure("cpu"), smallFleet)) {
			continue
		}
		cells := []string{c.proxy + ", " + c.protocol}
		for _, column := range columns {
			text := "–"
			if value := b.results.get(c.figure(column.figure), smallFleet); isFinite(value) {
				text = fmt.Sprintf(column.format, value)
			}
			cells = append(cells, text)
		}
		rows += tableLine(cells)
	}
	if rows == "" {
		return ""
	}

	header := []string{b.name}
	for _, column := range columns {
		header = append(header, column.heading)
	}
	return "\n" + tableHeader(header) + rows
}
