//go:build linux && (ci || release)

package promise

import (
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// parseHCL returns the blocks and attributes of a file as a JSON value, without evaluating them.
func parseHCL(t *testing.T, name, text string) object {
	t.Helper()
	file, problems := hclsyntax.ParseConfig([]byte(text), name, hcl.InitialPos)
	if problems.HasErrors() {
		t.Fatal(problems)
	}
	return hclSource(text).body(file.Body.(*hclsyntax.Body))
}

type hclSource []byte

func (s hclSource) body(body *hclsyntax.Body) object {
	fields := object{}
	for name, attribute := range body.Attributes {
		fields[name] = s.expression(attribute.Expr)
	}

	seen := map[string]int{}
	for _, block := range body.Blocks {
		name := strings.Join(append([]string{block.Type}, block.Labels...), ".")
		fields[elementKey(name, seen[name])] = s.body(block.Body)
		seen[name]++
	}
	return fields
}

// expression descends into objects, lists and calls, so that a new field in one of them is a difference of its own.
func (s hclSource) expression(expression hclsyntax.Expression) any {
	switch expression := expression.(type) {
	case *hclsyntax.ObjectConsExpr:
		fields := object{}
		for _, item := range expression.Items {
			fields[s.text(item.KeyExpr)] = s.expression(item.ValueExpr)
		}
		return fields
	case *hclsyntax.TupleConsExpr:
		return s.list(expression.Exprs)
	case *hclsyntax.FunctionCallExpr:
		return object{expression.Name: s.list(expression.Args)}
	}
	return s.text(expression)
}

func (s hclSource) list(expressions []hclsyntax.Expression) (values []any) {
	for _, expression := range expressions {
		values = append(values, s.expression(expression))
	}
	return values
}

func (s hclSource) text(expression hclsyntax.Expression) string {
	words := strings.Fields(string(expression.Range().SliceBytes(s)))
	return strings.Trim(strings.Join(words, " "), `"`)
}
