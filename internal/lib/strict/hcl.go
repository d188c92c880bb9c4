package strict

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"sync"

	"github.com/hashicorp/hcl/hcl/ast"
	"github.com/hashicorp/hcl/hcl/parser"
	"github.com/hashicorp/hcl/hcl/scanner"
	"github.com/hashicorp/hcl/hcl/token"
)

// MaxDepth is the maximum nesting depth of blocks, objects and lists in HCL.
const MaxDepth = 64

// The HCL library compiles a regular expression for the marker of each here-document, so the number of here-documents
// and the length of markers are limited.
const maxHereDocs = 1000

var longMarker = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`<<-?[\pL\p{Nd}_]{65}`)
})

// HCL parses text as HCL1. A repeated key is an error. Repeated blocks become Blocks.
func HCL(text []byte) (o *Object, err error) {
	// The library panics for some invalid literals, with the literal in the message.
	defer func() {
		if recover() != nil {
			o, err = nil, errors.New("malformed HCL: invalid number or invalid escape sequence in a string")
		}
	}()
	if err := scanHCL(text); err != nil {
		return nil, cmp.Or(MergeConflict(text), err)
	}
	file, err := parser.ParseDontErrorOnDuplicateKeys(text)
	if err != nil {
		return nil, cmp.Or(MergeConflict(text), parseError(text, err))
	}
	list, ok := file.Node.(*ast.ObjectList)
	if !ok {
		return nil, fmt.Errorf("malformed HCL: the file is not a list of settings")
	}
	return hclObject(list)
}

// scanHCL checks the nesting depth and the here-documents with the scanner of the library, because the parser is
// recursive. It also returns an error for a file without a last value, which the parser would ignore.
func scanHCL(text []byte) error {
	if at := longMarker().FindIndex(text); at != nil {
		return fmt.Errorf("line %d: the marker of a here-document is longer than 64 characters", 1+bytes.Count(text[:at[0]], []byte("\n")))
	}
	s := scanner.New(text)
	var failed error
	s.Error = func(pos token.Pos, msg string) {
		if failed == nil {
			failed = fmt.Errorf("at %s: %s", pos, scanProblem(text, pos.Offset, msg))
		}
	}
	depth, hereDocs, last := 0, 0, token.EOF
	for {
		t := s.Scan()
		switch t.Type {
		case token.EOF:
			if failed == nil && last == token.ASSIGN {
				failed = fmt.Errorf("at %s: a value is missing at the end of the file", t.Pos)
			}
			return failed
		case token.ILLEGAL:
			if failed == nil {
				failed = fmt.Errorf("at %s: illegal character", t.Pos)
			}
			return failed
		case token.LBRACE, token.LBRACK:
			depth++
		case token.RBRACE, token.RBRACK:
			depth--
		case token.HEREDOC:
			hereDocs++
		}
		if t.Type != token.COMMENT {
			last = t.Type
		}
		if depth > MaxDepth {
			return fmt.Errorf("at %s: nested more than %d levels deep", t.Pos, MaxDepth)
		}
		if hereDocs > maxHereDocs {
			return fmt.Errorf("at %s: more than %d here-documents", t.Pos, maxHereDocs)
		}
		if failed != nil {
			return failed
		}
	}
}

func hclObject(list *ast.ObjectList) (*Object, error) {
	o := NewObject()
	for _, item := range list.Items {
		if len(item.Keys) == 0 {
			panic("a block without a name")
		}
		if len(item.Keys) > MaxDepth {
			return nil, fmt.Errorf("at %s: a block with more than %d labels", item.Pos(), MaxDepth)
		}
		v, err := hclValue(item.Val)
		for i := len(item.Keys) - 1; i >= 0; i-- {
			key := item.Keys[i].Token.Value().(string)
			if err != nil {
				err = prependPath(key, err)
			} else if i > 0 { // each label is a level
				level := NewObject()
				level.Set(key, v)
				v = level
			} else {
				err = o.add(key, v)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return o, nil
}

// add sets key, or appends to the blocks of key.
func (o *Object) add(key string, v any) error {
	old, again := o.At[key]
	block, ok := v.(*Object)
	switch old := old.(type) {
	case *Object:
		if ok {
			o.Set(key, Blocks{old, block})
			return nil
		}
	case Blocks:
		if ok {
			o.Set(key, append(old, block))
			return nil
		}
	}
	if again {
		return repeatedKey(key, "duplicate key %.200q", key)
	}
	o.Set(key, v)
	return nil
}

func hclValue(n ast.Node) (any, error) {
	switch n := n.(type) {
	case *ast.LiteralType:
		return n.Token.Value(), nil
	case *ast.ObjectType:
		return hclObject(n.List)
	case *ast.ListType:
		list := make([]any, 0, len(n.List))
		for i, e := range n.List {
			v, err := hclValue(e)
			if err != nil {
				return nil, prependPath(fmt.Sprintf("[%d]", i), err)
			}
			list = append(list, v)
		}
		return list, nil
	}
	panic(fmt.Sprintf("a value of kind %T", n))
}
