package internal_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

var (
	codeSpan = regexp.MustCompile("`([^`\n]+)`")
	// repositoryPath matches a path from the root, or one below a directory of internal/, also as an argument of a command.
	repositoryPath = regexp.MustCompile(`(?:^|[ (]\.?/?)((?:internal|test|cmd|deploy|build|docs|\.ci|\.github)/[\w./*-]*[\w*])`)
	layerPath      = regexp.MustCompile(`^(?:lib|model|auth|mesh|cluster|api|agent|task|cli|dev)(?:/[a-z0-9]+)+(?:/\w+\.go)?$`)
	goFile         = regexp.MustCompile(`^[\w/*]+\.go$`)
	testName       = regexp.MustCompile(`^(?:Test|Benchmark|Fuzz)[A-Z]\w*$`)
	qualifiedName  = regexp.MustCompile(`^([a-z][a-z0-9]*)\.([A-Z]\w*)(?:\.(\w+))?(?:\(\))?$`)
)

// The manual and the decisions name only paths and Go identifiers that exist.
func TestDocs_PathsAndIdentifiers(t *testing.T) {
	tier.In(t, "ci:long")
	tree := readTree(t)
	checked := 0
	for _, page := range tree.files {
		if path.Ext(page) != ".md" || strings.Contains(page, "testdata/") {
			continue
		}
		text, err := os.ReadFile(filepath.Join("..", page))
		if err != nil {
			t.Fatal(err)
		}
		for _, span := range codeSpan.FindAllStringSubmatch(string(text), -1) {
			checked++
			if name := tree.missing(page, span[1]); name != "" {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
	if checked < 1000 {
		t.Errorf("found only %d code spans", checked)
	}
}

func TestDocs_MissingNames(t *testing.T) {
	tier.In(t, "ci:long")
	tree := readTree(t)
	for span, exists := range map[string]bool{
		"internal/lib/errs": true, "internal/errs": false, "go test ./internal/rest": false, "go test ./internal/...": true,
		"cluster/fsm": true, "cluster/nothing": false, "lib/errs/errs.go": true, "errs.go": true, "nothing.go": false,
		"errs.New": true, "errs.Nothing": false, "nothing.Config": false, "http.Server": true,
		"state.Tx.Version": true, "state.Tx.Nothing": false, "TestDocs_MissingNames": true, "TestNothing": false,
	} {
		if name := tree.missing("docs/contributing/architecture.md", span); (name == "") != exists {
			t.Errorf("missing(%q) = %q, want exists = %t", span, name, exists)
		}
	}
}

// sourceTree has the names that docs may use.
type sourceTree struct {
	files    []string        // and directories, relative to the repository
	declared map[string]bool // package, package.Name and package.Type.Member; tests by their name alone
	imported map[string]bool // names of other modules' packages
}

// missing returns the path or identifier in a code span that does not exist, or "".
func (s *sourceTree) missing(page, span string) string {
	for _, match := range repositoryPath.FindAllStringSubmatch(span, -1) {
		if !strings.HasPrefix(match[0], " /") && !s.hasPath(match[1], false) {
			return match[1]
		}
	}
	// Operators' pages have routes and keys of the same form, such as agent/self.
	forDevelopers := page == "CONTRIBUTING.md" || strings.HasPrefix(page, "docs/contributing/") || strings.HasPrefix(page, "docs/decisions/")
	exists := true
	switch name := qualifiedName.FindStringSubmatch(span); {
	case goFile.MatchString(span):
		exists = s.hasPath(span, true)
	case testName.MatchString(span):
		exists = s.declared[span]
	case forDevelopers && layerPath.MatchString(span):
		exists = s.hasPath("internal/"+span, false)
	case forDevelopers && name != nil:
		exists = s.declared[strings.TrimSuffix(span, "()")] || s.imported[name[1]] && !s.declared[name[1]]
	}
	if !exists {
		return span
	}
	return ""
}

// hasPath reports whether a pattern matches a path, or the end of one.
func (s *sourceTree) hasPath(pattern string, anyParent bool) bool {
	depth := strings.Count(pattern, "/") + 1
	return slices.ContainsFunc(s.files, func(file string) bool {
		if parts := strings.Split(file, "/"); anyParent && len(parts) > depth {
			file = path.Join(parts[len(parts)-depth:]...)
		}
		matches, err := path.Match(pattern, file)
		return err == nil && matches
	})
}

func readTree(t *testing.T) *sourceTree {
	t.Helper()
	s := &sourceTree{declared: map[string]bool{}, imported: map[string]bool{}}
	err := fs.WalkDir(os.DirFS(".."), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (slices.Contains([]string{".git", "bin", "dist"}, name) || entry.Name() == "node_modules") {
			return fs.SkipDir
		}
		s.files = append(s.files, name)
		if path.Ext(name) != ".go" || strings.Contains(name, "testdata/") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join("..", name), nil, parser.SkipObjectResolution)
		if err == nil {
			s.addFile(file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *sourceTree) addFile(file *ast.File) {
	pkg := file.Name.Name
	s.declared[pkg] = true
	for _, spec := range file.Imports {
		if !strings.Contains(spec.Path.Value, repository) {
			s.imported[path.Base(strings.Trim(spec.Path.Value, `"`))] = true
		}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			s.declared[pkg+"."+receiverPrefix(node)+node.Name.Name] = true
			if testName.MatchString(node.Name.Name) {
				s.declared[node.Name.Name] = true
			}
			return false
		case *ast.ValueSpec:
			for _, name := range node.Names {
				s.declared[pkg+"."+name.Name] = true
			}
		case *ast.TypeSpec:
			s.declared[pkg+"."+node.Name.Name] = true
			ast.Inspect(node.Type, func(part ast.Node) bool {
				if field, ok := part.(*ast.Field); ok {
					for _, name := range field.Names {
						s.declared[pkg+"."+node.Name.Name+"."+name.Name] = true
					}
				}
				return true
			})
		}
		return true
	})
}

// receiverPrefix returns "Type." for a method, and "" for a function.
func receiverPrefix(fn *ast.FuncDecl) (prefix string) {
	if fn.Recv != nil {
		ast.Inspect(fn.Recv.List[0].Type, func(node ast.Node) bool {
			if name, ok := node.(*ast.Ident); ok && prefix == "" {
				prefix = name.Name + "."
			}
			return true
		})
	}
	return prefix
}
