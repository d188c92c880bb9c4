package importecs

import (
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// changedProperties returns what the mesh adds to an AWS::ECS::TaskDefinition or replaces in it, as lines of YAML.
func (s *service) changedProperties() ([]string, error) {
	var before, after map[string]any
	if err := errors.Join(json.Unmarshal(s.definition.text, &before), json.Unmarshal(s.output, &after)); err != nil {
		return nil, err
	}
	if inner, wrapped := before["taskDefinition"].(map[string]any); wrapped {
		maps.Copy(before, inner)
	}
	existing := map[string]map[string]any{}
	for _, c := range takeContainers(before) {
		existing[jsonText(c["name"])] = c
	}
	containers := takeContainers(after)
	lines := append(changedKeys("", before, after), "ContainerDefinitions:")
	for _, c := range containers {
		header, old := "  - Name: "+yamlText(c["name"], false), existing[jsonText(c["name"])]
		if old != nil {
			header += " # yours"
		}
		delete(c, "name")
		if changed := changedKeys("    ", old, c); len(changed) > 0 {
			lines = append(append(lines, header), changed...)
		}
	}
	return lines, nil
}

// takeContainers removes the containers from a task definition, and returns them.
func takeContainers(definition map[string]any) (containers []map[string]any) {
	list, _ := definition["containerDefinitions"].([]any)
	delete(definition, "containerDefinitions")
	for _, element := range list {
		if c, ok := element.(map[string]any); ok {
			containers = append(containers, c)
		}
	}
	return containers
}

func changedKeys(indent string, before, after map[string]any) (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(after)) {
		switch list, _ := after[key].([]any); {
		case reflect.DeepEqual(before[key], after[key]), key == "essential" && before[key] == nil && after[key] == true:
		case key == "environment" && len(list) > 0:
			lines = append(lines, indent+"Environment:")
			for _, variable := range list {
				lines = append(lines, indent+"  - "+yamlText(variable, true))
			}
		default:
			lines = append(lines, indent+yamlMember(key, after[key], true))
		}
	}
	return lines
}

// yamlMember returns a key and its value. With property, the key is a field of the ECS API, which CloudFormation spells otherwise.
func yamlMember(key string, value any, property bool) string {
	text := yamlText(value, !slices.Contains([]string{"options", "dockerLabels", "driverOpts", "labels"}, key))
	if property {
		irregular := map[string]string{"efsVolumeConfiguration": "EFSVolumeConfiguration", "fileSystemId": "FilesystemId", "iam": "IAM"}
		if irregular[key] != "" {
			return irregular[key] + ": " + text
		}
		key = capitalized(key)
	}
	return yamlText(key, false) + ": " + text
}

var (
	yamlWord    = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]+$`)
	yamlKeyword = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|null)$`)
)

// yamlText returns a decoded JSON value in YAML's flow style.
func yamlText(value any, properties bool) string {
	var parts []string
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			parts = append(parts, yamlMember(key, value[key], properties))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []any:
		for _, element := range value {
			parts = append(parts, yamlText(element, properties))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case string:
		if yamlWord.MatchString(value) && !yamlKeyword.MatchString(value) {
			return value
		}
	}
	return jsonText(value)
}
