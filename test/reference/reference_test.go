//go:build ci || release

// Package reference compares this program with Consul's public reference: its commands and flags, routes, parameters
// and fields, settings, metrics, variables and kinds of config entries. testdata has the names, and reasons.txt says
// why some are missing here. Its tests also generate most of docs/reference, and compare it with a real server.
package reference

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/refdoc"
	"github.com/lictor/lictor/test/support/tier"
)

// table has the documented names of a kind.
type table struct {
	name    string
	names   []string
	missing map[string]bool // documented names that this program does not have
}

func newTable(name string) *table { return &table{name: name, missing: map[string]bool{}} }

// add adds a documented name.
func (t *table) add(name string, exists bool) {
	t.names = append(t.names, name)
	if !exists {
		t.missing[name] = true
	}
}

// lines returns the lines of a file in testdata without comments, each split into fields.
func lines(t *testing.T, file string) (all [][]string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", file))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Split(strings.TrimSpace(line), "\t"); fields[0] != "" && fields[0][0] != '#' {
			all = append(all, fields)
		}
	}
	return all
}

// TestReference_MissingNamesHaveReasons fails for a documented name that is missing without a reason in reasons.txt, and
// for a reason without a missing name. With -v it prints the totals.
func TestReference_MissingNamesHaveReasons(t *testing.T) {
	tier.In(t, "ci:long")
	source := readSource(t)
	commands, flags := commandTables(t)
	routes, parameters := routeTables(t, source)
	kinds, entryFields := entryTables(t)
	tables := []*table{
		commands, flags, routes, parameters, fieldTable(t), kinds, entryFields, settingTable(t), metricTable(t, source), variableTable(t, source),
	}
	reasons := readReasons(t)
	for _, table := range tables {
		for _, name := range table.names {
			if table.missing[name] != (reasons.find(table.name, name) != nil) {
				if table.missing[name] {
					t.Errorf("%s %s is missing: add it, or a reason to testdata/reasons.txt", table.name, name)
				} else if !*refdoc.Update {
					t.Errorf("%s %s exists, though testdata/reasons.txt says why it does not: run make docs", table.name, name)
				}
			}
		}
		t.Logf("%-11s %4d documented, %4d exist, %3d missing", table.name, len(table.names), len(table.names)-len(table.missing), len(table.missing))
	}
	if *refdoc.Update {
		reasons.removeExisting(tables)
		reasons.write(t)
	}
	for _, r := range reasons {
		for _, item := range r.items {
			if !slices.ContainsFunc(tables, func(table *table) bool { return item.matchesAny(table) }) {
				t.Errorf("testdata/reasons.txt: %s %s is not in the reference", item.table, item.name)
			}
		}
	}
	refdoc.Check(t, ".", "`test/reference/testdata/reasons.txt`", map[string]string{"differences.md": reasons.page()})
}

func plural(n int, of string) string {
	if n == 1 {
		return of
	}
	return fmt.Sprintf("%ss", of)
}
