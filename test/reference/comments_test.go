//go:build ci || release

package reference

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const module = "github.com/lictor/lictor/"

// constants, in place of a field's name, selects the values of the constants of a string type.
const constants = "const"

// comments reads the comments of types and fields from the source, so that the programs need not contain them.
type comments struct {
	t        *testing.T
	packages map[string]map[string]string // by import path, then by Type, Type.Field or Type.Field.Field
}

func newComments(t *testing.T) *comments {
	return &comments{t: t, packages: map[string]map[string]string{}}
}

// of returns the comment of a named type, or of the field at a path in it. Each paragraph is one line.
func (c *comments) of(typ reflect.Type, path ...string) string {
	dir, ours := strings.CutPrefix(typ.PkgPath(), module)
	if ours && c.packages[dir] == nil {
		c.packages[dir] = c.read(dir)
	}
	return c.packages[dir][strings.Join(append([]string{typ.Name()}, path...), ".")]
}

func (c *comments) read(dir string) map[string]string {
	found := map[string]string{}
	for _, file := range parseDir(c.t, dir) {
		for _, decl := range file.Decls {
			group, ok := decl.(*ast.GenDecl)
			if !ok {
				continue
			}
			for _, spec := range group.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					found[spec.Name.Name] = commentText(spec.Doc, group.Doc)
					addFieldComments(found, spec.Name.Name, spec.Type)
				case *ast.ValueSpec:
					if typ, ok := spec.Type.(*ast.Ident); ok && group.Tok == token.CONST {
						for _, value := range stringsOf(spec.Values[0]) {
							found[typ.Name+"."+constants] += " `" + value + "`"
						}
					}
				}
			}
		}
	}
	return found
}

// parseDir parses the Go files of a directory of the repository, without tests.
func parseDir(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("..", "..", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}

func addFieldComments(found map[string]string, prefix string, typ ast.Expr) {
	fields, ok := typ.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range fields.Fields.List {
		for _, name := range field.Names {
			found[prefix+"."+name.Name] = commentText(field.Doc, field.Comment)
			addFieldComments(found, prefix+"."+name.Name, field.Type)
		}
	}
}

// commentText returns the first of the comments that exists.
func commentText(groups ...*ast.CommentGroup) string {
	for _, group := range groups {
		if text := strings.TrimSpace(group.Text()); text != "" {
			return strings.NewReplacer("\n\n", "\n\n", "\n", " ").Replace(text)
		}
	}
	return ""
}

// jsonField is a field of a struct as encoding/json sees it.
type jsonField struct {
	reflect.StructField
	key      string
	owner    reflect.Type // the struct that declares the field, which may be embedded
	optional bool         // omitted if empty
}

func jsonFields(typ reflect.Type) (all []jsonField) {
	for _, f := range reflect.VisibleFields(typ) {
		key, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.IsExported() || key == "-" || f.Anonymous && key == "" && deref(f.Type).Kind() == reflect.Struct {
			continue
		}
		field := jsonField{StructField: f, key: key, owner: typ, optional: strings.Contains(options, "omit")}
		if key == "" {
			field.key = f.Name
		}
		promoted := true
		for _, i := range f.Index[:len(f.Index)-1] {
			embedded := field.owner.Field(i)
			name, _, _ := strings.Cut(embedded.Tag.Get("json"), ",")
			promoted = promoted && name == ""
			field.optional = field.optional || embedded.Type.Kind() == reflect.Pointer
			field.owner = deref(embedded.Type)
		}
		if promoted {
			all = append(all, field)
		}
	}
	return all
}

func deref(typ reflect.Type) reflect.Type {
	for typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	return typ
}
