//go:build ci || release

package reference

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// reason says why some names are missing.
type reason struct {
	text  string
	items []item
}

// item is a name of a table, or the beginning of several with a trailing asterisk.
type item struct{ table, name string }

func (i item) matches(table, name string) bool {
	if prefix, ok := strings.CutSuffix(i.name, "*"); ok && strings.HasPrefix(name, prefix) {
		return i.table == table
	}
	return i.table == table && i.name == name
}

func (i item) matchesAny(t *table) bool {
	return slices.ContainsFunc(t.names, func(name string) bool { return i.matches(t.name, name) })
}

type reasons []reason

// find returns the reason for a missing name, or nil.
func (all reasons) find(table, name string) *reason {
	for r := range all {
		for _, i := range all[r].items {
			if i.matches(table, name) {
				return &all[r]
			}
		}
	}
	return nil
}

const reasonsPath = "testdata/reasons.txt"

const reasonsHead = `# Why names of Consul's reference are missing here. A line with a reason is followed by the names, by table.
`

// readReasons reads reasons.txt: "reason", then lines "\ttable: name, name".
func readReasons(t *testing.T) (all reasons) {
	t.Helper()
	text, err := os.ReadFile(reasonsPath)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimRight(line, "\n")
		names, indented := strings.CutPrefix(line, "\t")
		switch {
		case line == "" || line[0] == '#':
		case !indented:
			all = append(all, reason{text: line})
		default:
			table, list, ok := strings.Cut(names, ": ")
			if !ok || len(all) == 0 {
				t.Fatalf("%s: %q", reasonsPath, line)
			}
			r := &all[len(all)-1]
			for name := range strings.SplitSeq(list, ", ") {
				r.items = append(r.items, item{table, name})
			}
		}
	}
	return all
}

// removeExisting removes the names that are no longer missing.
func (all *reasons) removeExisting(tables []*table) {
	for r := range *all {
		(*all)[r].items = slices.DeleteFunc((*all)[r].items, func(i item) bool {
			return !slices.ContainsFunc(tables, func(t *table) bool {
				for name := range t.missing {
					if i.matches(t.name, name) {
						return true
					}
				}
				return false
			})
		})
	}
	*all = slices.DeleteFunc(*all, func(r reason) bool { return len(r.items) == 0 })
}

// byTable returns the names of each table, in the order of the items.
func (r *reason) byTable() (tables []string, names map[string][]string) {
	names = map[string][]string{}
	for _, i := range r.items {
		if names[i.table] == nil {
			tables = append(tables, i.table)
		}
		names[i.table] = append(names[i.table], i.name)
	}
	return tables, names
}

func (all reasons) write(t *testing.T) {
	t.Helper()
	var b strings.Builder
	b.WriteString(reasonsHead)
	for _, r := range all {
		fmt.Fprintf(&b, "\n%s\n", r.text)
		tables, names := r.byTable()
		for _, table := range tables {
			fmt.Fprintf(&b, "\t%s: %s\n", table, strings.Join(names[table], ", "))
		}
	}
	if err := os.WriteFile(reasonsPath, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// page returns docs/reference/differences.md.
func (all reasons) page() string {
	var b strings.Builder
	b.WriteString(`# Differences from Consul's reference

Lictor has every command, flag, route, setting, config entry and metric in Consul's reference, except these. If you use one of the
settings, the agent and ` + "`consul validate`" + ` warn about it.

| reason | what is missing |
| --- | --- |
`)
	for _, r := range all {
		var cells []string
		tables, names := r.byTable()
		for _, table := range tables {
			cells = append(cells, plural(len(names[table]), table)+" `"+strings.Join(names[table], "`, `")+"`")
		}
		fmt.Fprintf(&b, "| %s | %s |\n", r.text, strings.Join(cells, "; "))
	}
	return b.String()
}
