package inspect

import (
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// Variables of mesh tasks with values from secrets.
const (
	GossipVariable = "CONSUL_GOSSIP_ENCRYPTION_KEY"
	TokenVariable  = "CONSUL_HTTP_TOKEN" //nolint:gosec // the name of a variable
	AgentCA        = "CONSUL_CACERT_PEM"
	HTTPSCA        = "CONSUL_HTTPS_CACERT_PEM"
	GRPCCA         = "CONSUL_GRPC_CACERT_PEM"
)

// Definition is a task definition in the format of the ECS API.
type Definition struct {
	TaskDefinitionARN, Family     string
	Revision                      int
	TaskRoleARN, ExecutionRoleARN string
	CPU                           string
	ContainerDefinitions          []taskdef.Container
	Tags                          []awsapi.Tag `json:"-"`
}

// MeshConfig returns the configuration of consul-ecs, nil if there is no valid one.
func (t *Definition) MeshConfig() *ecsconfig.Config {
	if c := t.Sidecar(); c != nil {
		return sidecarConfig(c)
	}
	dataplane := slices.ContainsFunc(t.ContainerDefinitions, func(c taskdef.Container) bool { return c.Name == "consul-dataplane" })
	for _, c := range t.ContainerDefinitions {
		if config := ecsconfig.WithoutAgent(c.Getenv); config != nil && dataplane {
			return config
		}
		if config, err := ecsconfig.FromEnv(c.Getenv); err == nil { // mesh-init reports an invalid configuration and exits
			return config
		}
	}
	return nil
}

// Sidecar returns the container of consul-ecs sidecar, nil if there is none.
func (t *Definition) Sidecar() *taskdef.Container {
	for i, c := range t.ContainerDefinitions {
		if c.IsSidecar() || c.Name == ecsconfig.SidecarContainer {
			return &t.ContainerDefinitions[i]
		}
	}
	return nil
}

// HiddenSettings names the source of a sidecar's settings that are not in the definition, or returns "".
func HiddenSettings(c *taskdef.Container) string {
	if len(c.EnvironmentFiles) > 0 {
		return "environmentFiles"
	}
	for _, v := range ecsconfig.Variables() {
		isSecret := slices.ContainsFunc(c.Secrets, func(s taskdef.Secret) bool { return s.Name == v.Name })
		if isSecret && (v.Field != "" || v.Name == ecsconfig.EnvironmentVariable) {
			return "the secret " + v.Name
		}
	}
	return ""
}

// sidecarConfig returns the configuration of a sidecar, nil if it is invalid or unknown.
func sidecarConfig(c *taskdef.Container) *ecsconfig.Config {
	if config, err := ecsconfig.FromSidecarEnv(c.Getenv); err == nil && HiddenSettings(c) == "" {
		return config
	}
	return nil
}

// Name returns family:revision for messages.
func (t *Definition) Name() string { return fmt.Sprintf("%s:%d", t.Family, t.Revision) }

// MeshContainers returns the containers that can have the mesh's secrets.
func (t *Definition) MeshContainers() []taskdef.Container {
	if c := t.Sidecar(); c != nil {
		return []taskdef.Container{*c}
	}
	return t.ContainerDefinitions
}
