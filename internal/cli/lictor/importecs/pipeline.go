package importecs

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/taskmeta"
)

// settingsFile returns a file for lictor task-definition -config.
func settingsFile(settings taskdefinition.Settings) []byte {
	return lictor.HCL(settingsObject(settings))
}

// settingsObject returns the settings that are not empty, by their keys in a file.
func settingsObject(settings taskdefinition.Settings) *strict.Object {
	file, all := strict.NewObject(), reflect.ValueOf(settings)
	for i := range all.NumField() {
		key, value := all.Type().Field(i).Tag.Get("json"), all.Field(i)
		switch {
		case key == "" || key == "-" || value.IsZero():
		case value.Kind() == reflect.Slice:
			list := []any{}
			for _, element := range value.Seq2() {
				list = append(list, element.Interface())
			}
			file.Set(key, list)
		default:
			file.Set(key, reflect.Indirect(value).Interface())
		}
	}
	return file
}

// otherNetwork returns the start of --network-configuration, to which the script appends the mesh's security group. It is "" if
// aws ecs update-service cannot deploy the service, or would replace settings that are unknown.
func (m *move) otherNetwork(s *service) string {
	network := s.ecs.NetworkConfiguration.AWSVPCConfiguration
	if cmp.Or(s.ecs.DeploymentController.Type, "ECS") != "ECS" || len(network.Subnets) == 0 || len(network.SecurityGroups) == 0 {
		return ""
	}
	text := fmt.Sprintf("awsvpcConfiguration={subnets=[%s],assignPublicIp=%s,securityGroups=[",
		strings.Join(network.Subnets, ","), cmp.Or(network.AssignPublicIP, "DISABLED"))
	for _, group := range network.SecurityGroups {
		if group != m.securityGroup {
			text += group + ","
		}
	}
	return text
}

// checkArguments returns what the import has read of s, quoted for check.sh. It is "" if the input may describe no running service.
func (m *move) checkArguments(s *service) string {
	deploys := m.otherNetwork(s) != ""
	if !deploys && s.ecs.ServiceARN == "" {
		return ""
	}

	var settings []string
	if deploys {
		network := s.ecs.NetworkConfiguration.AWSVPCConfiguration
		settings = slices.Concat(network.Subnets, network.SecurityGroups, []string{cmp.Or(network.AssignPublicIP, "DISABLED")})
		settings = slices.DeleteFunc(settings, func(id string) bool { return id == m.securityGroup })
	}
	return shellquote.Command(s.ecs.clusterID(), s.ecs.ServiceName, taskmeta.ResourceName(s.ecs.definitionID()), join(settings))
}
