package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/test/support/tier"
)

// declaredTest is a test function or a fuzz target, with what its call of tier.In declares.
type declaredTest struct {
	testID
	jobs []string
}

func (t declaredTest) inAny(jobs []string) bool {
	return slices.ContainsFunc(jobs, func(job string) bool { return slices.Contains(t.jobs, job) })
}

// unitOnly is the jobs of a test without a declaration.
var unitOnly = []string{tier.Unit.String()}

var testName = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)

// readTests returns the tests of all tiers in the packages, ordered by package.
func readTests(dir string, packages []string) ([]declaredTest, error) {
	const format = `{{range .TestGoFiles}}compiled {{$.ImportPath}} {{$.Dir}}/{{println .}}{{end}}` +
		`{{range .XTestGoFiles}}compiled {{$.ImportPath}} {{$.Dir}}/{{println .}}{{end}}` +
		`{{range .IgnoredGoFiles}}ignored {{$.ImportPath}} {{$.Dir}}/{{println .}}{{end}}`
	cmd := exec.Command("go", append([]string{"list", "-find", "-tags", "ci,release", "-f", format}, packages...)...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}

	var tests []declaredTest
	for line := range strings.Lines(string(out)) {
		state, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		pkg, path, _ := strings.Cut(file, " ")
		inFile, err := readFile(pkg, path)
		if err != nil {
			return nil, err
		}
		switch {
		case state == "compiled":
			tests = append(tests, inFile...)
		case len(inFile) > 0 && runtime.GOOS == "linux": // Other systems ignore the tests that need Linux.
			return nil, fmt.Errorf("%s: no job compiles %s: the only tags for tests are ci || release", path, inFile[0].name)
		}
	}
	return tests, nil
}

func readFile(pkg, path string) ([]declaredTest, error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var tests []declaredTest
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || !isTest(fn) {
			if len(findDeclarations(decl)) > 0 {
				return nil, fmt.Errorf("%s: %w", path, errMisplaced)
			}
			continue
		}

		test := declaredTest{testID: testID{pkg, fn.Name.Name}}
		test.jobs, err = readJobs(fn.Body)
		if err == nil {
			_, err = tier.Of(test.jobs...)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", path, test.name, err)
		}
		tests = append(tests, test)
	}
	return tests, nil
}

func isTest(fn *ast.FuncDecl) bool {
	return fn.Recv == nil && testName.MatchString(fn.Name.Name) && fn.Name.Name != "TestMain"
}

var errMisplaced = errors.New("tier.In has to be the first statement of a test function, with its jobs as string literals")

func readJobs(body *ast.BlockStmt) ([]string, error) {
	calls := findDeclarations(body)
	if len(calls) == 0 {
		return unitOnly, nil
	}
	if len(calls) > 1 || calls[0].Pos() != body.List[0].Pos() || len(calls[0].Args) < 2 {
		return nil, errMisplaced
	}
	var jobs []string
	for _, arg := range calls[0].Args[1:] {
		literal, ok := arg.(*ast.BasicLit)
		if !ok {
			return nil, errMisplaced
		}
		job, err := strconv.Unquote(literal.Value)
		if err != nil {
			return nil, errMisplaced
		}
		jobs = append(jobs, job)
	}
	return jobs, nil
}

// findDeclarations returns the calls of tier.In below a node.
func findDeclarations(root ast.Node) []*ast.CallExpr {
	var calls []*ast.CallExpr
	for node := range ast.Preorder(root) {
		if call, ok := node.(*ast.CallExpr); ok && isDeclaration(call) {
			calls = append(calls, call)
		}
	}
	return calls
}

func isDeclaration(call *ast.CallExpr) bool {
	selector, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	pkg, ok := selector.X.(*ast.Ident)
	return ok && pkg.Name == "tier" && selector.Sel.Name == "In"
}
