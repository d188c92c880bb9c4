package aclsetup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	controllerTTL = time.Hour

	// The description of a controller's auth method has its ECS cluster and its owner.
	controllerOf, controllerOwner = "Controller of ", ", listed by "
)

// Controller admits the controller of one ECS cluster.
type Controller struct {
	// The ARN of the controller's task role. The role need not exist yet.
	Role string `json:"role"`
	// The ARN of its ECS cluster.
	ClusterARN string `json:"cluster"`
	// The admin partition of the cluster's tasks, if they use partitions or namespaces.
	Partition string `json:"partition"`
}

// Controllers are the controllers that one owner lets log in. Each has an auth method and a policy of its own.
type Controllers struct {
	Owner    string // as in TaskRoles; Plan changes no entry of another owner
	ServerID string // that of tasks; see ControllerServerID
	List     []Controller

	// OnlyPartition limits the removal of unlisted controllers to one admin partition; "" for all.
	OnlyPartition string
	// RolePath is set by an owner that trusts the accounts of List at this path. The trust ends with an account's last
	// controller, except in OwnAccount.
	RolePath, OwnAccount string
}

// ControllerMethod returns the name of the auth method and the policy for the controller of an ECS cluster.
func ControllerMethod(clusterARN string) string {
	name, sum := clusterARN[strings.LastIndexByte(clusterARN, '/')+1:], sha256.Sum256([]byte(clusterARN))
	return fmt.Sprintf("%s%.64s-%x", ecsstatus.ControllerPrefix, strings.ToLower(name), sum[:8])
}

// ControllerServerID returns what a controller signs in a cluster with serverID. No server can make a task sign it.
func ControllerServerID(serverID string) string { return serverID + "/controller" }

// Validate returns an error that begins with the invalid setting.
func (c Controllers) Validate() error {
	for i, entry := range c.List {
		if err := entry.validate(); err != nil {
			return fmt.Errorf("controllers[%d].%w", i, err)
		}
		if slices.ContainsFunc(c.List[:i], entry.sameCluster) {
			return fmt.Errorf("controllers[%d].cluster: %q is listed twice for one partition", i, entry.ClusterARN)
		}
	}
	if len(c.List) > 0 && c.ServerID == "" {
		return errors.New("controllers: the Lictor cluster needs a server ID, to which their logins are bound")
	}
	return nil
}

func (c Controller) validate() error {
	role, ok := taskrole.ParseRole(c.Role)
	if !ok || strings.Contains(c.Role, "*") {
		return fmt.Errorf("role: %q is not the ARN of one IAM role, such as arn:aws:iam::111122223333:role/controller", c.Role)
	}
	cluster, err := ecsstatus.ParseCluster(c.ClusterARN)
	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	if role.Partition != cluster.AWSPartition || role.Account != cluster.Account {
		return fmt.Errorf("role: %q is not in the account of %s, where the controller runs", c.Role, c.ClusterARN)
	}
	if err := tenancy.ValidatePartition(c.partition()); err != nil {
		return fmt.Errorf("partition: %w", err)
	}
	return nil
}

func (c Controller) partition() string { return cmp.Or(c.Partition, tenancy.DefaultName) }

func (c Controller) sameCluster(other Controller) bool {
	return c.ClusterARN == other.ClusterARN && c.partition() == other.partition()
}

// principal returns Role as STS reports it, without its path.
func (c Controller) principal() string {
	role, _ := taskrole.ParseRole(c.Role)
	return fmt.Sprintf("arn:%s:iam::%s:role/%s", role.Partition, role.Account, role.Name)
}

// Plan returns the changes that admit the controllers of List, and remove those that Owner listed before, with their tokens.
func (c Controllers) Plan(ctx context.Context, client *api.Client) ([]Change, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	p := &planner{client: client}
	if err := c.planRemovals(ctx, p); err != nil {
		return nil, err
	}
	prepared := map[string]bool{"": true}
	for _, entry := range c.List {
		if !prepared[entry.Partition] {
			prepared[entry.Partition] = true
			if err := p.crossNamespaceReads(ctx, entry.Partition); err != nil {
				return nil, err
			}
		}
		if err := c.planEntry(ctx, p, entry); err != nil {
			return nil, err
		}
	}
	return p.list, nil
}

func (c Controllers) resources(entry Controller) Resources {
	name, partition, description := ControllerMethod(entry.ClusterARN), entry.partition(), controllerOf+entry.ClusterARN
	return Resources{
		Policies: []api.ACLPolicy{{
			Name: name, Description: description, Partition: partition,
			Rules: ControllerRules(entry.ClusterARN),
		}},
		Methods: []api.ACLAuthMethod{{
			Name: name, Type: "aws-iam", Description: description + controllerOwner + c.Owner, Partition: partition, MaxTokenTTL: controllerTTL,
			Config: map[string]any{
				boundARNs: []string{entry.principal()}, serverIDKey: ControllerServerID(c.ServerID),
				singleUseKey: true, leaseMetaKey: MetaTask,
			},
		}},
		Rules: []api.ACLBindingRule{{
			AuthMethod: name, BindType: api.BindingRuleBindTypePolicy, BindName: name, Description: description, Partition: partition,
		}},
	}
}

func (c Controllers) planEntry(ctx context.Context, p *planner, entry Controller) error {
	p.want = c.resources(entry)
	want := p.want.Methods[0]
	have, err := p.readMethod(ctx, want)
	if err != nil {
		return err
	}
	if have != nil {
		_, trusted := configList(have.Config, boundARNs)
		_, owner, owned := strings.Cut(have.Description, controllerOwner)
		switch same := slices.Equal(trusted, []string{entry.principal()}); {
		case owned && owner != c.Owner && same:
			return nil
		case owned && owner != c.Owner:
			return fmt.Errorf("controllers: %s lists %s with the role %s: remove one of the entries",
				owner, entry.ClusterARN, strings.Join(trusted, ", "))
		case !same:
			p.replaceController(fmt.Sprintf("%s replaces %s, whose tokens are deleted", entry.principal(), strings.Join(trusted, ", ")))
			return nil
		}
	}
	for _, step := range []func(context.Context) error{p.policies, p.methods, p.bindingRules} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if have == nil {
		last := &p.list[len(p.list)-1]
		last.Details = append(last.Details, entry.principal()+" may log in as the controller of "+entry.ClusterARN)
	}
	return nil
}

// replaceController deletes and creates the wanted auth method: after an update, the former role could renew its tokens.
func (p *planner) replaceController(detail string) {
	want, method := p.want, p.want.Methods[0]
	p.add(Update, "auth method", method.Name, []string{detail}, func(ctx context.Context) error {
		if _, err := p.client.ACL().AuthMethodDelete(method.Name, writeOptions(ctx, method.Partition, "")); err != nil && !IsMissing(err) {
			return err
		}
		plan, err := want.Plan(ctx, p.client)
		if err != nil {
			return err
		}
		return Apply(ctx, plan, nil)
	})
}

// ControllerRules returns the policy of a controller. It denies what a default policy of the namespace may add, since the checks in
// the catalog can have credentials.
func ControllerRules(clusterARN string) string {
	return fmt.Sprintf(`controller %q { policy = "write" }
node_prefix "" { policy = "deny" }
namespace_prefix "" {
  service_prefix "" { policy = "deny" }
}
`, clusterARN)
}
