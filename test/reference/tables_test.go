//go:build ci || release

package reference

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/lib/command"
)

var flagInHelp = regexp.MustCompile(`(?m)^  -(\S+)`)

// commandTables compares commands and their flags with the help.
func commandTables(t *testing.T) (commands, flags *table) {
	t.Helper()
	commands, flags = newTable("command"), newTable("flag")
	groups := map[string][]string{}
	for _, line := range lines(t, "commands.txt") {
		var names []string
		for name := range strings.FieldsSeq(strings.Join(line[1:], " ")) {
			if group := groups[name]; group != nil {
				names = append(names, group...)
			} else {
				names = append(names, name)
			}
		}
		path := line[0]
		if path[0] == '+' {
			groups[path] = names
			continue
		}
		var help bytes.Buffer
		env := &command.Env{Out: &help, Err: io.Discard, Getenv: func(string) string { return "" }}
		code := command.Run(t.Context(), env, consul.Root(), append(strings.Fields(path), "-h"))
		exists := code == 0 && strings.HasPrefix(help.String(), "Usage: consul "+path)
		commands.add(path, exists)
		inHelp := map[string]bool{}
		for _, match := range flagInHelp.FindAllStringSubmatch(help.String(), -1) {
			inHelp[match[1]] = true
		}
		for _, name := range names {
			flags.add(path+" -"+name, inHelp[name])
		}
	}
	return commands, flags
}

// routeTables compares the routes with the route table, and their query parameters with the strings in the packages that
// answer them.
func routeTables(t *testing.T, s *source) (paths, parameters *table) {
	t.Helper()
	paths, parameters = newTable("route"), newTable("parameter")
	all := httpserver.Public((&routes.All{}).Subjects())
	for _, line := range lines(t, "routes.txt") {
		method, path, _ := strings.Cut(line[0], " ")
		at := slices.IndexFunc(all, func(r httpserver.Route) bool { return r.Method == method && samePath(r.Path, "/v1"+path) })
		paths.add(line[0], at >= 0)
		for name := range strings.FieldsSeq(strings.Join(line[1:], " ")) {
			parameters.add(line[0]+"?"+name, at >= 0 && s.readsParameter(all[at].Path, name))
		}
	}
	return paths, parameters
}

// samePath reports whether a pattern of the route table is for a documented path, such as /v1/kv/:key.
func samePath(pattern, path string) bool {
	parts, documented := strings.Split(pattern, "/"), strings.Split(path, "/")
	return slices.EqualFunc(parts, documented, func(part, name string) bool {
		return part == name || strings.HasPrefix(part, "{") && (strings.HasPrefix(name, ":") || strings.HasPrefix(path, "/v1/agent/token/"))
	})
}

// readsParameter reports whether the package with a route, or the basis of all routes, has the name of a parameter.
func (s *source) readsParameter(path, name string) bool {
	for dir, texts := range s.byDir {
		if (texts[path] || filepath.Base(dir) == "httpserver") && texts[name] {
			return true
		}
	}
	return false
}

func metricTable(t *testing.T, s *source) *table {
	t.Helper()
	metrics := newTable("metric")
	for _, line := range lines(t, "metrics.txt") {
		metrics.add(line[0], s.hasMetric(line[0]))
	}
	return metrics
}

func variableTable(t *testing.T, s *source) *table {
	t.Helper()
	variables := newTable("variable")
	for _, line := range lines(t, "environment.txt") {
		variables.add(line[0], s.all[line[0]] || strings.Contains(s.other, line[0]))
	}
	return variables
}

// values are one of each type: a setting takes at least one of them. Of some settings only one has no effect.
var values = []string{`true`, `false`, `7`, `"7"`, `"7s"`, `["7"]`, `{ a = "7" }`, `[{ a = "7" }]`}

// settingTable compares the settings with what an agent says at its start.
func settingTable(t *testing.T) *table {
	t.Helper()
	settings := newTable("setting")
	for _, line := range lines(t, "settings.txt") {
		known, works := false, true
		for _, value := range values {
			_, warnings, err := config.Load(config.Sources{Fragments: []string{setting(line[0], value)}, Dev: true})
			known = known || err == nil || !strings.Contains(err.Error(), "invalid config key")
			for _, w := range warnings {
				works = works && !strings.HasPrefix(w, "these settings are ignored because ")
			}
		}
		settings.add(line[0], known && works)
	}
	return settings
}

// setting returns the text that sets a key, such as telemetry.disable_compat_1.9, to a value.
func setting(key, value string) string {
	block, last, nested := strings.Cut(key, ".")
	if !nested || strings.HasSuffix(block, "_1") {
		return fmt.Sprintf("%q = %s", key, value)
	}
	return block + " { " + setting(last, value) + " }"
}
