//go:build ci || release

package reference

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// source has the strings in the program's source, without tests.
type source struct {
	byDir   map[string]map[string]bool // by the directory of a package
	all     map[string]bool
	other   string          // text of the scripts in build/
	metrics map[string]bool // all, as Prometheus writes names

	recorded map[string]string // kinds of the metrics that internal/ records under a literal name
}

// libraries are modules whose metrics and variables are those of the program.
var libraries = []string{
	"github.com/hashicorp/consul/api", "github.com/hashicorp/raft", "github.com/hashicorp/raft-wal", "github.com/hashicorp/serf", "github.com/hashicorp/memberlist",
	"github.com/coreos/go-systemd/v22",
}

// parsedSource saves later tests the time to parse it. They do not run in parallel.
var parsedSource *source

func readSource(t *testing.T) *source {
	t.Helper()
	if parsedSource != nil {
		return parsedSource
	}
	s := &source{byDir: map[string]map[string]bool{}, all: map[string]bool{}, recorded: map[string]string{}}
	for _, dir := range []string{"../../internal", "../../cmd"} {
		s.read(t, dir)
	}
	list := exec.Command("go", append([]string{"list", "-m", "-f", "{{.Dir}}"}, libraries...)...)
	dirs, err := list.Output()
	if err != nil {
		t.Fatalf("%s: %v", list, err)
	}
	for dir := range strings.Lines(string(dirs)) {
		s.read(t, strings.TrimSpace(dir))
	}
	err = filepath.WalkDir("../../build", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		s.other += string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	parsedSource = s
	return s
}

// read adds the strings of the Go files below root.
func (s *source) read(t *testing.T, root string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir := filepath.Dir(path)
		if s.byDir[dir] == nil {
			s.byDir[dir] = map[string]bool{}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			for _, text := range stringsOf(n) {
				s.byDir[dir][text], s.all[text] = true, true
			}
			if name, kind := recordedMetric(n); kind != "" && root == "../../internal" {
				s.recorded[name] = kind
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// stringsOf returns the value of a string, or the name of a metric from its parts. Parts that are not strings are "*".
func stringsOf(n ast.Node) []string {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil && n.Kind == token.STRING {
			return []string{text}
		}
	case *ast.BinaryExpr: // "raft.wal." + name
		if text := stringsOf(n.X); n.Op == token.ADD && len(text) == 1 && strings.HasSuffix(text[0], ".") {
			return []string{text[0] + "*"}
		}
	case *ast.CallExpr: // append(prefix, "oldestLogAge")
		if name, ok := n.Fun.(*ast.Ident); ok && name.Name == "append" && len(n.Args) == 2 {
			if text := stringsOf(n.Args[1]); len(text) == 1 {
				return []string{"*." + text[0]}
			}
		}
	case *ast.CompositeLit: // []string{"serf", "member", status}
		var parts []string
		for _, e := range n.Elts {
			text := stringsOf(e)
			if len(text) != 1 {
				text = []string{"*"}
			}
			parts = append(parts, text[0])
		}
		if len(parts) > 1 && parts[0] != "*" {
			return []string{strings.Join(parts, ".")}
		}
	}
	return nil
}

// hasMetric reports whether the source has the name of a metric, or its beginning and its end. Prometheus has an
// underscore between all parts.
func (s *source) hasMetric(name string) bool {
	name = prometheus.Replace(name)
	if s.metrics == nil {
		s.metrics = map[string]bool{}
		for text := range s.all {
			s.metrics[prometheus.Replace(text)] = true
		}
	}
	for at, c := range name {
		if c == '_' && (s.metrics[name[:at]+"_*"] && s.metrics[name[at+1:]] || s.metrics[name[:at]] && s.metrics["*_"+name[at+1:]]) {
			return true
		}
	}
	return s.metrics[name]
}

var prometheus = strings.NewReplacer(".", "_", "-", "_")
