package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/dev/freeport"
)

// sidecarCase is a way through tasks of the kind sidecar with the defaults, which the phase against measures for both builds.
type sidecarCase struct {
	label, id     string
	protocol      string // "" is a load balancer's call
	envoy         bool
	onlyLocalhost bool // the application does not listen at the task's address
}

var sidecarCases = []sidecarCase{
	{label: "built-in, tcp", id: "builtin-tcp", protocol: "tcp"},
	{label: "built-in, http", id: "builtin-http", protocol: "http"},
	{label: "Envoy, tcp", id: "envoy-tcp", protocol: "tcp", envoy: true},
	{label: "Envoy, http", id: "envoy-http", protocol: "http", envoy: true},
	{label: sidecarRelay, id: "alb"},
	{label: sidecarRelay + ", to 127.0.0.1", id: "alb-local", onlyLocalhost: true},
}

// The columns of the table, with their units.
const (
	keptAliveCPU     = "CPU for a call, µs"
	newConnectionCPU = "with a new connection, µs"
	totalMemory      = "memory with 1,000 connections, MiB"
	connectionMemory = "for each, KiB"
)

func (c sidecarCase) services(baseline bool) meshPair {
	return meshPair{id: fmt.Sprint("against-", c.id, "-", baseline)}
}

func allSidecarCaseServices() (all []meshPair) {
	for _, c := range sidecarCases {
		all = append(all, c.services(false), c.services(true))
	}
	return all
}

func (c sidecarCase) figure(column, part string) string {
	return "against." + c.id + "." + column + "." + part
}

// bothBuilds has something of the measured build, and then of the baseline.
type bothBuilds[T any] [2]T

func (f *fleet) recordBoth(c sidecarCase, column string, values bothBuilds[float64]) {
	f.record(c.figure(column, "own"), values[0])
	f.record(c.figure(column, "ratio"), values[0]/values[1])
}

// measureAgainst compares the cost of a call with that in the baseline's tasks, which use the servers of the measured build.
func (f *fleet) measureAgainst() (err error) {
	if f.build.against == nil || f.envoy == "" {
		return errors.New("the phase needs -against and -envoy")
	}
	for _, c := range sidecarCases {
		if caseErr := f.measureSidecarCase(c); caseErr != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", c.label, caseErr))
		}
	}
	return err
}

func (f *fleet) measureSidecarCase(c sidecarCase) error {
	var paths bothBuilds[callPath]
	for i := range paths {
		way := &sidecarWay{sidecarCase: c, baseline: i == 1}
		defer way.stop()
		var err error
		if paths[i], err = way.start(f); err != nil {
			return err
		}
	}
	return inOrder(
		func() error { return f.compareMemory(c, paths) },
		func() error { return f.compareCPU(c, keptAliveCPU, paths) },
		func() error { return f.compareCPU(c, newConnectionCPU, paths) },
	)
}

// sidecarWay is the tasks and the application of a case, for one build.
type sidecarWay struct {
	sidecarCase
	baseline bool
	tasks    []*realTask
	app      http.Server
	client   atomic.Pointer[string] // as the application sees it
}

func (w *sidecarWay) start(f *fleet) (path callPath, err error) {
	ports, err := freeport.Take(2)
	if err != nil {
		return path, err
	}
	spec := realSpec{service: w.services(w.baseline).callee(), app: ports[0], sidecar: true, baseline: w.baseline}
	if w.protocol == "" {
		spec.loadBalancerPort = ports[1]
	}
	if w.envoy {
		if spec.envoy, err = filepath.Abs(f.envoy); err != nil {
			return path, err
		}
	}
	if path.address, err = w.startTasks(f, spec); err != nil {
		return path, err
	}
	if err := w.serve(spec.app); err != nil {
		return path, err
	}

	if err := poll(f.ctx, "the first call", func() error { return f.getSmallFile(path.address) }); err != nil {
		return path, fmt.Errorf("%w\n%s", err, w.tasks[0].logs())
	}
	f.logf("%s, baseline=%t: the application is called from %s", w.label, w.baseline, *w.client.Load())
	for _, task := range w.tasks {
		path.processes = append(path.processes, task.processes()...)
	}
	return path, nil
}

// startTasks starts the called task, and one that calls it unless a load balancer does. It returns the address for the calls.
func (w *sidecarWay) startTasks(f *fleet, spec realSpec) (address string, err error) {
	names := w.services(w.baseline)
	if w.protocol != "" {
		if err := f.allowCalls(names, w.protocol); err != nil {
			return "", err
		}
	}
	callee, err := f.runReal(spec)
	if err != nil {
		return "", err
	}
	w.tasks = append(w.tasks, callee)
	if w.protocol == "" {
		return net.JoinHostPort(callee.IPv4, strconv.Itoa(spec.loadBalancerPort)), nil
	}

	spec.service = names.caller()
	spec.upstreams = []string{names.callee()}
	caller, err := f.runReal(spec)
	if err != nil {
		return "", err
	}
	w.tasks = append(w.tasks, caller)
	return caller.upstream, nil
}

// serve starts the application. Its two addresses stand for 0.0.0.0, at which other machines could reach it.
func (w *sidecarWay) serve(port int) error {
	body := make([]byte, 1<<10)
	w.app.ReadHeaderTimeout = time.Minute
	w.app.Handler = http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
		w.client.Store(&r.RemoteAddr)
		_, _ = response.Write(body) // the client reports the error
	})
	addresses := []string{net.JoinHostPort(w.tasks[0].IPv4, strconv.Itoa(port)), loopback(port)}
	if w.onlyLocalhost {
		addresses = addresses[1:]
	}
	for _, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		go func() { _ = w.app.Serve(l) }() // ends with stop
	}
	return nil
}

func (w *sidecarWay) stop() {
	_ = w.app.Close()
	for _, task := range w.tasks {
		task.Kill()
		<-task.Done()
	}
}

// compareMemory measures the tasks before and with openConnections, each of which has had a call.
func (f *fleet) compareMemory(c sidecarCase, paths bothBuilds[callPath]) error {
	settled := func() (bytes bothBuilds[float64], err error) {
		err = f.sleep(3 * f.pace) // for the sidecar to return its garbage
		for i, path := range paths {
			bytes[i] = float64(sumOf(path.processes, privateMemory))
		}
		return bytes, err
	}
	idle, err := settled()
	if err != nil {
		return err
	}
	for range openConnections {
		for _, path := range paths {
			transport := new(http.Transport)
			defer transport.CloseIdleConnections()
			if err := f.getSmallFileWith(transport, path.address); err != nil {
				return err
			}
		}
	}
	open, err := settled()

	var total, each bothBuilds[float64]
	for i := range paths {
		total[i] = open[i] / mebibyte
		each[i] = (open[i] - idle[i]) / openConnections / (1 << 10)
	}
	f.recordBoth(c, totalMemory, total)
	f.recordBoth(c, connectionMemory, each)
	return err
}

// compareCPU records a figure for each turn, in which both builds have the load for a second, in alternating slices.
func (f *fleet) compareCPU(c sidecarCase, column string, paths bothBuilds[callPath]) error {
	const clients = 8
	transport := &http.Transport{DisableKeepAlives: column == newConnectionCPU, MaxIdleConnsPerHost: clients}
	defer transport.CloseIdleConnections()
	sendSlice := func(path callPath, calls *atomic.Int64) error {
		var group errgroup.Group
		end := time.Now().Add(pathsSlice)
		for range clients {
			group.Go(func() (err error) {
				for ; err == nil && time.Now().Before(end); calls.Add(1) {
					err = f.getSmallFileWith(transport, path.address)
				}
				return err
			})
		}
		return group.Wait()
	}

	for turn := range 1 + f.turns {
		var before bothBuilds[time.Duration]
		for i, path := range paths {
			before[i] = sumOf(path.processes, cpuTime)
		}
		var calls bothBuilds[atomic.Int64]
		for slice := range 2 * int(time.Second/pathsSlice) {
			i := (slice + turn) % 2
			if err := sendSlice(paths[i], &calls[i]); err != nil {
				return err
			}
		}

		var micros bothBuilds[float64]
		for i, path := range paths {
			used := sumOf(path.processes, cpuTime) - before[i]
			micros[i] = float64(used.Microseconds()) / float64(calls[i].Load())
		}
		if turn > 0 { // in the first, heaps and session caches adapt to the load
			f.recordBoth(c, column, micros)
		}
	}
	return nil
}

// againstTable returns the figures in Markdown, "" if there are none. Each has the median of its ratios to the baseline, and their range.
func againstTable(b *build) (text string) {
	columns := []string{keptAliveCPU, newConnectionCPU, totalMemory, connectionMemory}
	for _, c := range sidecarCases {
		cells := []string{c.label}
		for _, column := range columns {
			if ratios := b.results[figure{c.figure(column, "ratio"), smallFleet}]; len(ratios) > 0 {
				own := number(b.results.get(c.figure(column, "own"), smallFleet))
				cells = append(cells, fmt.Sprintf("%s: %.3f × (%.2f–%.2f)", own, median(ratios), slices.Min(ratios), slices.Max(ratios)))
			}
		}
		if len(cells) > len(columns) {
			text += tableLine(cells)
		}
	}
	if text == "" {
		return ""
	}
	return "\n" + tableHeader(append([]string{"against the baseline"}, columns...)) + text
}
