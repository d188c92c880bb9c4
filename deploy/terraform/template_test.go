//go:build ci || release

package terraform

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// cfnTemplate evaluates a CloudFormation template. A reference to a resource is its logical ID, and to its ARN "arn:" and that ID.
type cfnTemplate struct {
	Parameters map[string]struct {
		Type    string  `yaml:"Type"`
		Default *string `yaml:"Default"`
		Pattern string  `yaml:"AllowedPattern"`
	} `yaml:"Parameters"`
	Conditions map[string]yaml.Node `yaml:"Conditions"`
	Outputs    map[string]yaml.Node `yaml:"Outputs"`
	Resources  map[string]struct {
		Type       string    `yaml:"Type"`
		Condition  string    `yaml:"Condition"`
		Deletion   string    `yaml:"DeletionPolicy"`
		Properties yaml.Node `yaml:"Properties"`
	} `yaml:"Resources"`

	t      *testing.T
	values map[string]any // of parameters and imports
}

const stackARN = "arn:aws:cloudformation:us-west-2:" + account + ":stack/lictor/"

func readTemplate(t *testing.T, name string, values map[string]any) *cfnTemplate {
	t.Helper()
	c := &cfnTemplate{t: t}
	if err := yaml.Unmarshal(must(os.ReadFile("../cloudformation/"+name)), c); err != nil {
		t.Fatal(err)
	}
	c.values = map[string]any{"AWS::Partition": "aws", "AWS::Region": "us-west-2", "AWS::AccountId": account, "AWS::NoValue": nil}
	c.values["AWS::StackId"] = stackARN + "1"
	maps.Copy(c.values, values)
	for name, parameter := range c.Parameters {
		if c.values[name] == nil && parameter.Default != nil {
			c.values[name] = *parameter.Default
		}
		if text, ok := c.values[name].(string); ok && strings.Contains(parameter.Type, "List") {
			c.values[name] = c.call("!Split", []any{",", text})
		}
	}
	return c
}

func (c *cfnTemplate) properties(id string) map[string]any {
	resource := c.Resources[id]
	if resource.Properties.Kind == 0 {
		return map[string]any{}
	}
	return c.evaluate(&resource.Properties).(map[string]any)
}

func (c *cfnTemplate) holds(condition string) bool {
	node := c.Conditions[condition]
	return condition == "" || c.evaluate(&node).(bool)
}

func (c *cfnTemplate) evaluate(node *yaml.Node) (value any) {
	var list []any
	for _, child := range node.Content {
		list = append(list, c.evaluate(child))
	}
	switch {
	case !strings.HasPrefix(node.ShortTag(), "!!"):
		if node.Kind == yaml.ScalarNode {
			list = []any{node.Value, map[string]any{}}
		}
		return c.call(node.Tag, list)
	case node.Kind == yaml.SequenceNode:
		return list
	case node.Kind == yaml.MappingNode:
		members := map[string]any{}
		for i := 0; i < len(list); i += 2 {
			if list[i+1] != nil { // AWS::NoValue
				members[list[i].(string)] = list[i+1]
			}
		}
		return members
	}
	if err := node.Decode(&value); err != nil {
		c.t.Fatal(err)
	}
	return value
}

var cfnVariable = regexp.MustCompile(`\$\{[^}]+\}`)

func (c *cfnTemplate) call(function string, args []any) any {
	first := fmt.Sprint(args[0])
	switch function {
	case "!Ref", "!GetAtt", "!ImportValue":
		return c.reference(first)
	case "!Equals":
		return args[0] == args[1]
	case "!Not":
		return !args[0].(bool)
	case "!If":
		return map[bool]any{true: args[1], false: args[2]}[c.holds(first)]
	case "!Select":
		return args[1].([]any)[args[0].(int)]
	case "!Split":
		var parts []any
		for part := range strings.SplitSeq(args[1].(string), first) {
			parts = append(parts, part)
		}
		return parts
	case "!Join":
		var parts []string
		for _, part := range args[1].([]any) {
			parts = append(parts, part.(string))
		}
		return strings.Join(parts, first)
	case "!Sub":
		return cfnVariable.ReplaceAllStringFunc(first, func(variable string) string {
			name := strings.Trim(variable, "${}")
			if value, ok := args[1].(map[string]any)[name]; ok {
				return value.(string)
			}
			return c.reference(name).(string)
		})
	}
	c.t.Fatalf("the test cannot evaluate %s", function)
	return nil
}

func (c *cfnTemplate) reference(name string) any {
	if value, ok := c.values[name]; ok {
		return value
	}
	id, attribute, _ := strings.Cut(name, ".")
	switch kind := c.Resources[id].Type; {
	case kind == "":
		c.t.Fatalf("%s has no value", name)
	case attribute == "Arn", kind == "AWS::SecretsManager::Secret", kind == "AWS::ECS::TaskDefinition",
		strings.HasPrefix(kind, "AWS::ElasticLoadBalancingV2::"):
		return "arn:" + id
	case kind == "AWS::Logs::LogGroup" && c.properties(id)["LogGroupName"] != nil:
		return c.properties(id)["LogGroupName"]
	}
	return name
}
