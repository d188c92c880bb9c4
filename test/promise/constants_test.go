//go:build linux && (ci || release)

package promise

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

// defaultConstants covers the defaults that no program prints, such as the timeouts of the built-in proxy. Names in the source are
// not promised, so only constants that both builds have are compared.
func defaultConstants(t *testing.T) (released, current any) {
	before := readConstants(t, release)
	after := readConstants(t, workingTree)
	maps.DeleteFunc(before, func(name string, _ any) bool { return after[name] == nil })
	maps.DeleteFunc(after, func(name string, _ any) bool { return before[name] == nil })
	return before, after
}

// readConstants returns the expressions of the product's constants whose names begin with "default".
func readConstants(t *testing.T, b build) object {
	constants := object{}
	must(t, filepath.WalkDir(b.source(t, "internal"), func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "testdata", entry.Name() == "awslocal": // which follows the defaults of AWS
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			addConstants(constants, file)
		}
		return err
	}))
	return constants
}

func addConstants(constants object, file *ast.File) {
	for _, declaration := range file.Decls {
		group, ok := declaration.(*ast.GenDecl)
		if !ok || group.Tok != token.CONST {
			continue
		}
		for _, spec := range group.Specs {
			line := spec.(*ast.ValueSpec)
			for i, value := range line.Values {
				name := line.Names[i].Name
				if strings.HasPrefix(strings.ToLower(name), "default") {
					constants[file.Name.Name+"."+name] = types.ExprString(value)
				}
			}
		}
	}
}
