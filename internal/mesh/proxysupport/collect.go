package proxysupport

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/configentry"
)

// node is a path in the table.
type node struct {
	path     string // in the spelling of the table
	row      *Row   // nil if only the paths below it have rows
	byValue  map[string]*Row
	children map[string]*node // by folded name
}

// trees has the paths of each place.
var trees = sync.OnceValue(func() map[Place]*node {
	all := map[Place]*node{}
	for place, rows := range Table {
		all[place] = newNode("")
		for i := range rows {
			for _, path := range rows[i].Paths {
				all[place].insert(path, &rows[i])
			}
		}
	}
	return all
})

func newNode(path string) *node {
	return &node{path: path, byValue: map[string]*Row{}, children: map[string]*node{}}
}

func (n *node) insert(path string, row *Row) {
	path, value, hasValue := strings.Cut(path, "=")
	for name := range strings.SplitSeq(path, ".") {
		if n.children[fold(name)] == nil {
			n.children[fold(name)] = newNode(n.pathOf(name))
		}
		n = n.children[fold(name)]
	}
	if hasValue {
		n.byValue[value] = row
	} else {
		n.row = row
	}
}

func (n *node) pathOf(child string) string { return strings.TrimPrefix(n.path+"."+child, ".") }

// declaredValue returns the text of a value that has a row of its own, and otherwise "".
func (n *node) declaredValue(v reflect.Value) string {
	if len(n.byValue) == 0 {
		return ""
	}
	text := fmt.Sprint(v)
	if v.IsValid() && v.Type() == reflect.TypeFor[jsontype.Duration]() {
		text = time.Duration(v.Int()).String()
	}
	if n.byValue[text] == nil {
		return ""
	}
	return text
}

// fold returns a name in the form in which Config keys are compared.
func fold(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// collector finds the settings in a value.
type collector struct {
	kind  configentry.Kind
	found map[string]Setting // by path
}

// collect returns the settings in a struct, ordered by path.
func collect(place Place, kind configentry.Kind, value any) (all []Setting) {
	c := collector{kind: kind, found: map[string]Setting{}}
	c.walk(trees()[place], reflect.ValueOf(value))

	logs := c.found["AccessLogs.Enabled"].Side != ""
	for _, s := range c.found {
		if strings.HasPrefix(s.Path, "AccessLogs.") && !logs { // no proxy writes them, as intended
			s.Needs = 0
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Setting) int { return strings.Compare(a.Path, b.Path) })
	return all
}

// walk visits the fields or keys of v, or those of its elements.
func (c *collector) walk(n *node, v reflect.Value) {
	switch v = indirect(v); v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if !v.Field(i).IsZero() {
				c.visit(n, v.Type().Field(i).Name, v.Field(i))
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			c.walk(n, v.Index(i))
		}
	case reflect.Map:
		for key, element := range v.Seq2() {
			if element.Kind() == reflect.Interface {
				c.visit(n, key.String(), element)
			} else { // the key is a name, such as that of a subset
				c.walk(n, element)
			}
		}
	default:
	}
}

func (c *collector) visit(parent *node, name string, v reflect.Value) {
	n := parent.children[fold(name)]
	v = indirect(v)
	switch {
	case parent.path == "" && (name == "Upstreams" || name == "UpstreamConfig"): // another place
	case n == nil:
		path := parent.pathOf(fmt.Sprintf("%.64s", name))
		c.add(Setting{Path: path, Side: Both, Needs: Unsupported, Reviewed: c.kind != Registration && parent.path == "Config"})
	case isEmpty(v) && n.declaredValue(v) == "": // it asks for nothing, but overrides an inherited value
		c.add(Setting{Path: n.path})
	case n.row == nil && v.IsZero():
		c.add(Setting{Path: n.path}) // so does an empty block
	case n.row == nil:
		c.walk(n, v)
	default:
		s := c.declared(n, v)
		if parent.path == "Config.limits" && parent.pathOf(name) != n.path && s.Needs == 0 {
			s.Needs = Envoy
			s.Note = "The built-in proxy reads only the spelling " + n.path
			s.Path = parent.pathOf(name)
		}
		c.add(s)
	}
}

// add keeps the strictest setting of a path, which the elements of a list share.
func (c *collector) add(s Setting) {
	if c.found[s.Path].Needs == 0 {
		c.found[s.Path] = s
	}
}

// declared returns the setting for a value whose path has a row.
func (c *collector) declared(n *node, v reflect.Value) Setting {
	path, row := n.path, n.row
	if value := n.declaredValue(v); value != "" {
		path += "=" + value
		row = n.byValue[value]
	}

	s := Setting{Path: path, Side: row.Side, Needs: row.Needs, Note: row.Note}
	s.OnlyMattersForHTTP, s.OnlySavesCPU = row.OnlyMattersForHTTP, row.OnlySavesCPU
	if row.Only != "" && row.Only != c.kind {
		s.Needs = Unsupported
	}
	s.Reviewed = s.Needs == Unsupported && c.kind != Registration
	return s
}

func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// isEmpty reports whether v is null, an empty list, or a zero scalar. An empty block is a setting: it can turn on defaults.
func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Invalid:
		return true
	case reflect.Struct, reflect.Map:
		return false
	case reflect.Slice:
		return v.Len() == 0
	default:
		return v.IsZero()
	}
}
