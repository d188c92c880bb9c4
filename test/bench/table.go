package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// line is a row of the table.
type line struct{ name, what, unit string }

// table has all lines, in the order of their measurement. An elapsed time has the server's CPU time in brackets.
func table(proxies int) []line {
	return []line{
		{"login", "login, AWS responds at once, CPU time", "µs"},
		{"self", "token reads itself, 10,000 tokens in turn, CPU time", "µs"},
		{"key", "key read, CPU time", "µs"},
		{"keys", "key read with 10,000 tokens in turn, CPU time", "µs"},
		{"write", "key write, CPU time", "µs"},
		{"health", "health of a service with 10 instances, CPU time", "µs"},
		{"blocked", "live memory of a blocked watcher with its connection", "KiB"},
		{"watchers", "2,000 watchers woken", "ms"},
		{"watchers-clients", "the same, CPU time of the clients", "ms"},
		{"instances", "1,000 watchers of a service with 5,000 instances, one changes", "s"},
		{"proxies", fmt.Sprintf("%d proxies, an intention changes", proxies), "s"},
		{"proxies-clients", "the same, CPU time of the clients", "s"},
		{"configured", "their first configuration, CPU time for each", "ms"},
		{"proxy", "private memory of a proxy with its connection", "KiB"},
		{"register", "register a service with a check, CPU time", "µs"},
		{"memory", "private memory with 50,000 tokens and 5,000 services", "MiB"},
		{"log", "start with them from the log alone, CPU time", "s"},
		{"restart", "restart with them from a snapshot", "s"},
		{"restarted", "private memory after the restart", "MiB"},
		{"agent", "private memory of an idle client agent", "MiB"},
	}
}

// side is a build under test.
type side struct {
	consul       string // binary
	dir          string
	profiles     string // directory; may be empty
	server       *process
	figures, cpu map[string][]float64 // by line; cpu is the processor time beside an elapsed time
}

func newSide(consul, dir, profiles string) *side {
	return &side{consul: consul, dir: dir, profiles: profiles, figures: map[string][]float64{}, cpu: map[string][]float64{}}
}

// start starts a server with a new data directory.
func (s *side) start(name, settings string) (*process, error) {
	dir := filepath.Join(s.dir, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	p, err := startServer(dir, s.consul, settings)
	if p != nil {
		p.profiles = s.profiles
	}
	return p, err
}

func (s *side) add(line string, figure float64) { s.figures[line] = append(s.figures[line], figure) }

// cell returns the median of a line and half the distance between the lowest and the highest figure.
func (s *side) cell(l line) string {
	all := slices.Sorted(slices.Values(s.figures[l.name]))
	if len(all) == 0 {
		return ""
	}
	text := number(all[len(all)/2])
	if len(all) > 1 {
		text += " ± " + number((all[len(all)-1]-all[0])/2)
	}
	if cpu := slices.Sorted(slices.Values(s.cpu[l.name])); len(cpu) > 0 {
		text += " (" + number(cpu[len(cpu)/2]) + ")"
	}
	return strings.TrimSpace(text + " " + l.unit)
}

// number formats a figure with two or three digits.
func number(f float64) string {
	switch {
	case f >= 100:
		return fmt.Sprintf("%.0f", f)
	case f >= 10:
		return fmt.Sprintf("%.1f", f)
	default:
		return fmt.Sprintf("%.2f", f)
	}
}

func printHeader(out io.Writer, sides []*side) {
	columns := []string{"what", "this build", "the other"}[:1+len(sides)]
	fmt.Fprintf(out, "| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat(" --- |", len(columns)))
}

func printLine(out io.Writer, l line, sides []*side) {
	fmt.Fprintf(out, "| %s |", l.what)
	for _, s := range sides {
		fmt.Fprintf(out, " %s |", s.cell(l))
	}
	fmt.Fprintln(out)
}
