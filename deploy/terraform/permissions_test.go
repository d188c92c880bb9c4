//go:build ci || release

package terraform

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task"
	"github.com/lictor/lictor/test/support/dataplanetask"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	ecsRegion   = "us-west-2"
	ecsCluster  = "arn:aws:ecs:" + ecsRegion + ":" + account + ":cluster/prod"
	trustsTasks = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"ecs-tasks.amazonaws.com"},"Action":"sts:AssumeRole"}]}`
	caSecret    = arn + "my-consul-ca-cert"
	tokenSecret = arn + "my-consul-controller"
	parameter   = "arn:aws:ssm:" + ecsRegion + ":" + account + ":parameter/my-consul-controller"
)

var administrator = credentials.NewStaticCredentialsProvider("AKIA0000000000001", awslocal.DemoSecret, "")

// exceptions are permissions without use in the test, permissions for all resources, and actions named only in
// documentation, each with a reason.
var exceptions = map[string]string{
	"iam:PutRolePermissionsBoundary": "Terraform and CloudFormation do it",

	"iam:UntagRole":              "roles.md restricts it",
	"iam:UpdateAssumeRolePolicy": "roles.md restricts it",

	"secretsmanager:GetSecretValue " + caSecret: "for an ARN with its random suffix, which the other pattern does not match",

	"ecs:ListTasks *":           "has no resources that a policy can name",
	"sts:GetWebIdentityToken *": "has no resources that a policy can name",

	"codedeploy:GetDeploymentTarget *":            "has no resources that a policy can name",
	"elasticloadbalancing:DescribeTargetHealth *": "has no resources that a policy can name",

	"ec2:DescribeVpcs": "Terraform does it", "ec2:DescribeVpcAttribute": "Terraform does it",
	"iam:ResourceTag": "a condition key",

	"secretsmanager:GetResourcePolicy": deniedSecret, "secretsmanager:GetResourcePolicy *": deniedSecret,

	"ecs:ListServiceDeployments": deployments, "ecs:DescribeServiceDeployments": deployments, "ecs:StopServiceDeployment": deployments,

	"ecs:UpdateService":                 "for lictor leave, which test/shop runs as an operator",
	"ecs:DescribeServiceRevisions":      "for lictor leave, which test/shop runs as an operator",
	"ecs:GetTaskProtection":             "for lictor leave, which test/shop runs as an operator",
	"ecs:UpdateTaskProtection":          "for lictor leave, which test/shop runs as an operator",
	"ec2:AuthorizeSecurityGroupIngress": "for the emergency exit, which test/shop takes as an operator",
	"sts:IdentityTokenAudience":         "a condition key, not an action",

	"sts:AssumeRole": "ECS does it for tasks", "ssm:GetParameters": "ECS does it for tasks",
	"logs:CreateLogStream": "ECS does it for tasks", "logs:PutLogEvents": "ECS does it for tasks",
	"ecs:CreateCluster": page, "ecs:RunTask": page, "ecs:StopTask": page, "logs:CreateLogGroup": page, "ec2:DescribeSubnets": page,
	"iam:AttachRolePolicy": page, "iam:PassRole": page, "iam:TagRole": page, "secretsmanager:CreateSecret": page, "secretsmanager:DescribeSecret": page,
	"ecs:DescribeClusters": importer, "ecs:DescribeServices": importer, "ecs:ListServices": importer,
	"iam:CreateServiceLinkedRole": "the local AWS has no roles of services",
	"ecs:TagResource":             page, "logs:FilterLogEvents": "for aws logs tail; the local AWS keeps logs in files",
	"secretsmanager:PutSecretValue": "TestModule_PermissionsAndLogs uses it", "sts:GetCallerIdentity": "fills an empty policy",
	"ssmmessages:CreateDataChannel": sessions, "ssmmessages:OpenControlChannel": sessions, "ssmmessages:OpenDataChannel": sessions,
	"ssm:StartSession": sessions, "ssm:ResumeSession": sessions, "ssm:TerminateSession": sessions,
	"kms:EncryptionContext":            "a condition key, not an action",
	"sts:TagSession":                   "the page warns of it",
	"ssmmessages:CreateControlChannel": "for aws ecs execute-command, which the local AWS does not have",
	"ec2:DescribeInstances":            "for servers on EC2, which the local AWS does not have",
	"ssm:GetParameter":                 "TestECS_ClientSecrets reads parameters",
	"kms:GenerateDataKey":              "S3 does it for snapshots",
	"kms:GetPublicKey":                 "TestModule_PermissionsAndLogs uses it",
	"kms:Sign":                         "TestModule_PermissionsAndLogs uses it",
	"secretsmanager:RestoreSecret":     "the tests of lictor setup use it",
	"ecs:ExecuteCommand":               "a page warns of it",
	"ssm:SessionDocumentAccessCheck":   "a condition key",
	"sts:RoleSessionName":              "a condition key",
	"kms:Decrypt":                      "S3 does it for snapshots",
}

const (
	deployments = "for the deployments of ECS services; the tasks of this test belong to none"

	deniedSecret = "lictor doctor does it only if IAM denies an execution role its secret"

	page     = "TestFirstCluster uses it"
	sessions = "for Session Manager, which the local AWS does not have"
	importer = "lictor import ecs uses it, and the local ECS has no services"
)

// account with the roles of the modules and of setup-by-hand.md.
type permissionsTest struct {
	*testing.T
	server *localserver.Server
	aws    *awslocal.Server
	roles  *iam.Client
}

// TestPermissions_AllNeeded runs the controller, logins of tasks and gateways, and lictor doctor with the roles of the
// modules and the documentation. Every permission has to be used, and no request may be denied.
func TestPermissions_AllNeeded(t *testing.T) {
	tier.In(t, "release:seeds") // a controller reads the tasks only after 10 seconds
	user := func(name, key string, actions ...string) awslocal.User {
		return awslocal.User{
			Name: name, ID: "AIDA000000000" + key, AccessKeys: []awslocal.AccessKey{{ID: "AKIA000000000" + key, Secret: awslocal.DemoSecret}},
			Permissions: []awslocal.Permission{{Action: actions, Resource: []string{"*"}}},
		}
	}
	var actions sync.Map
	calls := make(chan string, 1000)
	local, err := awslocal.New(awslocal.Fixture{Accounts: []awslocal.Account{{ID: account, Users: []awslocal.User{
		user("administrator", "0001", "*"), user("reader", "0002", doctorPermissions(t)...),
	}}}}, awslocal.Options{Observe: func(c awslocal.Call) {
		actions.Store(c.Service+":"+c.Action, true)
		select {
		case calls <- c.Principal + " " + c.Action:
		default:
		}
	}})
	if err == nil {
		err = local.Start(t.Context(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	p := &permissionsTest{T: t, aws: local, roles: iam.New(iam.Options{
		Region: ecsRegion, BaseEndpoint: aws.String(local.URL()), Credentials: administrator,
	})}
	p.environment(nil)
	p.server = localserver.Start(t)
	for name, value := range map[string]string{caSecret: string(p.server.Authority.Cert), tokenSecret: localserver.Management} {
		if _, err := local.PutSecret(account, ecsRegion, strings.TrimPrefix(name, arn), value); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := local.PutParameter(account, ecsRegion, "/my-consul-controller", localserver.Management); err != nil {
		t.Fatal(err)
	}

	mesh := fmt.Sprintf(`"cluster": %q, "mesh": {"server_addr": %q, "grpc_port": %d, "https_ca_secret": %q, "consul_ecs_image": "consul-ecs:1"}`, ecsCluster, p.server.URL(), p.server.GRPC, caSecret)
	controller := func(secret string) string {
		return "{" + mesh + `, "token_secret": "` + secret + `", "partition": "default"}`
	}
	web := p.dataplaneContainers()
	edge := "{" + mesh + `, "family": "edge", "kind": "api-gateway"}`
	documented := pagePolicies(t)

	// The controllers run one after the other, each with a login of a service's task in the meantime.
	ctx, end := context.WithCancel(t.Context())
	var ended []<-chan int
	var seen []string
	awaitCall := func(role, action string) {
		matches := func(call string) bool {
			return strings.Contains(call, "/"+role+"/") && strings.HasSuffix(call, " "+action)
		}
		for !slices.ContainsFunc(seen, matches) {
			seen = append(seen, <-calls)
		}
	}
	for _, c := range []struct {
		role, execution, variables string
		policies                   []string
	}{
		{"module-controller", p.execution("module-controller-execution", "controller", controller(parameter)), controller(parameter), read(t, "controller").policies(controller(parameter), "")},
		{"consul-controller", p.role("execution", "/", "", documented["execution"]...), controller(tokenSecret), documented["consul-controller"]},
	} {
		ended = append(ended, p.start(ctx, p.role(c.role, "/", "", c.policies...), c.execution,
			moduleContainers(t, "controller", c.variables), "controller"))
		awaitCall(c.role, "ListTasks") // the AWS SDK has read its variables, which the next container replaces
	}
	for _, task := range []struct {
		role, execution string
		containers      []any
		policies        []string
	}{
		{
			"edge-task", p.execution("edge-execution", "gateway", edge), moduleContainers(t, "gateway", edge),
			read(t, "gateway").policies(edge, role+"consul-ecs/edge-task"),
		},
		{"web", p.role("execution", "/", ""), web, documented["web"]},
	} {
		arn := p.role(task.role, "/consul-ecs/", strings.TrimSuffix(task.role, "-task"), task.policies...)
		if code := <-p.start(t.Context(), arn, task.execution, task.containers, "mesh-init"); code != 0 {
			t.Fatalf("%s: exit code %d", task.role, code)
		}
	}
	awaitCall("module-controller", "DescribeTasks")
	awaitCall("consul-controller", "DescribeTasks")
	end()
	for _, e := range ended {
		<-e
	}
	p.signedLogin(web)
	const topic = "arn:aws:sns:" + ecsRegion + ":" + account + ":lictor-alarms"
	local.SetTopic(topic, awslocal.Subscription{Address: "oncall@example.com"})
	local.SetAlarms(account, ecsRegion, awslocal.Alarm{Name: "lictor-no-leader", Namespace: "Lictor/lictor", Actions: []string{topic}})
	p.environment(map[string]string{
		"AWS_ACCESS_KEY_ID": "AKIA0000000000002", "AWS_SECRET_ACCESS_KEY": awslocal.DemoSecret,
		"CONSUL_HTTP_ADDR": p.server.URL(), "CONSUL_CACERT": p.server.Files.CA, "CONSUL_HTTP_TOKEN": localserver.Management,
	})
	var out bytes.Buffer
	command.Run(t.Context(), &command.Env{Out: &out, Err: &out, Getenv: os.Getenv}, &command.Command{Name: "lictor", Sub: []*command.Command{doctor.Command()}}, []string{"doctor", "-role", "web"})

	if want := "advice   alarms: The alarms of lictor notify nobody"; !strings.Contains(out.String(), want) {
		t.Errorf("lictor doctor does not print %q", want)
	}
	for _, action := range documentedActions(t) {
		if _, used := actions.Load(action); !used && exceptions[action] == "" && !strings.HasPrefix(action, "ecr:") { // no local ECR
			t.Errorf("nothing here does %s, which a page or module names", action)
		}
	}
	for _, one := range local.Denied(account) {
		t.Errorf("no policy allows %s", one)
	}
	for _, one := range local.Unused(account) {
		_, permission, _ := strings.Cut(one, " ")
		forServices := strings.HasPrefix(permission, "ecs:") && strings.Contains(permission, ":service") // see TestRollback_Permissions
		if exceptions[permission] == "" && !forServices && !strings.HasPrefix(one, "user/administrator ") {
			t.Errorf("nothing needs %s", one)
		}
	}
	if t.Failed() {
		t.Logf("lictor doctor prints:\n%s", &out)
	}
}

func moduleContainers(t *testing.T, module, variables string) []any {
	t.Helper()
	return plain(t, read(t, module).locals(variables)["containers"]).([]any)
}

// dataplaneContainers returns the containers of the service web. Its mesh-init logs in as a sidecar does, and then ends.
func (p *permissionsTest) dataplaneContainers() []any {
	p.Helper()
	in := `{"family": "web", "cpu": "256", "memory": "512", "containerDefinitions": ` + simple + "}"
	sidecar := runCommand(p.T, in, taskdefinition.Command(), "-kind=sidecar", "-server-addr="+p.server.URL(),
		fmt.Sprint("-grpc-port=", p.server.GRPC), "-https-ca-secret="+caSecret, "-consul-ecs-image=consul-ecs:1",
		"-task-role="+role+"t", "-execution-role="+role+"e", "-")
	definition := must(dataplanetask.FromSidecar([]byte(sidecar), dataplanetask.Options{}))
	return fromJSON[struct{ ContainerDefinitions []any }](string(definition)).ContainerDefinitions
}

// signedLogin logs in a task with permission for sts:GetWebIdentityToken only.
func (p *permissionsTest) signedLogin(web []any) {
	p.Helper()
	issuer, err := p.roles.EnableOutboundWebIdentityFederation(p.Context(), &iam.EnableOutboundWebIdentityFederationInput{})
	if err != nil {
		p.Fatal(err)
	}
	client := p.server.Client(p.T)
	query, write := &api.QueryOptions{Partition: "default"}, &api.WriteOptions{Partition: "default"}
	method, _, err := client.ACL().AuthMethodRead("iam-ecs-service-token", query)
	if err == nil {
		method.Config["WebIdentityIssuers"] = []string{*issuer.IssuerIdentifier}
		_, _, err = client.ACL().AuthMethodUpdate(method, write)
	}
	if err != nil {
		p.Fatal(err)
	}
	role := p.role("signed", "/consul-ecs/", "web", `{"Version": "2012-10-17", "Statement": [`+lictor.TokenStatement+`]}`)
	if code := <-p.start(p.Context(), role, "arn:aws:iam::"+account+":role/execution", web, "mesh-init"); code != 0 {
		p.Fatalf("signed: exit code %d", code)
	}
}

// environment replaces the environment variables of the AWS SDK and our commands.
func (p *permissionsTest) environment(variables map[string]string) {
	p.Helper()
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "CONSUL_") || strings.HasPrefix(name, "ECS_") {
			p.Setenv(name, "") // t restores the variable after the test
			os.Unsetenv(name)
		}
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": p.aws.URL(), "AWS_REGION": ecsRegion, "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
	} {
		p.Setenv(name, value)
	}
	for name, value := range variables {
		p.Setenv(name, value)
	}
}

// role creates the role of tasks, if necessary, and returns the ARN.
func (p *permissionsTest) role(name, path, service string, policies ...string) string {
	p.Helper()
	in := &iam.CreateRoleInput{RoleName: &name, Path: &path, AssumeRolePolicyDocument: aws.String(trustsTasks)}
	if service != "" {
		in.Tags = []types.Tag{{Key: aws.String("consul.hashicorp.com.service-name"), Value: &service}}
	}
	if len(policies) > 0 {
		if _, err := p.roles.CreateRole(p.Context(), in); err != nil {
			p.Fatal(err)
		}
	}
	for i, policy := range policies {
		var document struct {
			Statement []struct{ Action, Resource any }
		}
		if err := json.Unmarshal([]byte(policy), &document); err != nil {
			p.Fatal(err)
		}
		for _, s := range document.Statement {
			if s.Resource == "*" && exceptions[fmt.Sprint(s.Action, " *")] == "" {
				p.Errorf("role %s may do %v on all resources", name, s.Action)
			}
		}
		if _, err := p.roles.PutRolePolicy(p.Context(), &iam.PutRolePolicyInput{RoleName: &name, PolicyName: aws.String(fmt.Sprint("policy-", i)), PolicyDocument: &policy}); err != nil {
			p.Fatalf("%s: %v: %s", name, err, policy)
		}
	}
	return "arn:aws:iam::" + account + ":role" + path + name
}

// execution creates a copy of the execution role from the module execution.
func (p *permissionsTest) execution(name, module, variables string) string {
	p.Helper()
	m := read(p.T, module)
	attribute := m.named("module")["execution"].Attributes["secrets"]
	value, problems := attribute.Expr.Value(m.evaluation(m.variables(variables), m.locals(variables)))
	if problems.HasErrors() {
		p.Fatal(problems)
	}
	secrets, err := json.Marshal(plain(p.T, value))
	if err != nil {
		p.Fatal(err)
	}
	return p.role(name, "/", "", read(p.T, "execution").policies(fmt.Sprintf(`{"name": "x", "secrets": %s}`, secrets), "")...)
}

// start runs a container of a task with a command of consul-ecs, and returns its exit code.
func (p *permissionsTest) start(ctx context.Context, role, execution string, containers []any, subcommand string) <-chan int {
	p.Helper()
	i := slices.IndexFunc(containers, func(c any) bool {
		words, _ := c.(map[string]any)["command"].([]any)
		return slices.Contains(words, any(subcommand))
	})
	spec := awslocal.TaskSpec{Role: role, Cluster: "prod", Family: role[strings.LastIndexByte(role, '/')+1:], Region: ecsRegion, Tags: map[string]string{"consul.hashicorp.com/mesh": "true"}}
	registration := map[string]any{
		"family": spec.Family, "taskRoleArn": role, "executionRoleArn": execution, "networkMode": "awsvpc", "cpu": "256", "memory": "512",
		"volumes": []any{map[string]string{"name": "consul_data"}}, "containerDefinitions": containers,
	}
	for _, c := range containers {
		spec.Containers = append(spec.Containers, c.(map[string]any)["name"].(string))
	}
	client, err := awsapi.New(p.Context(), aws.Config{Region: ecsRegion, Credentials: administrator}, "ecs", p.aws.URL())
	if err == nil {
		err = client.JSON(p.Context(), awsapi.ECS+"RegisterTaskDefinition", registration, new(struct{}))
	}
	if err != nil {
		p.Fatal(err)
	}
	running, err := p.aws.StartTask(spec)
	if err != nil {
		p.Fatal(err)
	}
	environment := map[string]string{"ECS_CONTAINER_METADATA_URI_V4": running.MetadataURI, "AWS_CONTAINER_CREDENTIALS_FULL_URI": running.CredentialsURI}
	c := containers[i].(map[string]any)
	for _, variable := range c["environment"].([]any) {
		v := variable.(map[string]any)
		environment[v["name"].(string)] = strings.ReplaceAll(v["value"].(string), `"/consul"`, `"`+p.TempDir()+`"`)
	}
	for _, secret := range c["secrets"].([]any) {
		s := secret.(map[string]any)
		value, err := p.aws.SecretFor(execution, running.ID, ecsRegion, s["valueFrom"].(string))
		if err != nil {
			p.Fatal(err)
		}
		environment[s["name"].(string)] = value
	}
	p.environment(environment)
	var log bytes.Buffer
	code := make(chan int, 1)
	env := &command.Env{Out: &log, Err: &log, Getenv: func(name string) string { return environment[name] }}
	go func() {
		result := command.Run(ctx, env, task.Root(), []string{subcommand})
		if result != 0 {
			p.Logf("%s: %s", subcommand, &log)
		}
		code <- result
	}()
	return code
}

// documentedActions returns the AWS actions in pages and modules.
func documentedActions(t *testing.T) []string {
	t.Helper()
	action := regexp.MustCompile(`\b(ec2|ecr|ecs|iam|kms|logs|secretsmanager|ssm|ssmmessages|sts):[A-Z][a-z][A-Za-z]*`)
	var all []string
	for _, pattern := range []string{"../../docs/*/*.md", "*.md", "*/*.tf"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatal(pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, action.FindAllString(string(text), -1)...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// doctorPermissions returns the permissions for lictor doctor in troubleshooting.md.
func doctorPermissions(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "operate", "troubleshooting.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "## Permissions")
	list, _, _ := strings.Cut(rest, ".\n")
	var all []string
	for _, found := range regexp.MustCompile("`([a-z0-9]+:[A-Za-z]+)`").FindAllStringSubmatch(list, -1) {
		all = append(all, found[1])
	}
	return all
}

// pagePolicies returns the policies of the roles in setup-by-hand.md, created by the function allow on the page.
func pagePolicies(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "ecs", "setup-by-hand.md"))
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]string{}
	values := strings.NewReplacer("$service", "web", "$ACCOUNT", account, "$AWS_REGION", ecsRegion)
	for _, found := range regexp.MustCompile(`(?m)^ *allow (\S+) (\S+) ["'](\S+)["']$`).FindAllStringSubmatch(string(text), -1) {
		role := values.Replace(found[1])
		all[role] = append(all[role], fmt.Sprintf(`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": %q, "Resource": %q}]}`, found[2], values.Replace(found[3])))
	}
	if len(all) != 3 {
		t.Fatalf("setup-by-hand.md has policies for %d roles", len(all))
	}
	return all
}
