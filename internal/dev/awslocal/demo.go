package awslocal

import (
	"fmt"
	"hash/crc32"
)

// Account and operator credentials of [Demo]. The secret is valid only for a local AWS.
const (
	DemoAccount   = "123456789012"
	DemoAccessKey = "AKIADEMOOPERATOR0001"
	DemoSecret    = "localSecretOfTheDemoOperator0000000001"
)

// Demo returns an account for the ECS guide. The account has task roles under /consul-ecs/ with iam:GetRole on
// themselves and the tags of the service, roles with one mistake each, the execution role "execution", the role
// "controller" of the ACL controller, and the user "operator", who may read and assume all roles and run tasks.
func Demo() Fixture {
	const service, namespace = "consul.hashicorp.com.service-name", "consul.hashicorp.com.namespace"
	untagged := demoRole("/consul-ecs/", "untagged", "AROADEMO0000UNTAGGED1", nil)
	mute := demoRole("/consul-ecs/", "no-getrole", "AROADEMO000NOGETROLE1", map[string]string{service: "mute"})
	mute.Permissions = nil
	return Fixture{Accounts: []Account{{
		ID: DemoAccount,
		Roles: []Role{
			demoRole("/consul-ecs/", "web", "AROADEMO000000000WEB1", map[string]string{service: "web", namespace: "team-1"}),
			demoRole("/consul-ecs/", "api", "AROADEMO000000000API1", map[string]string{service: "api"}),
			demoRole("/consul-ecs/", "shop", "AROADEMO00000000SHOP1", map[string]string{service: "shop"}),
			demoRole("/consul-ecs/", "orders", "AROADEMO000000ORDERS1", map[string]string{service: "orders"}),
			demoRole("/consul-ecs/", "billing", "AROADEMO00000BILLING1", map[string]string{service: "billing"}),
			untagged,
			mute,
			demoRole("/other/", "outsider", "AROADEMO0000OUTSIDER1", map[string]string{service: "web"}),
			demoTaskRole("execution", "AROADEMO000EXECUTION1", "secretsmanager:GetSecretValue", "ssm:GetParameters"),
			demoTaskRole("controller", "AROADEMO00CONTROLLER1", "ecs:ListTasks", "ecs:DescribeTasks", "ecs:DescribeServices",
				"ecs:ListServiceDeployments", "ecs:DescribeServiceDeployments", "ecs:StopServiceDeployment", "codedeploy:GetDeploymentTarget",
				"elasticloadbalancing:DescribeTargetHealth"),
		},
		Users: []User{{
			Name: "operator",
			Path: "/",
			ID:   "AIDADEMO0000OPERATOR1",
			Tags: map[string]string{"team": "platform"},
			Permissions: []Permission{{
				Action: []string{
					"iam:Get*", "iam:CreateRole", "iam:TagRole", "iam:PutRolePolicy", "iam:CreatePolicy", "iam:AttachRolePolicy", "iam:PassRole",
					"iam:SimulatePrincipalPolicy", "iam:*OutboundWebIdentityFederation", "sts:GetWebIdentityToken", "sts:AssumeRole", "ecs:*",
					"servicediscovery:ListNamespaces",
					"s3:*", "secretsmanager:*", "ssm:GetParameter*", "ec2:Describe*", "ec2:*SecurityGroup*", "logs:CreateLogGroup",
					"kms:*", "acm-pca:*", "codedeploy:*", "elasticloadbalancing:*",
				},
				Resource: []string{"*"},
			}},
			AccessKeys: []AccessKey{{ID: DemoAccessKey, Secret: DemoSecret}},
		}},
	}}}
}

// DemoServiceRole returns a role for the account of Demo, with which tasks log in as a service.
func DemoServiceRole(name, service string) Role {
	id := fmt.Sprintf("AROADEMO%013X", crc32.ChecksumIEEE([]byte(name)))
	return demoRole("/consul-ecs/", name, id, map[string]string{"consul.hashicorp.com.service-name": service})
}

func demoRole(path, name, id string, tags map[string]string) Role {
	return Role{
		Name: name, Path: path, ID: id, Tags: tags,
		Permissions: []Permission{
			{Action: []string{"iam:GetRole"}, Resource: []string{"arn:aws:iam::" + DemoAccount + ":role" + path + name}},
			{Action: []string{"sts:GetWebIdentityToken"}, Resource: []string{"*"}},
		},
		Trust: Trust{
			Service: []string{tasksService},
			AWS:     []string{"arn:aws:iam::" + DemoAccount + ":user/operator"},
		},
	}
}

// demoTaskRole returns a role with path "/" that may perform actions on all resources.
func demoTaskRole(name, id string, actions ...string) Role {
	r := demoRole("/", name, id, nil)
	r.Permissions = []Permission{{Action: actions, Resource: []string{"*"}}}
	return r
}
