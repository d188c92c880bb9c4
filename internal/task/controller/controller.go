// Package controller is consul-ecs controller and acl-controller. It runs once in an ECS cluster, sets up the auth methods,
// removes the tokens and registrations that stopped tasks have left, and reports deployments.
package controller

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/taskenv"
)

const (
	defaultRolePath = "consul-ecs"

	terminatingGateway = "terminating-gateway"
)

// dataplaneController is the controller command, for tasks without a client agent. The settings come from the
// configuration file, in contrast to acl-controller with flags.
func dataplaneController(ctx context.Context, env *command.Env, args []string) error {
	if err := taskenv.NoArguments(args); err != nil {
		return err
	}
	in, err := taskenv.Load(env)
	if err != nil {
		return err
	}
	settings := in.Config.Controller
	switch {
	case !in.Config.Dataplane || settings == nil:
		return errs.New(errs.Invalid,
			"invalid config: this command requires the sections \"consulServers\" and \"controller\"; "+
				"for tasks with a client agent, run consul-ecs acl-controller")
	case settings.Partition != "" && !settings.PartitionsEnabled:
		return errs.New(errs.Invalid, "invalid config: controller.partition is set, but controller.partitionsEnabled is not true")
	case settings.PartitionsEnabled:
		settings.Partition = cmp.Or(settings.Partition, "default")
	}
	c := &controller{Env: in, interval: reconcileInterval, denied: deniedTimeout, partition: settings.Partition}
	c.rolePath = rolePathOrDefault(settings.IAMRolePath)
	return c.control(ctx, env)
}

// Gateways returns the ACL objects that let gateways log in with an auth method, and which a controller that logs in cannot create.
func Gateways(partition, method string) aclsetup.Resources {
	c := &controller{partition: partition}
	r := aclsetup.Resources{Policies: c.gatewayPolicies(), Roles: c.gatewayRoles(), MoreRules: c.gatewayRules(), KeepPolicies: true}
	for i := range r.MoreRules {
		r.MoreRules[i].AuthMethod = method
	}
	if partition != "" {
		r.Partition = &api.Partition{Name: partition}
	}
	return r
}

// gatewayKind is a type of gateway: the plural for descriptions, and the policy rules, "" for none.
type gatewayKind struct{ kind, plural, rules string }

// gateways returns the types of gateways with the permissions needed in addition to the own service. The permissions of
// a terminating gateway depend on the linked services, so operators add these permissions to the role.
func (c *controller) gateways() []gatewayKind {
	reads := "node_prefix \"\" {\n  policy = \"read\"\n}\nservice_prefix \"\" {\n  policy = \"read\"\n}\n"
	if c.partition != "" {
		reads = "namespace_prefix \"\" {\n" + reads + "}\n"
	}
	peers := "peering = \"read\"\n"
	if c.partition == "default" {
		peers += "partition_prefix \"\" {\n  " + peers + "}\n"
	}
	return []gatewayKind{
		{"api-gateway", "API gateways", "mesh = \"read\"\n" + reads},
		{"mesh-gateway", "mesh gateways", "mesh = \"write\"\n" + peers},
		{"ingress-gateway", "ingress gateways", reads},
		{terminatingGateway, "Terminating gateways", ""},
	}
}

func (c *controller) gatewayPolicies() []api.ACLPolicy {
	var all []api.ACLPolicy
	for _, g := range c.gateways() {
		if g.rules != "" {
			all = append(all, api.ACLPolicy{
				Name: "consul-ecs-" + g.kind + "-policy", Description: "What " + g.plural + " on ECS may do", Rules: g.rules, Partition: c.partition,
			})
		}
	}
	return all
}

func (c *controller) gatewayRoles() []api.ACLRole {
	var all []api.ACLRole
	for _, g := range c.gateways() {
		role := api.ACLRole{Name: gatewayRole(g.kind), Description: "Tasks on ECS that are " + g.plural, Partition: c.partition}
		if g.rules != "" {
			role.Policies = []*api.ACLLink{{Name: "consul-ecs-" + g.kind + "-policy"}}
		}
		all = append(all, role)
	}
	return all
}

func gatewayRole(kind string) string { return "consul-ecs-" + kind + "-role" }

// gatewayRules returns binding rules that grant the role of a gateway type according to a tag of the IAM role. The
// published controller identifies the rules by their descriptions.
func (c *controller) gatewayRules() []api.ACLBindingRule {
	var all []api.ACLBindingRule
	for _, g := range c.gateways() {
		all = append(all, api.ACLBindingRule{
			AuthMethod: aclsetup.DefaultServiceMethod, BindType: api.BindingRuleBindTypeRole, BindName: gatewayRole(g.kind),
			Selector:    fmt.Sprintf("entity_tags[%q] == %q", aclsetup.TagGatewayKind, g.kind),
			Description: "Bind a Consul role from IAM role tag for ECS based " + g.plural, Partition: c.partition,
		})
	}
	return all
}

// registerNode registers the node of the ECS cluster, which tasks without a client agent share.
func (c *controller) registerNode(ctx context.Context) error {
	node := &api.CatalogRegistration{Node: c.clusterARN, NodeMeta: taskenv.SyntheticNode, Address: c.nodeAddress, Partition: c.partition}
	if _, err := c.consul.Catalog().Register(node, (&api.WriteOptions{Partition: c.partition}).WithContext(ctx)); err != nil {
		return fmt.Errorf("failed to register the ECS cluster as a catalog node: %w", err)
	}
	return nil
}

// taskService is the service of a task on the node of the ECS cluster.
type taskService struct{ id, task, namespace string }

// services returns the services of tasks without a client agent.
func (c *controller) services(ctx context.Context, namespaces []string) ([]taskService, error) {
	if c.Config == nil {
		return nil, nil
	}
	var all []taskService
	for _, namespace := range namespaces {
		opts := (&api.QueryOptions{Partition: c.partition, Namespace: namespace}).WithContext(ctx)
		node, _, err := c.consul.Catalog().NodeServiceList(c.clusterARN, opts)
		if err != nil {
			return nil, fmt.Errorf("failed to list services of namespace %q: %w", namespace, err)
		}
		if node == nil {
			continue
		}
		for _, s := range node.Services {
			if task := s.Meta["task-id"]; task != "" {
				all = append(all, taskService{s.ID, task, namespace})
			}
		}
	}
	return all, nil
}

// deregister removes the service of a stopped task from the catalog.
func (c *controller) deregister(ctx context.Context, s taskService) error {
	deregistration := &api.CatalogDeregistration{Node: c.clusterARN, ServiceID: s.id, Partition: c.partition, Namespace: s.namespace}
	if _, err := c.consul.Catalog().Deregister(deregistration, (&api.WriteOptions{}).WithContext(ctx)); err != nil {
		return fmt.Errorf("failed to deregister %s: %w", s.id, err)
	}
	c.Log.Info("service deregistered", "id", s.id, "task", s.task)
	return nil
}

// Command returns consul-ecs controller.
func Command() *command.Command {
	return &command.Command{
		Name: "controller", Short: "Set up ACLs for tasks without a client agent, " +
			"and clean up after stopped tasks", Run: dataplaneController,
	}
}
