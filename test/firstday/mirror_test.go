//go:build linux && (ci || release)

package firstday

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/test/support/controlplane"
)

// publishedImage matches an image of lictor publish or of a release. The harness has the images under the names of the programs.
var publishedImage = regexp.MustCompile(`(?:\d{12}\.dkr\.ecr\.|ghcr\.io/)[^"]*/(consul|consul-ecs|consul-ecs-envoy|lictor)(:[\w.-]+)`)

// localImage returns the harness's name for a match of publishedImage.
func localImage(published string) string {
	match := publishedImage.FindStringSubmatch(published)
	name, tag := match[1], match[2]
	if name == "consul" {
		name = controlplane.Image
	}
	if holdDir != "" && tag == ":"+version.Oldest {
		return name + tag
	}
	return name
}

func (g *gateway) mirrorBucket(r *http.Request) {
	name := strings.Trim(r.URL.Path, "/")
	if r.Method == http.MethodPut && r.URL.RawQuery == "" && !strings.Contains(name, "/") {
		g.system.AWS.CreateBucket(awslocal.Bucket{Name: name, Account: awslocal.DemoAccount})
	}
}

func (g *gateway) mirrorQuery(ctx context.Context, c *call) (err error) {
	if c.service == elbService {
		return g.mirrorLoadBalancer(ctx, c)
	}
	switch c.form.Get("Action") {
	case "CreateRole":
		return g.createRole(ctx, c)
	case "TagRole", "UntagRole":
		g.tagRole(c)
	case "PutRolePolicy":
		_, err = g.localQuery(ctx, "iam", c.form, "RoleName", "Policy")
	case "DeleteRolePolicy":
		return g.putPolicy(ctx, c.form.Get("RoleName"), c.form.Get("PolicyName"), emptyPolicy)
	case "CreatePolicy", "CreatePolicyVersion", "AttachRolePolicy", "DetachRolePolicy":
		return g.mirrorManagedPolicy(ctx, c)
	case "CreateSecurityGroup":
		return g.createGroup(ctx, c)
	case "AuthorizeSecurityGroupIngress":
		g.rules[field(c.response, "securityGroupRuleId")] = c.form
		_, err = g.localQuery(ctx, "ec2", c.form, "GroupId", "IpPermissions")
	case "RevokeSecurityGroupIngress":
		if rule := g.rules[c.form.Get("SecurityGroupRuleId.1")]; rule != nil {
			c.form = maps.Clone(rule)
			c.form.Set("Action", "RevokeSecurityGroupIngress")
		}
		_, err = g.localQuery(ctx, "ec2", c.form, "GroupId", "IpPermissions")
	}
	return err
}

// createRole keeps a role that only moto has deleted, and gives it the new tags.
func (g *gateway) createRole(ctx context.Context, c *call) error {
	name := c.form.Get("RoleName")
	if g.roleTags[name] == nil {
		if _, err := g.localQuery(ctx, "iam", c.form, "RoleName", "Path", "AssumeRolePolicyDocument"); err != nil {
			return err
		}
	}
	g.roleTags[name] = map[string]string{}
	g.tagRole(c)
	return nil
}

func (g *gateway) tagRole(c *call) {
	name := c.form.Get("RoleName")
	tags := g.roleTags[name]
	for parameter := range c.form {
		if member, isKey := strings.CutSuffix(parameter, ".Key"); isKey {
			tags[c.form.Get(parameter)] = c.form.Get(member + ".Value")
		} else if strings.HasPrefix(parameter, "TagKeys.") {
			delete(tags, c.form.Get(parameter))
		}
	}
	g.system.AWS.SetRoleTags(awslocal.DemoAccount, name, tags)
}

func (g *gateway) createGroup(ctx context.Context, c *call) error {
	id := field(c.response, "groupId")
	c.form.Set("GroupName", c.form.Get("GroupName")+strings.TrimPrefix(id, "sg")) // a deleted group keeps its name
	response, err := g.localQuery(ctx, "ec2", c.form, "GroupName", "GroupDescription")
	g.localIDs[id] = field(response, "groupId")
	return err
}

func (g *gateway) mirrorJSON(ctx context.Context, c *call) error {
	switch c.target {
	case secretsAPI + "CreateSecret":
		response, err := g.localJSON(ctx, c.service, c.target, object{"Name": field(c.body, "Name")})
		g.localIDs[field(c.response, "ARN")] = field(response, "ARN")
		return err
	case secretsAPI + "PutResourcePolicy":
		_, err := g.localJSON(ctx, c.service, c.target, json.RawMessage(c.body))
		return err
	case "TrentService.CreateKey":
		if field(c.body, "KeyUsage") == "SIGN_VERIFY" {
			g.localIDs[field(c.response, "Arn")] = g.system.AWS.CreateSigningKey(awslocal.DemoAccount, controlplane.Region)
		}
	case ecsAPI + "RegisterTaskDefinition":
		definition := publishedImage.ReplaceAllStringFunc(string(c.body), localImage)
		response, err := g.localJSON(ctx, c.service, c.target, json.RawMessage(definition))
		g.definitions[field(c.response, "taskDefinitionArn")] = field(response, "taskDefinitionArn")
		return err
	case ecsAPI + "CreateService", ecsAPI + "UpdateService", ecsAPI + "DeleteService":
		return g.mirrorService(ctx, c)
	case ecsAPI + "DescribeServices":
		return g.countRunningTasks(c)
	case ecsAPI + "ListServiceDeployments": // Terraform waits until there is one, and all of moto's are successful
		if !g.system.AWS.ServiceState(serviceARN(field(c.body, "cluster"), field(c.body, "service"))).Steady {
			c.response = []byte(`{"serviceDeployments": []}`)
		}
	}
	return nil
}

func serviceARN(cluster, service string) string {
	return fmt.Sprintf("arn:aws:ecs:%s:%s:service/%s/%s", controlplane.Region, awslocal.DemoAccount, path.Base(cluster), path.Base(service))
}

// serviceChange has the fields of CreateService and UpdateService that the local AWS gets.
type serviceChange struct {
	Cluster    string   `json:"cluster"`
	Service    string   `json:"service,omitempty"`
	Name       string   `json:"serviceName,omitempty"`
	Definition string   `json:"taskDefinition,omitempty"`
	Count      *int     `json:"desiredCount,omitempty"`
	Exec       *bool    `json:"enableExecuteCommand,omitempty"`
	Force      bool     `json:"forceNewDeployment,omitempty"`
	Deployment object   `json:"deploymentConfiguration,omitempty"`
	Balancers  []object `json:"loadBalancers,omitzero"`
	Network    *struct {
		VPC struct {
			Subnets  []string `json:"subnets"`
			Groups   []string `json:"securityGroups"`
			PublicIP string   `json:"assignPublicIp"`
		} `json:"awsvpcConfiguration"`
	} `json:"networkConfiguration,omitempty"`
}

// mirrorService runs the tasks in the only VPC of the local AWS. A deleted service stays there without tasks.
func (g *gateway) mirrorService(ctx context.Context, c *call) error {
	var change serviceChange
	if err := json.Unmarshal(c.body, &change); err != nil {
		return err
	}
	change.Definition = cmp.Or(g.definitions[change.Definition], change.Definition)
	if change.Network != nil {
		change.Network.VPC.Subnets = awslocal.DefaultSubnets()
		change.Network.VPC.PublicIP = "ENABLED"
	}
	if c.target == ecsAPI+"DeleteService" {
		change.Count = new(0)
	}

	name := cmp.Or(change.Name, change.Service)
	arn := serviceARN(change.Cluster, name)
	if g.system.AWS.ServiceState(arn).Definition != "" {
		change.Name = ""
		change.Service = name
		_, err := g.localJSON(ctx, "ecs", ecsAPI+"UpdateService", change)
		return err
	}
	_, err := g.localJSON(ctx, "ecs", c.target, change)
	return errors.Join(err, g.registerName(ctx, field(c.body, "registryArn"), arn))
}

// runTask starts a standalone task in the only VPC of the local AWS. moto does not learn of it.
func (g *gateway) runTask(ctx context.Context, c *call) (*httptest.ResponseRecorder, error) {
	var input object
	if err := json.Unmarshal(c.body, &input); err != nil {
		return nil, err
	}
	if local := g.definitions[field(c.body, "taskDefinition")]; local != "" {
		input["taskDefinition"] = local
	}
	network, _ := input["networkConfiguration"].(object)
	if vpc, found := network["awsvpcConfiguration"].(object); found {
		vpc["subnets"] = awslocal.DefaultSubnets()
		vpc["assignPublicIp"] = "ENABLED"
	}
	body, err := json.Marshal(input)
	if err != nil {
		return nil, err
	}
	return g.send(ctx, g.system.AWS.URL(), c.service, c.target, g.translate(string(body)))
}

// registerName gives an ECS service its name in Cloud Map, if it has a registry.
func (g *gateway) registerName(ctx context.Context, registry, arn string) error {
	if registry == "" {
		return nil
	}
	get := func(action, id string) ([]byte, error) {
		return g.request(ctx, g.moto.String(), "servicediscovery", cloudMapAPI+action, fmt.Sprintf(`{"Id": %q}`, id))
	}
	service, err := get("GetService", path.Base(registry))
	if err != nil {
		return err
	}
	namespace, err := get("GetNamespace", field(service, "NamespaceId"))
	if err != nil {
		return err
	}

	name := field(service, "Name") + "." + field(namespace, "Name")
	g.system.VPC.Register(name, func() []awslocal.ServiceTask { return g.system.AWS.ServiceState(arn).Tasks })
	return nil
}

// countRunningTasks reports no running tasks until a service is steady, so that Terraform and aws ecs wait really wait.
func (g *gateway) countRunningTasks(c *call) error {
	var response struct {
		Services []object `json:"services"`
		Failures []any    `json:"failures"`
	}
	if err := json.Unmarshal(c.response, &response); err != nil {
		return err
	}
	for _, service := range response.Services {
		service["runningCount"] = 0
		if g.system.AWS.ServiceState(fmt.Sprint(service["serviceArn"])).Steady {
			service["runningCount"] = service["desiredCount"]
		}
	}
	var err error
	c.response, err = json.Marshal(response)
	return err
}
