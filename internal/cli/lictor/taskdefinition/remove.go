package taskdefinition

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// ServiceSettings returns the settings of the mesh's containers in the output of describe-task-definition, with the service's name.
// It returns nil for a definition that is not that of a service in the mesh, such as a gateway or a server.
func ServiceSettings(described []byte) (*ecsconfig.Config, error) {
	// Other definitions are not validated, so that none of them can stop lictor leave.
	var output struct {
		TaskDefinition struct{ ContainerDefinitions []taskdef.Container }
	}
	if err := json.Unmarshal(described, &output); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(output.TaskDefinition.ContainerDefinitions, IsHelper) {
		return nil, nil
	}

	d, err := undecorated(described)
	onlyMesh := d.original.Family != "" && len(d.containers) == 0
	switch {
	case onlyMesh:
		return nil, nil
	case err != nil, d.earlier == nil:
		return nil, err
	}

	var settings ecsconfig.Config
	if err := json.Unmarshal(rawJSON(d.earlier.Config), &settings); err != nil {
		return nil, fmt.Errorf("cannot parse the settings of the mesh's containers: %w", err)
	}
	if settings.Gateway != nil || settings.Controller != nil {
		return nil, nil
	}
	settings.Service.Name = cmp.Or(settings.Service.Name, lictor.ServiceName(d.original.Family))
	return &settings, nil
}

// WithoutMesh undoes Decorate, and returns the input for register-task-definition.
func WithoutMesh(text []byte) ([]byte, error) {
	d, err := undecorated(text)
	if err != nil {
		return nil, err
	}
	for _, key := range []string{"volumes", "tags"} { // ECS rejects an empty list of tags
		if i := d.def.index(key); i >= 0 && isEmpty(d.def[i].value) {
			d.def.remove(key)
		}
	}
	return indented(d.def)
}

// undecorated also returns the decorator after an error.
func undecorated(text []byte) (*decorator, error) {
	d := new(decorator)
	if err := d.read(text); err != nil {
		return d, err
	}
	if err := d.normalize(); err != nil {
		return d, err
	}
	return d, d.undecorate()
}
