//go:build ci || release

package reference

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/xeipuuv/gojsonschema"

	"github.com/lictor/lictor/internal/cli/lictor/setup"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/test/support/refdoc"
	"github.com/lictor/lictor/test/support/tier"
)

type object = map[string]any

// taskExample is on the page, and has to be valid.
const taskExample = `{
  "bootstrapDir": "/consul",
  "consulServers": {"hosts": "servers.internal"},
  "consulLogin": {"enabled": true},
  "transparentProxy": {"enabled": false},
  "service": {"name": "web", "port": 8080},
  "proxy": {"upstreams": [{"destinationName": "api", "localBindPort": 9191}]}
}`

// taskReference adds the comments of ecsconfig.Config to the embedded schema, and lists its properties.
type taskReference struct {
	docs        *comments
	definitions object
}

func TestReference_TaskAndToolSettings(t *testing.T) {
	tier.In(t, "ci:long")
	var schema object
	if err := json.Unmarshal(ecsconfig.Schema, &schema); err != nil {
		t.Fatal(err)
	}
	r := &taskReference{docs: newComments(t), definitions: child(schema, "definitions")}
	delete(schema, "definitions")
	config := reflect.TypeFor[ecsconfig.Config]()
	schema = r.describe(schema, config, config, nil)
	published := indented(t, schema)
	result, err := gojsonschema.Validate(gojsonschema.NewStringLoader(published), gojsonschema.NewStringLoader(taskExample))
	if _, parseErr := ecsconfig.Parse([]byte(taskExample)); err != nil || parseErr != nil || !result.Valid() {
		t.Errorf("the example is invalid: %v, %v, %v", result, err, parseErr)
	}
	refdoc.Check(t, ".", "", map[string]string{"ecs-config.schema.json": published})

	var task, service refdoc.Page
	task.Block("# A task's configuration")
	task.Block("`consul-ecs` reads this JSON from the environment variable `CONSUL_ECS_CONFIG_JSON`. `lictor task-definition` and the " +
		"Terraform modules write it for you. Editors can validate it with the [JSON Schema](../ecs-config.schema.json). " +
		"`service`, `proxy` and `gateway` have [their own page](task-service.md).")
	task.Block("```json\n%s\n```", taskExample)
	service.Block("# A task's service, proxy and gateway")
	service.Block("These objects are part of [a task's configuration](task.md), `CONSUL_ECS_CONFIG_JSON`. " +
		"`[]` stands for each item of a list.")
	var sections []jsonField
	for _, f := range jsonFields(config) {
		if name, property := propertyOf(schema, f); property["properties"] == nil {
			listProperty(&task, name, schema, name)
		} else {
			sections = append(sections, f)
		}
	}
	for _, f := range sections {
		name, _ := propertyOf(schema, f)
		page := &task
		if slices.Contains([]string{"service", "proxy", "gateway"}, name) {
			page = &service
		}
		page.Block("## %s", name)
		listProperty(page, name, schema, name)
	}
	refdoc.Check(t, "settings", "the comments and the schema in `internal/task/ecsconfig`",
		map[string]string{"task.md": task.String(), "task-service.md": service.String()})
	refdoc.Check(t, "settings", "the comments in `internal/cli/lictor/setup` and the help of `lictor task-definition`",
		map[string]string{"lictor.md": toolsPage(t, r.docs)})
}

func TestReference_SidecarVariables(t *testing.T) {
	tier.In(t, "ci:long")
	var page refdoc.Page
	page.Block("# The sidecar's variables")
	page.Block("`consul-ecs sidecar` reads these environment variables. Lists are separated by commas, and an empty value counts as " +
		"unset. In parentheses is the field of [the JSON configuration](task.md) that a variable sets.")
	for _, v := range ecsconfig.Variables() {
		if v.Field != "" {
			v.Field = " (`" + v.Field + "`)"
		}
		if v.Default != "" {
			v.Help += " Default: `" + v.Default + "`."
		}
		page.Item("`%s`%s: %s", v.Name, v.Field, refdoc.Text(v.Help))
	}
	refdoc.Check(t, "settings", "the table in `internal/task/ecsconfig/variables.go`", map[string]string{"sidecar.md": page.String()})
}

func child(parent object, key string) object {
	found, _ := parent[key].(object)
	return found
}

func indented(t *testing.T, v any) string {
	t.Helper()
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// propertyOf returns the property of a schema that is decoded into a field.
func propertyOf(schema object, f jsonField) (string, object) {
	for name := range child(schema, "properties") {
		if strings.EqualFold(name, f.key) {
			return name, child(child(schema, "properties"), name)
		}
	}
	return "", nil
}

// describe returns a copy of the schema of typ with references resolved, and a description for each property. An
// anonymous struct is at path in the named type owner.
func (r *taskReference) describe(schema object, typ, owner reflect.Type, path []string) object {
	if ref, ok := schema["$ref"].(string); ok {
		schema = child(r.definitions, strings.TrimPrefix(ref, "#/definitions/"))
	}
	schema = maps.Clone(schema)
	if typ = deref(typ); typ.Name() != "" {
		owner, path = typ, nil
	}
	if items := child(schema, "items"); items != nil {
		schema["items"] = r.describe(items, typ.Elem(), owner, path)
	}
	if schema["properties"] == nil {
		return schema
	}
	properties := object{}
	for _, f := range jsonFields(typ) {
		if name, property := propertyOf(schema, f); property != nil {
			path := append(slices.Clone(path), f.Name)
			property = r.describe(property, f.Type, owner, path)
			if text := r.docs.of(owner, path...); strings.HasSuffix(text, ".") {
				property["description"], properties[name] = text, property
			}
		}
	}
	for name := range child(schema, "properties") {
		if properties[name] == nil {
			r.docs.t.Errorf("%s has no description of %s: write a sentence above the field", owner, name)
		}
	}
	schema["properties"] = properties
	return schema
}

// listProperty lists a property of parent under its path, and then the properties inside it.
func listProperty(page *refdoc.Page, path string, parent object, name string) {
	schema := child(child(parent, "properties"), name)
	facts := schemaType(schema)
	if required, _ := parent["required"].([]any); slices.Contains(required, any(name)) {
		facts += "; required"
	}
	page.Item("`%s` (%s): %s", path, facts, refdoc.Text(fmt.Sprint(schema["description"])))
	if items := child(schema, "items"); items != nil {
		schema, path = items, path+"[]"
	}
	for _, name := range slices.Sorted(maps.Keys(child(schema, "properties"))) {
		listProperty(page, path+"."+name, schema, name)
	}
}

func schemaType(schema object) string {
	if values, ok := schema["enum"].([]any); ok {
		var names []string
		for _, value := range values {
			name, _ := value.(string) // null is omitted
			names = append(names, name)
		}
		return refdoc.Code(names...)
	}
	name := schema["type"]
	if withNull, ok := name.([]any); ok {
		name = withNull[0]
	}
	if name == "array" {
		return "list of " + schemaType(child(schema, "items")) + "s"
	}
	return cmp.Or(map[any]string{"integer": "int", "boolean": "bool"}[name], fmt.Sprint(name))
}

// toolsPage describes the files of lictor setup and lictor task-definition.
func toolsPage(t *testing.T, docs *comments) string {
	t.Helper()
	var page refdoc.Page
	page.Block("# Settings files of lictor")
	page.Block("Both files are HCL or JSON, and at most 64 KiB; that of `lictor setup` 1 MiB. Unknown keys are errors.")
	page.Block("## lictor setup")
	page.Block("The file of [`lictor setup FILE`](../commands/lictor-setup.md) defines which AWS roles may log in.")
	var list func(prefix string, typ reflect.Type)
	list = func(prefix string, typ reflect.Type) {
		for _, f := range jsonFields(typ) {
			name, nested := typeName(f.Type)
			text := docs.of(f.owner, f.Name)
			if !strings.HasSuffix(text, ".") {
				t.Errorf("%s.%s has no description: write a sentence above the field", f.owner, f.Name)
			}
			page.Item("`%s` (%s): %s", prefix+f.key, name, refdoc.Text(text))
			if nested != nil {
				list(f.key+".", nested)
			}
		}
	}
	list("", reflect.TypeFor[setup.SetupFile]())

	page.Block("## lictor task-definition")
	page.Block("Each key in the file of [`lictor task-definition -config FILE`](../commands/lictor-task-definition.md) is also a flag, " +
		"which overrides it. Where the flag is repeated, the key takes a list.")
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	taskdefinition.Command().Flags(flags)
	types := map[string]string{"textSetting": "string", "numberSetting": "int", "boolSetting": "bool", "listSetting": "list"}
	for _, row := range tableRows(t, "internal/cli/lictor/taskdefinition", "taskSettingFlags") {
		name, key := stringsOf(row.Elts[0])[0], stringsOf(row.Elts[1])[0]
		_, usage := flag.UnquoteUsage(flags.Lookup(name))
		page.Item("`%s` (%s; flag `-%s`): %s", key, types[fmt.Sprint(row.Elts[2])], name, refdoc.Text(usage))
	}
	return page.String()
}

// tableRows returns the rows of an unexported table in the source.
func tableRows(t *testing.T, dir, variable string) (rows []*ast.CompositeLit) {
	t.Helper()
	for _, file := range parseDir(t, dir) {
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && spec.Names[0].Name == variable {
				for node := range ast.Preorder(spec.Values[0]) {
					if row, ok := node.(*ast.CompositeLit); ok && row.Type == nil {
						rows = append(rows, row)
					}
				}
			}
		}
	}
	if len(rows) == 0 {
		t.Fatalf("%s has no table %s", dir, variable)
	}
	return rows
}
