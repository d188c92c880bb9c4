package taskdefinition

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// controllerKind is the task that runs consul-ecs controller, without an application.
const controllerKind = "controller"

type controllerConfig struct {
	BootstrapDir  string         `json:"bootstrapDir"`
	LogLevel      string         `json:"logLevel,omitempty"`
	ConsulServers *configServers `json:"consulServers"`
	ConsulLogin   *configLogin   `json:"consulLogin,omitempty"`
	Controller    struct {
		RolePath          string `json:"iamRolePath,omitempty"`
		PartitionsEnabled bool   `json:"partitionsEnabled"`
		Partition         string `json:"partition,omitempty"`
	} `json:"controller"`
}

// controller returns the task definition of the controller.
func controller(s taskSettings) (out []byte, notes []string, err error) {
	if s.Rollback != nil && *s.Rollback {
		return nil, nil, errors.New("rollback: set it for the services, and allow ecs:StopServiceDeployment in the controller's role")
	}
	if s.LoadBalancerPort != nil && *s.LoadBalancerPort != 0 {
		return nil, nil, errors.New("load_balancer_port: the controller gets no calls: set it for the services")
	}
	if s.LoadBalancerPortName != nil && *s.LoadBalancerPortName != "" {
		return nil, nil, errors.New("load_balancer_port_name: the controller gets no calls: set it for the services")
	}
	if s.StartTimeout != nil && *s.StartTimeout != 0 {
		return nil, nil, errors.New("start_timeout: the controller always keeps waiting for the servers: set it for the services")
	}
	if s.MeshCPU != 0 {
		return nil, nil, errors.New("mesh_cpu: the controller has only one container: set it for the services")
	}
	s.CPU, s.Memory = cmp.Or(s.CPU, "256"), cmp.Or(s.Memory, "512")
	d := decorator{taskSettings: s}
	d.def.set("family", "consul-ecs-controller")
	if err := d.checkControllerLogin(); err != nil {
		return nil, nil, err
	}
	if err := d.fill(); err != nil {
		return nil, nil, err
	}
	d.notes = nil // they are about an input
	d.def.set("networkMode", "awsvpc")
	for _, step := range []func() error{d.checkTask, d.checkLogs, d.checkServers, d.checkSecrets, d.checkHarden, d.setPlacement} {
		if err := step(); err != nil {
			return nil, nil, err
		}
	}
	config := controllerConfig{BootstrapDir: dataDir, LogLevel: strings.ToUpper(d.LogLevel), ConsulServers: d.servers()}
	if s.TokenSecret == "" {
		config.ConsulLogin = &configLogin{Enabled: true, ServerID: s.ServerID}
	} else {
		config.Controller.RolePath = cmp.Or(s.RolePath, aclsetup.DefaultRolePath)
	}
	config.Controller.PartitionsEnabled, config.Controller.Partition = d.Partition != "", d.Partition
	text := string(rawJSON(config))
	if _, err := ecsconfig.Parse([]byte(text)); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", ecsconfig.EnvironmentVariable, err)
	}
	c := container{
		Name: "consul-ecs-controller", Image: d.ConsulECSImage, Essential: true, Command: []string{"controller"},
		Environment: []variable{{ecsconfig.EnvironmentVariable, text}},
	}
	if d.hasSidecarLogGroup() {
		c.LogConfiguration = d.awslogs(d.SidecarLogGroup, ownStreamPrefix+"controller")
	} else if d.LogGroup != "" {
		c.LogConfiguration = d.logs()
	}
	for _, secret := range d.secrets() {
		if secret.value != "" {
			c.Secrets = append(c.Secrets, secretVariable{secret.variable, secret.value})
		}
	}
	d.def.set("containerDefinitions", []container{c})
	out, err = indented(d.def)
	return out, d.notes, err
}

// checkControllerLogin requires the settings of either a login or a management token.
func (d *decorator) checkControllerLogin() error {
	switch {
	case d.TokenSecret != "" && d.ServerID != "":
		return errors.New("a controller with -token-secret does not log in, so it does not accept -server-id")
	case d.TokenSecret != "":
		return nil
	case !d.loggingIn():
		return errors.New("token_secret: required for a controller that does not log in")
	case d.ServerID == "":
		return errors.New("server_id: required: the controller logs in with its task role. Set -server-id to the server_id of the " +
			"module control-plane or the file of lictor setup, and list the role in controllers there")
	case d.RolePath != "":
		return errors.New("role_path: a controller that logs in cannot decide which roles are trusted: " +
			"set it in the module control-plane or the file of lictor setup")
	}
	return nil
}
