package ecsconfig

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/xeipuuv/gojsonschema"

	"github.com/lictor/lictor/internal/lib/strict"
)

// schemas caches the compiled Schema for commands that validate many tasks. A task validates only at its start, and the
// garbage collector then empties the pool.
var schemas sync.Pool

func takeSchema() (*gojsonschema.Schema, error) {
	if schema, ok := schemas.Get().(*gojsonschema.Schema); ok {
		return schema, nil
	}
	return gojsonschema.NewSchema(gojsonschema.NewBytesLoader(Schema))
}

// validate returns all violations of the schema in a JSON text, sorted by field.
func validate(text []byte) ([]string, error) {
	schema, err := takeSchema()
	if err != nil {
		return nil, err
	}
	defer schemas.Put(schema)

	result, err := schema.Validate(gojsonschema.NewBytesLoader(text))
	if err != nil || result.Valid() {
		return nil, err
	}
	var root schemaNames
	if err := json.Unmarshal(Schema, &root); err != nil {
		return nil, err
	}
	violations := result.Errors()
	slices.SortFunc(violations, func(a, b gojsonschema.ResultError) int { // the library iterates over maps
		return cmp.Or(strings.Compare(a.Field(), b.Field()), strings.Compare(a.Description(), b.Description()))
	})
	messages := make([]string, len(violations))
	for i, v := range violations {
		messages[i] = v.String()
		if _, unknown := v.(*gojsonschema.AdditionalPropertyNotAllowedError); unknown {
			name, _ := v.Details()["property"].(string)
			messages[i] += strict.Suggest(name, root.propertiesAt(v.Context())...)
		}
	}
	return messages, nil
}

// schemaNames holds the property names of a schema, which the library's errors lack.
type schemaNames struct {
	Ref         string `json:"$ref"`
	Properties  map[string]schemaNames
	Items       *schemaNames
	Definitions map[string]schemaNames
}

// propertiesAt returns the sorted property names of the object at a path of the document.
func (s schemaNames) propertiesAt(path *gojsonschema.JsonContext) []string {
	node := s
	for _, name := range strings.Split(path.String(), ".")[1:] { // the first name is (root)
		if node.Items != nil {
			node = *node.Items
		} else {
			node = node.Properties[name]
		}
		if node.Ref != "" {
			node = s.Definitions[strings.TrimPrefix(node.Ref, "#/definitions/")]
		}
	}
	return slices.Sorted(maps.Keys(node.Properties))
}
