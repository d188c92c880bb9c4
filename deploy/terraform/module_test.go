//go:build ci || release

package terraform

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/tryfunc"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// functions has the functions of Terraform used in the modules.
var functions = map[string]function.Function{
	"can": tryfunc.CanFunc, "coalesce": stdlib.CoalesceFunc, "compact": stdlib.CompactFunc, "concat": stdlib.ConcatFunc, "contains": stdlib.ContainsFunc,
	"distinct": stdlib.DistinctFunc, "flatten": stdlib.FlattenFunc, "jsonencode": stdlib.JSONEncodeFunc, "keys": stdlib.KeysFunc,
	"length": lengthFunc,
	"join":   stdlib.JoinFunc, "lower": stdlib.LowerFunc, "max": stdlib.MaxFunc, "merge": stdlib.MergeFunc, "min": stdlib.MinFunc,
	"range": stdlib.RangeFunc, "regex": stdlib.RegexFunc, "replace": stdlib.ReplaceFunc,
	"setproduct": stdlib.SetProductFunc, "slice": stdlib.SliceFunc, "split": stdlib.SplitFunc, "tonumber": stdlib.MakeToFunc(cty.Number), "tostring": stdlib.MakeToFunc(cty.String),
	"trimprefix": stdlib.TrimPrefixFunc, "try": tryfunc.TryFunc, "values": stdlib.ValuesFunc,
	"format": stdlib.FormatFunc, "sort": stdlib.SortFunc, "ceil": stdlib.CeilFunc, "jsondecode": stdlib.JSONDecodeFunc,
	"regexall": stdlib.RegexAllFunc, "sensitive": stdlib.MakeToFunc(cty.String), "nonsensitive": stdlib.MakeToFunc(cty.String),
	"trimsuffix": stdlib.TrimSuffixFunc, "toset": stdlib.MakeToFunc(cty.Set(cty.String)),
	"floor": stdlib.FloorFunc, "file": fileFunc, "yamldecode": yamlDecodeFunc,
	"sum": function.New(&function.Spec{
		Params: []function.Parameter{{Type: cty.List(cty.Number)}},
		Type:   function.StaticReturnType(cty.Number),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			total := cty.Zero
			for _, number := range args[0].AsValueSlice() {
				total = total.Add(number)
			}
			return total, nil
		},
	}),
	"plantimestamp": function.New(&function.Spec{
		Type: function.StaticReturnType(cty.String),
		Impl: func([]cty.Value, cty.Type) (cty.Value, error) { return cty.StringVal(planTime), nil },
	}),
}

const planTime = "2027-01-01T00:00:00Z"

// lengthFunc also accepts objects and strings, as that of Terraform does.
var lengthFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Type: cty.DynamicPseudoType}},
	Type:   function.StaticReturnType(cty.Number),
	Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
		switch kind := args[0].Type(); {
		case kind == cty.String:
			return stdlib.Strlen(args[0])
		case kind.IsObjectType():
			return cty.NumberIntVal(int64(len(kind.AttributeTypes()))), nil
		}
		return stdlib.Length(args[0])
	},
})

const (
	account      = "123456789012"
	balancerName = "lb.example"
)

// given has the data sources and resources used in local values.
var given = map[string]cty.Value{
	"aws_lb":        object("gateway", cty.TupleVal([]cty.Value{object("dns_name", cty.StringVal(balancerName))})),
	"aws_s3_bucket": object("backups", cty.TupleVal([]cty.Value{object("id", cty.StringVal("backups"))})),
	"data": cty.ObjectVal(map[string]cty.Value{
		"aws_partition":       object("current", object("partition", cty.StringVal("aws"))),
		"aws_caller_identity": object("current", object("account_id", cty.StringVal(account))),
	}),
}

func object(name string, value cty.Value) cty.Value {
	return cty.ObjectVal(map[string]cty.Value{name: value})
}

// module is a Terraform module, read without a provider.
type module struct {
	t      *testing.T
	name   string
	blocks []*hclsyntax.Block
	state  map[string]cty.Value // resources in addition to given
	called map[string]cty.Value // results of outputs, by arguments
}

func read(t *testing.T, name string) *module {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(name, "*.tf"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s: %q, %v", name, files, err)
	}
	m := &module{t: t, name: name, called: map[string]cty.Value{}}
	for _, file := range files {
		m.blocks = append(m.blocks, parseFile(t, file)...)
	}
	return m
}

// parsedFiles caches blocks by the name of their file. Tests only read them.
var parsedFiles sync.Map

func parseFile(t *testing.T, file string) hclsyntax.Blocks {
	t.Helper()
	if blocks, ok := parsedFiles.Load(file); ok {
		return blocks.(hclsyntax.Blocks)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	parsed, problems := hclsyntax.ParseConfig(text, file, hcl.InitialPos)
	if problems.HasErrors() {
		t.Fatal(problems)
	}
	blocks := parsed.Body.(*hclsyntax.Body).Blocks
	parsedFiles.Store(file, blocks)
	return blocks
}

// named returns the blocks of a kind by their labels.
func (m *module) named(kind string) map[string]*hclsyntax.Body {
	found := map[string]*hclsyntax.Body{}
	for _, b := range m.blocks {
		if b.Type == kind && len(b.Labels) > 0 {
			found[b.Labels[len(b.Labels)-1]] = b.Body
		}
	}
	return found
}

// variables returns the values of all variables: from JSON, else defaults.
func (m *module) variables(given string) cty.Value {
	m.t.Helper()
	values, raw := map[string]cty.Value{}, map[string]json.RawMessage{}
	if err := json.Unmarshal([]byte(given), &raw); err != nil {
		m.t.Fatal(err)
	}
	for name, body := range m.named("variable") {
		want, defaults, problems := typeexpr.TypeConstraintWithDefaults(body.Attributes["type"].Expr)
		if problems.HasErrors() {
			m.t.Fatal(problems)
		}
		var value cty.Value
		if text, ok := raw[name]; ok {
			kind, err := ctyjson.ImpliedType(text)
			if err == nil {
				value, err = ctyjson.Unmarshal(text, kind)
			}
			if err != nil {
				m.t.Fatal(err)
			}
		} else if fallback := body.Attributes["default"]; fallback != nil {
			value, _ = fallback.Expr.Value(nil)
		} else {
			value = cty.NullVal(want.WithoutOptionalAttributesDeep())
		}
		if defaults != nil && !value.IsNull() {
			value = defaults.Apply(value)
		}
		converted, err := convert.Convert(value, want)
		if err != nil {
			m.t.Fatalf("%s: %v", name, err)
		}
		values[name] = converted
	}
	return cty.ObjectVal(values)
}

// locals evaluates all local values in the order of their dependencies.
func (m *module) locals(given string) map[string]cty.Value {
	m.t.Helper()
	left, done := map[string]hcl.Expression{}, map[string]cty.Value{}
	uses := map[string][]hcl.Traversal{}
	for _, b := range m.blocks {
		if b.Type == "locals" {
			for name, a := range b.Body.Attributes {
				left[name] = a.Expr
				uses[name] = a.Expr.Variables()
			}
		}
	}
	variables := m.variables(given)
	for progress := true; progress; {
		progress = false
		for name, expr := range left {
			if !ready(uses[name], done) {
				continue
			}
			value, problems := expr.Value(m.evaluation(variables, done))
			if problems.HasErrors() {
				m.t.Fatalf("%s: local.%s: %v", m.name, name, problems)
			}
			done[name], progress = value, true
			delete(left, name)
		}
	}
	if len(left) > 0 {
		m.t.Fatalf("%s: cannot be evaluated: %v", m.name, left)
	}
	return done
}

func (m *module) evaluation(variables cty.Value, locals map[string]cty.Value) *hcl.EvalContext {
	all := map[string]cty.Value{"var": variables, "local": cty.ObjectVal(locals)}
	maps.Copy(all, given)
	if call := m.named("module")["mesh"]; call != nil {
		all["module"] = object("mesh", m.outputs(call, &hcl.EvalContext{Variables: all}))
	}
	maps.Copy(all, m.state)
	return &hcl.EvalContext{Functions: functions, Variables: all}
}

// failedValidations returns the messages of the variables' validations that fail.
func (m *module) failedValidations(given string) (messages string) {
	m.t.Helper()
	context := &hcl.EvalContext{Functions: functions, Variables: map[string]cty.Value{"var": m.variables(given)}}
	for _, body := range m.named("variable") {
		messages += m.failed(body, "validation", context)
	}
	return messages
}

// failedPreconditions returns the messages of the preconditions of resources and outputs that fail.
func (m *module) failedPreconditions(given string, locals map[string]cty.Value) (messages string) {
	m.t.Helper()
	context := m.evaluation(m.variables(given), locals)
	for _, b := range m.blocks {
		messages += m.failed(b.Body, "precondition", context)
		for _, lifecycle := range b.Body.Blocks {
			messages += m.failed(lifecycle.Body, "precondition", context)
		}
	}
	return messages
}

// failed returns the messages of the blocks of a kind whose condition is false, a line each.
func (m *module) failed(body *hclsyntax.Body, kind string, context *hcl.EvalContext) (messages string) {
	m.t.Helper()
	for _, b := range body.Blocks {
		if b.Type != kind {
			continue
		}
		holds, problems := b.Body.Attributes["condition"].Expr.Value(context)
		message, more := b.Body.Attributes["error_message"].Expr.Value(context)
		if problems = problems.Extend(more); problems.HasErrors() {
			m.t.Fatal(problems)
		}
		if holds.False() {
			messages += message.AsString() + "\n"
		}
	}
	return messages
}

// callArguments returns the arguments of a module that m calls, as JSON.
func (m *module) callArguments(call *hclsyntax.Body, context *hcl.EvalContext) string {
	arguments := map[string]any{}
	for name, a := range call.Attributes {
		value, _ := a.Expr.Value(context) // a wrong argument fails below
		arguments[name] = plain(m.t, value)
	}
	text, err := json.Marshal(arguments)
	if err != nil {
		m.t.Fatal(err)
	}
	return string(text)
}

// outputs returns the outputs of a module that m calls.
func (m *module) outputs(call *hclsyntax.Body, context *hcl.EvalContext) cty.Value {
	text := m.callArguments(call, context)
	if known, ok := m.called[text]; ok {
		return known
	}
	source, _ := call.Attributes["source"].Expr.Value(nil) // a literal
	child, outputs := read(m.t, filepath.Base(source.AsString())), map[string]cty.Value{}
	context = child.evaluation(child.variables(text), child.locals(text))
	for name, body := range child.named("output") {
		value, problems := body.Attributes["value"].Expr.Value(context)
		if problems.HasErrors() {
			m.t.Fatal(problems)
		}
		outputs[name] = value
	}
	m.called[text] = cty.ObjectVal(outputs)
	return m.called[text]
}

// policies returns the policies of a module's roles, with the ARN of the role.
func (m *module) policies(variables, role string) (all []string) {
	m.t.Helper()
	context := m.evaluation(m.variables(variables), m.locals(variables))
	one := object("arn", cty.StringVal(role))
	for _, body := range m.named("resource") {
		policy := body.Attributes["policy"]
		if policy == nil {
			continue
		}
		for _, roles := range []cty.Value{one, cty.TupleVal([]cty.Value{one})} { // without count, or with it
			context.Variables["aws_iam_role"] = object("task", roles)
			if value, problems := policy.Expr.Value(context); !problems.HasErrors() && !value.IsNull() {
				all = append(all, value.AsString())
				break
			}
		}
	}
	return all
}

func ready(uses []hcl.Traversal, done map[string]cty.Value) bool {
	for _, used := range uses {
		if used.RootName() != "local" {
			continue
		}
		if _, ok := done[used[1].(hcl.TraverseAttr).Name]; !ok {
			return false
		}
	}
	return true
}

// plain converts a value to the types of encoding/json.
func plain(t *testing.T, value cty.Value) (v any) {
	t.Helper()
	if value.IsNull() {
		return nil
	}
	text, err := ctyjson.SimpleJSONValue{Value: value}.MarshalJSON()
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}
