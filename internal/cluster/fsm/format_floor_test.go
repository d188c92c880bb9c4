package fsm

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// After FormatFloor is raised, this test lists the gates to delete. FormatRaise passes, since its version is no constant.
func TestFormatFloor_NoGates(t *testing.T) {
	positions := gotoken.NewFileSet()
	var files []*ast.File
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(source, []byte("ersion")) && !bytes.Contains(source, []byte("Format")) {
			return err
		}
		file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
		files = append(files, file)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, gate := range oldGates(files) {
		t.Errorf("%s: every server supports the formats up to %d: delete this gate", positions.Position(gate), FormatFloor)
	}
}

func TestFormatFloor_FindsPlantedGates(t *testing.T) {
	for code, isGate := range map[string]bool{
		`func (c Register) minVersion() uint64 { return max(0, versionNew) }`:  true,
		`func rowVersion() uint64 { return state.VersionNew }`:                 true,
		`func write() error { return e.CheckFormatVersion(fsm.versionAlias) }`: true,
		`func write() error { return e.CheckFormatVersion(NUMBER) }`:           true,
		`func write() bool { return tx.Format() >= versionNew }`:               true,
		`func write() bool { return versionNew > tx.Format() }`:                true,
		`func (c Register) Apply() bool { return tx.Format() < versionNew }`:   false,
		`func init() { register(commands{versionNew: Register{}}) }`:           false,
	} {
		for _, number := range []int{firstRelease + 1, FormatFloor, FormatFloor + 1} {
			source := "package p; const versionNew, VersionNew = NUMBER, NUMBER; const versionAlias = state.VersionNew; " + code
			file, err := parser.ParseFile(gotoken.NewFileSet(), "", strings.ReplaceAll(source, "NUMBER", fmt.Sprint(number)), 0)
			if err != nil {
				t.Fatal(err)
			}
			found := len(oldGates([]*ast.File{file})) > 0
			if want := isGate && number <= FormatFloor; found != want {
				t.Errorf("oldGates(%s) with format %d finds one: %t, want %t", code, number, found, want)
			}
		}
	}
}

// oldGates returns the places where a gate has a number or a constant for a format up to FormatFloor.
func oldGates(files []*ast.File) (found []gotoken.Pos) {
	values := map[string]ast.Expr{} // of constants and variables, by their name without the package
	var gates []ast.Node
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Names) == len(spec.Values) {
				for i, name := range spec.Names {
					values[name.Name] = spec.Values[i]
				}
			}
			if isGate(n) {
				gates = append(gates, n)
			}
			f, isFunc := n.(*ast.FuncDecl)
			return !isFunc || !strings.HasPrefix(f.Name.Name, "Apply") // a branch there is for stored data
		})
	}

	for _, gate := range gates {
		ast.Inspect(gate, func(n ast.Node) bool {
			number := numberOf(n, values)
			isOld := number > firstRelease && number <= FormatFloor
			if isOld {
				found = append(found, n.Pos())
			}
			return !isOld
		})
	}
	return found
}

// isGate reports whether n computes a minimum format version, checks that of the servers, or compares the format in use.
func isGate(n ast.Node) bool {
	readsFormat := func(e ast.Expr) bool {
		call, ok := e.(*ast.CallExpr)
		return ok && nameOf(call.Fun) == "Format"
	}
	switch n := n.(type) {
	case *ast.FuncDecl:
		returnsNumber := n.Type.Results.NumFields() == 1 && nameOf(n.Type.Results.List[0].Type) == "uint64"
		return returnsNumber && strings.HasSuffix(n.Name.Name, "Version") && !n.Name.IsExported()
	case *ast.CallExpr:
		return strings.HasSuffix(nameOf(n.Fun), "FormatVersion")
	case *ast.BinaryExpr:
		return readsFormat(n.X) || readsFormat(n.Y)
	}
	return false
}

// nameOf returns the name that n refers to, without its package or receiver; "" if n is no name.
func nameOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.Ident:
		return n.Name
	case *ast.SelectorExpr:
		return n.Sel.Name
	}
	return ""
}

// numberOf returns the value of an integer or of a name for one, and otherwise 0.
func numberOf(n ast.Node, values map[string]ast.Expr) int {
	for range 4 { // names of different packages can form a cycle
		if value, ok := values[nameOf(n)]; ok {
			n = value
		}
	}
	literal, ok := n.(*ast.BasicLit)
	if !ok {
		return 0
	}
	number, _ := strconv.Atoi(literal.Value) // 0 for a string
	return number
}
