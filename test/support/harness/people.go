//go:build linux

package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/controlplane"
)

// iamRoles has the names of people's IAM roles, by their role in the mesh. The module admits the Administrator, who has applied it.
// The developer has no role in the mesh, and can log in only with Config.CallAs.
var iamRoles = map[string]string{"viewer": "Viewer", "operator": "Operator", "admin": "Administrator", "developer": "Developer"}

// RoleARN returns the IAM role of a person, whom it names as System.Laptop does.
func RoleARN(role string) string { return rolePrefix + iamRoles[role] }

// Actions on all resources. Those of the commands are the ones that docs/reference/iam-permissions.md names.
var (
	tunnelActions = []string{"ecs:ListTasks", "ecs:DescribeTasks", "ssmmessages:OpenDataChannel", "ssm:ResumeSession", "ssm:TerminateSession"}
	doctorActions = []string{
		"ecs:ListClusters", "ecs:DescribeTaskDefinition", "iam:GetRole", "iam:SimulatePrincipalPolicy",
		"iam:GetOutboundWebIdentityFederationInfo", "ec2:DescribeNetworkInterfaces", "ec2:DescribeSecurityGroups",
		"cloudwatch:DescribeAlarms", "sns:ListSubscriptionsByTopic",
	}
	importActions = []string{
		"ecs:ListServices", "ecs:DescribeServices", "ecs:DescribeClusters", "servicediscovery:GetService", "servicediscovery:GetNamespace",
		"cloudwatch:DescribeAlarms", "application-autoscaling:DescribeScalingPolicies",
	}
	applyActions = []string{"servicediscovery:ListNamespaces", "servicediscovery:ListServices"}
	leaveActions = []string{
		"ecs:UpdateTaskProtection", "elasticloadbalancing:DescribeTargetHealth", "elasticloadbalancing:DescribeTargetGroupAttributes",
		"ecs:GetTaskProtection", "ecs:DescribeServiceRevisions", "application-autoscaling:DescribeScalableTargets",
	}
	// deployActions are what somebody who runs the services has anyway.
	deployActions = []string{
		"ecs:RegisterTaskDefinition", "ecs:TagResource", "ecs:UpdateService", "ecs:StopTask", "ecs:*ServiceDeployment*", "iam:PassRole",
		"ec2:AuthorizeSecurityGroup*", "ec2:RevokeSecurityGroup*",
	}
)

// personPolicy returns the IAM policy for a role in the mesh. Only an admin can read a secret other than the CA's certificate.
func personPolicy(role string) object {
	const place = controlplane.Region + ":" + awslocal.DemoAccount
	allow := func(actions any, resources ...string) object {
		return object{"Effect": "Allow", "Action": actions, "Resource": resources}
	}
	statements := []object{
		allow(tunnelActions, "*"),
		allow("ssm:StartSession", "arn:aws:ecs:"+place+":task/"+controlplane.Cluster+"/*",
			"arn:aws:ssm:"+controlplane.Region+"::document/AWS-StartPortForwardingSession"),
		allow(doctorActions, "*"),
		allow("secretsmanager:GetSecretValue", "arn:aws:secretsmanager:"+place+":secret:"+planeName+"-ca-cert-*"),
		allow(importActions, "*"),
		allow(applyActions, "*"),
	}
	switch role {
	case "operator":
		statements = append(statements, allow(deployActions, "*"), allow(leaveActions, "*"))
	case "admin":
		statements = append(statements, allow("*", "*"))
	}
	return object{"Version": "2012-10-17", "Statement": statements}
}

func (s *System) createPeople(t testing.TB) {
	t.Helper()
	const trust = `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole",
		"Principal": {"AWS": "arn:aws:iam::` + awslocal.DemoAccount + `:user/operator"}}}`
	client := iam.NewFromConfig(s.VPC.Operator)
	for role, name := range iamRoles {
		_, err := client.CreateRole(t.Context(), &iam.CreateRoleInput{RoleName: &name, AssumeRolePolicyDocument: new(trust)})
		Must(t, err)
		policy, err := json.Marshal(personPolicy(role))
		Must(t, err)
		_, err = client.PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{
			RoleName: &name, PolicyName: &role, PolicyDocument: new(string(policy)),
		})
		Must(t, err)
	}
}

func (s *System) admitPeople(access *ecsserver.Access) {
	access.Viewers = []string{RoleARN("viewer")}
	access.Operators = []string{RoleARN("operator")}
	if s.config.CallAs != "" {
		access.CallAs = map[string][]string{RoleARN("developer"): {s.config.CallAs}}
	}
}

// assumeRole returns new AWS credentials of a person.
func (s *System) assumeRole(ctx context.Context, role, person string) (aws.Credentials, error) {
	setName := func(o *stscreds.AssumeRoleOptions) { o.RoleSessionName = person }
	return stscreds.NewAssumeRoleProvider(sts.NewFromConfig(s.VPC.Operator), RoleARN(role), setName).Retrieve(ctx)
}

// LogInAsAdmin returns a client for the test itself. The management token would raise an alarm.
func (s *System) LogInAsAdmin(ctx context.Context) (*api.Client, error) {
	secret, err := s.LogIn(ctx, "admin", "harness")
	if err != nil {
		return nil, err
	}
	return s.Plane.ClientWithToken(nil, secret)
}

// LogIn returns the secret of a new token for a person with a role of System.Laptop.
func (s *System) LogIn(ctx context.Context, role, person string) (string, error) {
	keys, err := s.assumeRole(ctx, role, person)
	if err != nil {
		return "", err
	}
	bearer, err := awsiam.NewBearerToken(ctx, awsiam.BearerInput{
		Region: controlplane.Region, ServerIDHeaderValue: people.ServerID(controlplane.ClusterARN, planeName) + people.HeaderSuffix,
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: logging.Secret(keys.SecretAccessKey), SessionToken: logging.Secret(keys.SessionToken),
	})
	if err != nil {
		return "", err
	}

	anonymous, err := s.Plane.ClientWithToken(nil, "")
	if err != nil {
		return "", err
	}
	token, _, err := anonymous.ACL().Login(&api.ACLLoginParams{AuthMethod: people.Method, BearerToken: bearer.Reveal()}, nil)
	if err != nil {
		return "", fmt.Errorf("log in: %w", err)
	}
	return token.SecretID, nil
}
