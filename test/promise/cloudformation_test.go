//go:build linux && (ci || release)

package promise

import (
	"encoding/json"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/lictor/lictor/test/support/installed"
)

func cloudFormationTemplates(t *testing.T, b build) object {
	templates := object{}
	for _, file := range glob(t, b.source(t, "deploy/cloudformation/*.yaml")) {
		var document yaml.Node
		must(t, yaml.Unmarshal([]byte(readFile(t, file)), &document))
		templates[filepath.Base(file)] = template(fromYAML(document.Content[0]).(object)).withDefaults()
	}
	return templates
}

// cdkTemplates reads what .ci/cdk has synthesized from the same programs with both libraries.
func cdkTemplates(t *testing.T) (released, current any) {
	dir := installed.Tool(t, "cdk-templates")
	read := func(library string) object {
		templates := object{}
		for _, file := range glob(t, filepath.Join(dir, library, "*.template.json")) {
			var stack template
			must(t, json.Unmarshal([]byte(readFile(t, file)), &stack))
			templates[filepath.Base(file)] = stack.withDefaults()
		}
		return templates
	}
	return read("old"), read("new")
}

// fromYAML returns the JSON form of a template, in which functions have their long names.
func fromYAML(node *yaml.Node) any {
	var value any = node.Value
	switch node.Kind {
	case yaml.SequenceNode:
		var elements []any
		for _, element := range node.Content {
			elements = append(elements, fromYAML(element))
		}
		value = elements
	case yaml.MappingNode:
		fields := object{}
		for pair := range slices.Chunk(node.Content, 2) {
			fields[pair[0].Value] = fromYAML(pair[1])
		}
		value = fields
	}

	switch {
	case node.Tag == "", strings.HasPrefix(node.Tag, "!!"):
		return value
	case node.Tag == "!Ref":
		return object{"Ref": value}
	}
	return object{"Fn::" + node.Tag[1:]: value}
}

// template is a template of CloudFormation in its JSON form.
type template object

func (c template) section(name string) object {
	section, _ := c[name].(object)
	return section
}

// withDefaults returns what a stack gets that sets only the required parameters. A new parameter whose default keeps a value
// therefore changes no resource.
func (c template) withDefaults() object {
	for _, name := range []string{"Parameters", "Outputs"} {
		for _, declaration := range c.section(name) {
			delete(declaration.(object), "Description")
			delete(declaration.(object), "ConstraintDescription")
		}
	}
	for _, resource := range c.section("Resources") {
		properties, _ := resource.(object)["Properties"].(object)
		delete(properties, "AlarmDescription")
	}
	sections := object{}
	for _, name := range []string{"Parameters", "Mappings", "Conditions", "Resources", "Outputs"} {
		sections[name] = c.resolve(c.section(name))
	}
	return sections
}

// resolve returns nil for AWS::NoValue.
func (c template) resolve(value any) any {
	switch value := value.(type) {
	case []any:
		var elements []any
		for _, element := range value {
			if resolved := c.resolve(element); resolved != nil {
				elements = append(elements, resolved)
			}
		}
		return elements
	case object:
		fields := object{}
		for key, field := range value {
			if result, ok := c.call(key, field); ok {
				return result
			}
			if resolved := c.resolve(field); resolved != nil {
				fields[key] = resolved
			}
		}
		return fields
	}
	return value
}

// call evaluates the functions that select values by parameters. All others are compared as they are written.
func (c template) call(function string, argument any) (result any, ok bool) {
	args, _ := argument.([]any)
	switch function {
	case "Ref":
		parameter, _ := c.section("Parameters")[argument.(string)].(object)
		return parameter["Default"], parameter["Default"] != nil || argument == "AWS::NoValue"
	case "Fn::Equals":
		return reflect.DeepEqual(c.resolve(args[0]), c.resolve(args[1])), true
	case "Fn::Not":
		holds, known := c.resolve(args[0]).(bool)
		return !holds, known
	case "Fn::Join":
		return "", c.resolve(args[1]) == "" // a list parameter that is empty
	case "Fn::If":
		holds, known := c.resolve(c.section("Conditions")[args[0].(string)]).(bool)
		if holds {
			return c.resolve(args[1]), true
		}
		return c.resolve(args[2]), known
	}
	return nil, false
}
