package taskdefinition

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// loadBalancerPort returns the port at which the sidecar measures the calls of a load balancer, or 0.
func (d *decorator) loadBalancerPort() int {
	if d.LoadBalancerPort == nil {
		return 0
	}
	return *d.LoadBalancerPort
}

// secondPort returns the load balancer's port if it is not the service's, or else 0. The sidecar's container maps it.
func (d *decorator) secondPort() int {
	if d.loadBalancerPort() == *d.Port {
		return 0
	}
	return d.loadBalancerPort()
}

// secondMapping returns the mapping of the second port among the mesh's containers of the input. It is zero if there is none.
func secondMapping(helpers []taskdef.Container) taskdef.PortMapping {
	for _, c := range helpers {
		port, err := strconv.Atoi(strings.TrimSpace(c.Getenv(ecsconfig.LoadBalancerPortVariable)))
		if i := mappingIndex(c, port); err == nil && i >= 0 {
			return taskdef.PortMapping{Name: c.PortMappings[i].Name, ContainerPort: port}
		}
	}
	return taskdef.PortMapping{}
}

// checkLoadBalancer returns an error if the sidecar cannot relay the load balancer's port. taken has the owners of the task's ports.
func (d *decorator) checkLoadBalancer(taken map[int]string) error {
	if d.loadBalancerPort() == 0 {
		return nil
	}
	if err := d.loadBalancerProblem(taken); err != nil {
		return fmt.Errorf("load_balancer_port: %w", err)
	}
	return nil
}

func (d *decorator) loadBalancerProblem(taken map[int]string) error {
	const remedy = "or use -load-balancer-port=0"
	port := d.loadBalancerPort()
	another := fmt.Sprintf("choose another, such as %d", ecsconfig.UsualLoadBalancerPort)
	inUse := taken[port] != "" || d.mappedBy(port) != "" || slices.Contains(d.NamePorts, port) || port == d.localPort()

	switch {
	case d.Kind != sidecarKind:
		return errors.New("only a sidecar supports it: use -kind sidecar, " + remedy)
	case *d.Port == 0:
		return errors.New("the service has no port to relay the calls to: set -port, " + remedy)
	case d.Outside == ecsconfig.OutsideClosed:
		return errors.New(`it opens the application to callers outside the mesh, although outside is "closed": remove one of them`)
	case port == *d.Port && d.Listen == "":
		return fmt.Errorf("the application itself listens at port %d: %s", port, another)
	case port == *d.Port:
		return nil
	case port < 1 || port >= ecsconfig.FirstEphemeralPort:
		return fmt.Errorf("%d must be from 1 to %d, since outgoing connections take higher ports: %s",
			port, ecsconfig.FirstEphemeralPort-1, another)
	case inUse:
		return fmt.Errorf("port %d is already used in the task: %s", port, another)
	}
	return nil
}

// noteLoadBalancer notes what has to change outside the task definition, if the load balancer gets another port than in the input.
func (d *decorator) noteLoadBalancer() error {
	port, earlier := d.secondPort(), d.earlierMapping.ContainerPort
	if port == earlier || *d.Port == 0 {
		return nil
	}
	if port == 0 {
		d.noteTarget(cmp.Or(d.mappedBy(*d.Port), d.Apps[0]), *d.Port)
	} else {
		d.noteTarget(sidecar, port)
	}
	d.note(`before that deployment, the security groups must admit the load balancer at port %[1]d. Keep the rules for port %[2]d, `+
		`at which the old tasks drain and to which a rollback returns:
  aws ec2 authorize-security-group-ingress --group-id TASK_GROUP --source-group LOAD_BALANCER_GROUP --protocol tcp --port %[1]d
If the load balancer's group restricts outbound traffic, allow that port there too`, cmp.Or(port, *d.Port), cmp.Or(earlier, *d.Port))
	return nil
}

func (d *decorator) noteTarget(container string, port int) {
	d.note(`deploy this revision together with the load balancer's new target, and leave the target group as it is:
  aws ecs update-service --cluster CLUSTER --service SERVICE --task-definition REVISION \
    --load-balancers targetGroupArn=TARGET_GROUP,containerName=%[1]s,containerPort=%[2]d
That replaces the service's list, so repeat its other entries and any advancedConfiguration. With CodeDeploy, put this in the AppSpec:
  LoadBalancerInfo: {ContainerName: %[1]s, ContainerPort: %[2]d}`, container, port)
}
