package envoyconfig

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/template/parse"
)

// bootstrapTemplate is a parsed text/template for the values of a bootstrap: strings, bools, objects and results of functions. The
// execution is our own, since text/template can call any method by name. A program that links it keeps all methods: 3
// MiB in consul-ecs, which is copied for each task.
type bootstrapTemplate struct {
	name  string
	trees map[string]*parse.Tree // by template name
}

func parseTemplate(name, text string) (*bootstrapTemplate, error) {
	trees, err := parse.Parse(name, text, "", "", functions)
	if err != nil {
		return nil, err
	}
	return &bootstrapTemplate{name, trees}, nil
}

func (t *bootstrapTemplate) execute(out io.Writer, values object) error {
	if err := t.render(out, t.name, values, 0); err != nil {
		return fmt.Errorf("template: %w", err)
	}
	return nil
}

const maxCalls = 10_000 // nested template calls

func (t *bootstrapTemplate) render(out io.Writer, name string, dot any, calls int) error {
	tree := t.trees[name]
	switch {
	case calls > maxCalls:
		return fmt.Errorf("too many nested calls of %s", name)
	case tree == nil:
		return fmt.Errorf("there is no template %q", name)
	}
	r := renderer{bootstrapTemplate: t, calls: calls, out: out, variables: []variable{{"$", dot}}}
	return r.walk(tree.Root, dot)
}

type variable struct {
	name  string
	value any
}

type renderer struct {
	*bootstrapTemplate
	calls     int
	out       io.Writer
	variables []variable
}

// Errors for break and continue, handled by the innermost range.
var errBreak, errContinue = errors.New("break"), errors.New("continue")

func (r *renderer) walk(n parse.Node, dot any) error {
	switch n := n.(type) {
	case *parse.ListNode:
		if n == nil {
			return nil
		}
		for _, one := range n.Nodes {
			if err := r.walk(one, dot); err != nil {
				return err
			}
		}
		return nil
	case *parse.TextNode:
		_, err := r.out.Write(n.Text)
		return err
	case *parse.CommentNode:
		return nil
	case *parse.ActionNode:
		v, err := r.pipe(n.Pipe, dot)
		if v == nil {
			v = "<no value>"
		}
		if err == nil && len(n.Pipe.Decl) == 0 {
			_, err = fmt.Fprint(r.out, v)
		}
		return err
	case *parse.IfNode:
		return r.branch(&n.BranchNode, dot)
	case *parse.WithNode:
		return r.branch(&n.BranchNode, dot)
	case *parse.RangeNode:
		return r.branch(&n.BranchNode, dot)
	case *parse.BreakNode:
		return errBreak
	case *parse.ContinueNode:
		return errContinue
	case *parse.TemplateNode:
		var inner any
		if n.Pipe != nil {
			var err error
			if inner, err = r.pipe(n.Pipe, dot); err != nil {
				return err
			}
		}
		return r.render(r.out, n.Name, inner, r.calls+1)
	}
	return fmt.Errorf("%s is not supported", n)
}

// branch executes if, with and range.
func (r *renderer) branch(n *parse.BranchNode, dot any) error {
	scope := len(r.variables)
	defer func() { r.variables = r.variables[:scope] }()
	v, err := r.pipe(n.Pipe, dot)
	switch {
	case err != nil:
		return err
	case n.NodeType == parse.NodeRange:
		return r.rangeLoop(n, v, dot)
	case !isTrue(v):
		return r.walk(n.ElseList, dot)
	case n.NodeType == parse.NodeWith:
		dot = v
	}
	return r.walk(n.List, dot)
}

// rangeLoop executes the body of a range for each value of an object, sorted by key, or for the numbers below an int.
func (r *renderer) rangeLoop(n *parse.BranchNode, over, dot any) error {
	scope := len(r.variables)
	once := func(key, value any) error {
		r.variables = r.variables[:scope]
		names := n.Pipe.Decl
		for i, v := range []any{key, value}[2-len(names):] {
			r.set(names[i].Ident[0], v)
		}
		if err := r.walk(n.List, value); !errors.Is(err, errContinue) {
			return err
		}
		return nil
	}
	var err error
	switch over := byteToInt(over).(type) {
	case nil:
		return r.walk(n.ElseList, dot)
	case object:
		if len(over) == 0 {
			return r.walk(n.ElseList, dot)
		}
		for _, key := range slices.Sorted(maps.Keys(over)) {
			if err = once(key, over[key]); err != nil {
				break
			}
		}
	case int:
		if len(n.Pipe.Decl) > 1 {
			return fmt.Errorf("range over %d has one variable", over)
		}
		if over <= 0 {
			return r.walk(n.ElseList, dot)
		}
		for i := range over {
			if err = once(nil, i); err != nil {
				break
			}
		}
	default:
		return fmt.Errorf("cannot range over %v", over)
	}
	if errors.Is(err, errBreak) {
		return nil
	}
	return err
}

// set assigns to the innermost variable with a name.
func (r *renderer) set(name string, value any) {
	for i := range r.variables {
		if v := &r.variables[len(r.variables)-1-i]; v.name == name {
			v.value = value
			return
		}
	}
}

func (r *renderer) pipe(p *parse.PipeNode, dot any) (value any, err error) {
	for i, c := range p.Cmds {
		var piped []any
		if i > 0 {
			piped = []any{value}
		}
		switch first := c.Args[0].(type) {
		case *parse.IdentifierNode:
			value, err = r.call(first.Ident, c.Args[1:], piped, dot)
		case *parse.NilNode:
			err = errors.New("nil is not a command")
		default:
			if len(c.Args) > 1 || i > 0 {
				return nil, fmt.Errorf("%s is not a function", first)
			}
			value, err = r.value(first, dot)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, d := range p.Decl {
		if p.IsAssign {
			r.set(d.Ident[0], value)
		} else {
			r.variables = append(r.variables, variable{d.Ident[0], value})
		}
	}
	return value, nil
}

func (r *renderer) value(n parse.Node, dot any) (any, error) {
	switch n := n.(type) {
	case *parse.DotNode:
		return dot, nil
	case *parse.FieldNode:
		return field(dot, n.Ident)
	case *parse.ChainNode:
		v, err := r.value(n.Node, dot)
		if err != nil {
			return nil, err
		}
		return field(v, n.Field)
	case *parse.VariableNode:
		for _, v := range slices.Backward(r.variables) {
			if v.name == n.Ident[0] {
				return field(v.value, n.Ident[1:])
			}
		}
	case *parse.PipeNode:
		return r.pipe(n, dot)
	case *parse.IdentifierNode:
		return r.call(n.Ident, nil, nil, dot)
	case *parse.NilNode:
		return nil, nil
	case *parse.StringNode:
		return n.Text, nil
	case *parse.BoolNode:
		return n.True, nil
	case *parse.NumberNode:
		return number(n)
	}
	return nil, fmt.Errorf("%s is not supported", n)
}

// number returns the value of a number in its written type: 1e3 is not an int.
func number(n *parse.NumberNode) (any, error) {
	prefixed := strings.HasPrefix(strings.ToLower(strings.TrimLeft(n.Text, "+-")), "0x")
	switch {
	case n.IsComplex:
		return n.Complex128, nil
	case n.Text[0] != '\'' && (strings.ContainsAny(n.Text, "pP") || !prefixed && strings.ContainsAny(n.Text, ".eE")):
		return n.Float64, nil
	case n.IsInt:
		return int(n.Int64), nil
	}
	return nil, fmt.Errorf("%s is too large", n)
}

// field returns the value at a path in nested objects.
func field(of any, path []string) (any, error) {
	for _, name := range path {
		o, _ := of.(object) // other values have no fields
		var ok bool
		if of, ok = o[name]; !ok {
			return nil, fmt.Errorf("there is no %s", name)
		}
	}
	return of, nil
}
