package main

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

const (
	baselineImage   = "baseline/" + image
	openConnections = 1000
)

var openMemory = callLoad{name: "memory"}

var (
	builtinPair = meshPairs[0]
	largePair   = meshPair{label: "built-in, in 2 vCPUs", id: "large", protocol: "tcp", large: true}
	// These use the servers of the measured build.
	baselinePair = meshPair{label: "the baseline", id: "baseline", protocol: "tcp", baseline: true}
	reusePair    = meshPair{label: "the baseline with reuse_connections", id: "reuse", protocol: "tcp", baseline: true, reuse: true}

	proxyPairs      = []meshPair{builtinPair, largePair, baselinePair, reusePair}
	proxyReferences = []string{haproxyPair, bareTCP, baselinePair.label, reusePair.label}
)

var proxyLoads = append(slices.Clip(callLoads),
	callLoad{name: "medium", heading: "16 KiB, 64 clients", file: mediumFile, flags: []string{"-c64"}},
	callLoad{name: "one-new", heading: "new, 1 client", file: smallFile, flags: []string{"-c1", "-H", "Connection: close"}, warmUp: true},
	callLoad{
		name: "medium-new", heading: "new, 16 KiB, 16 clients", file: mediumFile, warmUp: true,
		flags: []string{"-c16", "-H", "Connection: close"},
	},
)

func proxyFigure(path string, load callLoad) string { return "proxy." + path + "." + load.name }

// measureProxy measures the built-in proxy in the same turns as all that it is compared with.
func (f *fleet) measureProxy() error {
	pairs := slices.DeleteFunc(slices.Clone(proxyPairs), func(p meshPair) bool { return p.baseline && f.build.against == nil })
	paths, err := f.startPaths(pairs)
	if err != nil {
		return err
	}
	wanted := append([]string{direct, builtinPair.label, largePair.label}, proxyReferences...)
	paths = slices.DeleteFunc(paths, func(p callPath) bool { return !slices.Contains(wanted, strings.TrimSuffix(p.label, oneThread)) })
	for _, path := range paths[len(paths)-len(pairs):] {
		if err := f.measureOpenConnections(path); err != nil {
			return fmt.Errorf("%s: %w", path.label, err)
		}
	}
	return f.measureLoads(paths, proxyLoads, proxyFigure)
}

// measureOpenConnections records the memory of both tasks with openConnections, each of which has had a call.
func (f *fleet) measureOpenConnections(path callPath) error {
	for range openConnections {
		transport := new(http.Transport)
		defer transport.CloseIdleConnections()
		if err := f.getSmallFileWith(transport, path.address); err != nil {
			return err
		}
	}
	err := f.sleep(3 * f.pace) // for the sidecar to return its garbage
	var bytes int64
	for _, pid := range path.processes {
		bytes += privateMemory(pid)
	}
	f.record(proxyFigure(path.label, openMemory), float64(bytes)/mebibyte)
	return err
}

func proxyTable(b *build) (text string) {
	var memory []string
	for _, p := range proxyPairs {
		if !p.baseline {
			text += comparisonTable(b, proxyFigure, proxyLoads, p.label, proxyReferences)
		}
		if size := b.results.get(proxyFigure(p.label, openMemory), smallFleet); isFinite(size) {
			memory = append(memory, fmt.Sprintf("%s: %s MiB", p.label, number(size)))
		}
	}
	if memory != nil {
		text += fmt.Sprintf("\nBoth tasks with %d connections. %s.\n", openConnections, strings.Join(memory, "; "))
	}
	return text
}

// comparisonTable returns the figures of a path and its ratios to others in Markdown, "" if there are none.
func comparisonTable(b *build, name figureName, loads []callLoad, subject string, references []string) string {
	cost := name.cost
	measured := func(path string) bool { return isFinite(cost(b, path, loads[0])) }
	if !measured(subject) {
		return ""
	}
	header, own := []string{b.name}, []string{subject}
	for _, load := range loads {
		header = append(header, load.heading)
		own = append(own, number(cost(b, subject, load))+" µs")
	}
	text := "\n" + tableHeader(header) + tableLine(own)
	for _, reference := range references {
		cells := []string{"against " + reference}
		for _, load := range loads {
			other := cost(b, reference, load)
			cells = append(cells, fmt.Sprintf("%.2f × %s µs", cost(b, subject, load)/other, number(other)))
		}
		if measured(reference) {
			text += tableLine(cells)
		}
	}
	return text
}
