package collect

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/cli/iamsim"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// readRoles reads the task roles as the servers do for a login: IAM is not asked about a listed one.
func (c *Collector) readRoles(ctx context.Context) {
	f := c.Facts
	c.readMethod(ctx, f.TaskPartition(), f.ServiceMethod())
	for _, use := range f.RoleUses() {
		if ctx.Err() != nil && use.Deployment != nil {
			f.Left[facts.CheckRole] = len(f.ECS.Deployments) - slices.Index(f.ECS.Deployments, use.Deployment)
			return
		}
		if use.Name != "" {
			c.readRoleUse(ctx, use)
		}
	}
}

func (c *Collector) readRoleUse(ctx context.Context, use facts.RoleUse) {
	f := c.Facts
	c.readMethod(ctx, use.Partition, f.ServiceMethod())
	if _, service, listed := f.Listing(use); listed {
		c.readNamespace(ctx, facts.Namespace{Partition: use.Partition, Name: service.Namespace})
		return
	}
	role, err := c.readRole(ctx, use.Name).Get()
	if err == nil && !f.Distrusts(role, use.Partition) && !f.TestsOwnLogin() { // the own role has just read itself
		onceFor(&f.Roles.Permissions, use.Name, func() (facts.Permissions, error) { return c.permissions(ctx, role) })
	}
}

func (c *Collector) readNamespace(ctx context.Context, n facts.Namespace) {
	if n.Name != "" {
		onceFor(&c.Facts.Roles.Namespaces, n, func() (bool, error) {
			found, _, err := c.Servers.Client.Namespaces().Read(n.Name, queryOptions(ctx, n.Partition, ""))
			return found != nil, err
		})
	}
}

func (c *Collector) readRole(ctx context.Context, name string) facts.Read[facts.Role] {
	return onceFor(&c.Facts.Roles.IAM, name, func() (facts.Role, error) { return c.role(ctx, name) })
}

func (c *Collector) role(ctx context.Context, name string) (facts.Role, error) {
	out, err := iam.NewFromConfig(c.AWS.Config).GetRole(ctx, &iam.GetRoleInput{RoleName: &name})
	if err != nil {
		return facts.Role{}, err
	}
	if out.Role == nil {
		return facts.Role{}, errors.New("the response has no role")
	}
	role := facts.Role{
		ARN: aws.ToString(out.Role.Arn), Path: aws.ToString(out.Role.Path), Name: name, ID: aws.ToString(out.Role.RoleId),
		Tags: map[string]string{}, TrustPolicy: aws.ToString(out.Role.AssumeRolePolicyDocument),
	}
	if parsed, err := arn.Parse(role.ARN); err == nil {
		role.Account = parsed.AccountID
	}
	for _, t := range out.Role.Tags {
		role.Tags[aws.ToString(t.Key)] = aws.ToString(t.Value)
	}
	return role, nil
}

// permissions simulates a role's policies. A login needs iam:GetRole for a signed request, or sts:GetWebIdentityToken.
func (c *Collector) permissions(ctx context.Context, role facts.Role) (facts.Permissions, error) {
	request := iamsim.Request{Role: role.ARN, Action: "iam:GetRole", Resource: role.ARN, Region: c.AWS.Config.Region, Tags: role.Tags}
	read, err := iamsim.Simulate(ctx, c.AWS.Config, request)
	if err != nil || read.Succeeds() {
		return facts.Permissions{}, err
	}

	request.Action = "sts:GetWebIdentityToken"
	sign, err := iamsim.Simulate(ctx, c.AWS.Config, request)
	return facts.Permissions{CannotReadItself: true, CannotSign: !sign.Succeeds(), Unconfirmed: read.Allowed || read.Conditional}, err
}

// readMethod returns nil if the auth method does not exist or cannot be read.
func (c *Collector) readMethod(ctx context.Context, partition, name string) *facts.Method {
	if !c.Facts.Servers.Up() {
		return nil
	}
	return onceFor(&c.Facts.Auth.Methods, facts.MethodID{Partition: partition, Name: name}, func() (*facts.Method, error) {
		m, meta, err := c.Servers.Client.ACL().AuthMethodRead(name, queryOptions(ctx, partition, ""))
		if found, err := exists(m, meta, err); !found || err != nil {
			return nil, err
		}
		method := &facts.Method{Name: m.Name, Type: m.Type, MaxTokenTTL: m.MaxTokenTTL}
		if m.Type == "aws-iam" {
			method.Config = facts.Of(methodConfigOf(m))
		}
		return method, nil
	}).Value()
}

func methodConfigOf(m *api.ACLAuthMethod) (config facts.MethodConfig, err error) {
	text, err := json.Marshal(m.Config)
	if err == nil {
		err = json.Unmarshal(text, &config)
	}
	if err == nil {
		config.Policy, err = taskrole.NewPolicy(config.BoundIAMPrincipalARNs, config.TaskRoles)
	}
	return config, err
}

// readMethods selects the partitions, and reads the auth methods of the tasks with what their logins need.
func (c *Collector) readMethods(ctx context.Context) {
	f := c.Facts
	c.selectPartitions(ctx)
	if len(f.Partitions.Checked) == 0 {
		return
	}
	for _, name := range f.TaskMethods() {
		method := c.readMethod(ctx, f.Partitions.Login, name)
		if method == nil {
			c.readMembers(ctx) // without client agents their method is not needed
			continue
		}
		c.readBindingRules(ctx, name)
		if len(method.Issuers()) > 0 {
			c.readWebIdentity(ctx, name)
		}
	}
}

func (c *Collector) readBindingRules(ctx context.Context, method string) {
	a := &c.Facts.Auth
	q := queryOptions(ctx, c.Facts.Partitions.Login, "")
	bindings := onceFor(&a.BindingRules, method, func() ([]*api.ACLBindingRule, error) {
		found, _, err := c.Servers.Client.ACL().BindingRuleList(method, q)
		return found, err
	})
	for _, name := range facts.GrantedRoles(bindings.Value()) {
		onceFor(&a.ACLRoles, name, func() (bool, error) { return exists(c.Servers.Client.ACL().RoleReadByName(name, q)) })
	}
}

func (c *Collector) readAudience(ctx context.Context, method string) authmethod.RequiredAudience {
	return onceFor(&c.Facts.Auth.Audiences, method, func() (authmethod.RequiredAudience, error) {
		path := "/v1/acl/login-audience/" + url.PathEscape(method)
		return get[authmethod.RequiredAudience](ctx, c.Servers, path, queryOf(c.Facts.Partitions.Login, ""))
	}).Value()
}

// readWebIdentity requests a token from AWS like a login of the task, or for another role reads the account's issuer.
func (c *Collector) readWebIdentity(ctx context.Context, method string) {
	f := c.Facts
	audience := c.readAudience(ctx, method).Audience
	if audience == "" || !f.AWS.Identified() {
		return
	}
	if !f.ChecksOwnRole() {
		once(&f.Auth.AccountIssuer, func() (string, error) { return lictor.Issuer(ctx, c.AWS.Config) })
		return
	}
	onceFor(&f.Auth.WebIdentities, method, func() (facts.WebIdentity, error) {
		input := awsiam.BearerInput{Config: &c.AWS.Config, STSEndpoint: f.Own.Login().STSEndpoint}
		token, err := awsiam.NewWebIdentityToken(ctx, input, audience)
		if err != nil {
			return facts.WebIdentity{}, err
		}
		claims, err := jwt.ParseUnverified(token)
		if err != nil {
			return facts.WebIdentity{Issuer: facts.Of("", err)}, nil
		}
		return facts.WebIdentity{Issuer: facts.Of(claims.Issuer, nil)}, nil
	})
}

// testIssuers makes the servers connect to the token issuers of auth methods. Methods of type aws-iam have issuers if they accept
// tokens signed by AWS.
func (c *Collector) testIssuers(ctx context.Context) {
	f := c.Facts
	f.Auth.Listed = facts.Of(c.methodsIn(ctx, f.Partitions.Login))
	for _, m := range f.Auth.Listed.Value() {
		if m.Type == "aws-iam" && len(f.Method(m.Name).Value().Issuers()) == 0 {
			continue
		}
		body := map[string]any{"AuthMethod": m.Name, "Identity": map[string]string{}}
		result := c.explainLogin(ctx, queryOf(f.Partitions.Login, m.Namespace), body)
		f.Auth.Issuers = append(f.Auth.Issuers, facts.IssuerTest{Method: m.Name, Result: result})
		if inspect.Denied(result.Err()) {
			return
		}
	}
}

func (c *Collector) methodsIn(ctx context.Context, partition string) ([]*api.ACLAuthMethodListEntry, error) {
	methods, meta, err := c.Servers.Client.ACL().AuthMethodList(queryOptions(ctx, partition, tenancy.Wildcard))
	return methods, c.incomplete(meta, err)
}

// explainLogin simulates a login on the servers, without creating a token.
func (c *Collector) explainLogin(ctx context.Context, query url.Values, body map[string]any) facts.Read[facts.LoginSteps] {
	var result facts.LoginSteps
	_, err := c.Servers.Call(ctx, http.MethodPost, "/v1/acl/login/explain", query, body, &result)
	return facts.Of(result, err)
}

// testLogins stops at the first error that all tests would have.
func (c *Collector) testLogins(ctx context.Context) {
	f := c.Facts
	if !f.Servers.HasToken {
		return
	}
	add := func(test facts.TestLogin) (more bool) {
		f.Auth.Logins = append(f.Auth.Logins, test)
		return test.SignErr == nil && !inspect.Denied(test.Result.Err()) && !inspect.ACLsOff(test.Result.Err())
	}
	roles := f.TaskRoles()
	for _, method := range slices.DeleteFunc(f.TaskMethods(), f.IsUnusedMethod) {
		if f.TestsOwnLogin() {
			isUnused := len(roles) > 0 && f.IsUnusedBy(method, roles[0].Use)
			if !isUnused && !add(c.testOwnLogin(ctx, method)) {
				return
			}
			continue
		}
		var tested []*facts.TaskRole
		for _, role := range roles {
			isTrusted := !f.Distrusts(role.Role, role.Use.Partition) // a dry run with an identity assumes that
			if isTrusted && !f.IsUnusedBy(method, role.Use) {
				tested = append(tested, &role)
			}
		}
		var results map[*facts.TaskRole]facts.Read[facts.LoginSteps]
		test := func(ctx context.Context, role *facts.TaskRole) (facts.LoginSteps, error) {
			return c.testRoleLogin(ctx, method, role).Get()
		}
		readAhead(ctx, &results, tested, test)
		for _, role := range tested {
			result := onceFor(&results, role, func() (facts.LoginSteps, error) { return test(ctx, role) })
			if !add(facts.TestLogin{Method: method, Role: role, Result: result}) {
				return
			}
		}
	}
}

func (c *Collector) testOwnLogin(ctx context.Context, method string) facts.TestLogin {
	f := c.Facts
	login := f.Own.Login()
	serverID := login.ServerIDHeaderValue
	if serverID == "" {
		if wanted := c.readAudience(ctx, method).ServerID; awsiam.IsGeneratedServerID(wanted) {
			serverID = wanted
		}
	}
	bearer, err := awsiam.NewBearerToken(ctx, awsiam.BearerInput{
		Config: &c.AWS.Config, STSEndpoint: login.STSEndpoint, ServerIDHeaderValue: serverID, IncludeEntity: true,
	})
	if err != nil {
		return facts.TestLogin{Method: method, SignErr: err}
	}
	body := map[string]any{
		"AuthMethod": method, "BearerToken": bearer.Reveal(), "Meta": map[string]string{taskrole.MetaNamespace: f.Own.Service().Namespace},
	}
	return facts.TestLogin{Method: method, Result: c.explainLogin(ctx, queryOf(f.Partitions.Login, ""), body)}
}

// testRoleLogin tests the attributes that a login of the role proves, with an invented task ID.
func (c *Collector) testRoleLogin(ctx context.Context, method string, role *facts.TaskRole) facts.Read[facts.LoginSteps] {
	identity := map[string]string{
		"entity_name": role.Name, "entity_id": role.ID, "entity_path": role.Path, "account_id": role.Account,
		"session_name": strings.Repeat("0", 32),
	}
	if method == c.Facts.ServiceMethod() {
		identity["entity_tags."+aclsetup.TagServiceName] = role.Tags[aclsetup.TagServiceName]
	}
	return c.explainLogin(ctx, queryOf(role.Use.Partition, ""), map[string]any{"AuthMethod": method, "Identity": identity})
}
