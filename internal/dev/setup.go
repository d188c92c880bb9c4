package dev

import (
	"context"
	"fmt"
	"os"
)

// clientPolicy is the policy for client tokens in the guide, for one partition.
const clientPolicy = `partition %q {
  node_prefix "" {
    policy = "write"
  }
  namespace_prefix "" {
    service_prefix "" {
      policy = "read"
    }
  }
}
`

const clientMethodConfig = `{
  "BoundIAMPrincipalArns": ["arn:aws:iam::` + account + `:role/consul-ecs/*"],
  "EnableIAMEntityDetails": true
}`

const serviceMethodConfig = `{
  "BoundIAMPrincipalArns": ["arn:aws:iam::` + account + `:role/consul-ecs/*"],
  "EnableIAMEntityDetails": true,
  "IAMEntityTags": [
    "consul.hashicorp.com.service-name",
    "consul.hashicorp.com.namespace"
  ]
}`

// crossNamespacePolicy is an additional policy of all tokens in a namespace. Services need the policy to find upstreams
// in other namespaces of the partition.
const crossNamespacePolicy = `namespace_prefix "" {
  service_prefix "" {
    policy = "read"
  }
  node_prefix "" {
    policy = "read"
  }
}
`

// setUp runs the commands that the guides have for operators.
func (w *world) setUp(ctx context.Context) error {
	policyFile := w.file("client-token-policy-ent.hcl")
	if err := os.WriteFile(policyFile, []byte(fmt.Sprintf(clientPolicy, demoPartition)), 0o644); err != nil {
		return err
	}
	w.report.section("ACL setup from Consul's guide for ECS, in partition " + demoPartition)
	scopes := [][]string{
		{"partition", "create", "-name", demoPartition},
		{"namespace", "create", "-partition", demoPartition, "-name", demoNamespace},
		{"partition", "create", "-name", emptyPartition},
		{"namespace", "create", "-partition", emptyPartition, "-name", demoNamespace},
	}
	if w.client != nil {
		scopes = scopes[1:] // it runs in that partition
	}
	return w.report.do(ctx,
		w.commandStep("partitions "+demoPartition+" and "+emptyPartition, "namespace "+demoNamespace+" in each", scopes...),
		w.commandStep("auth method "+clientMethod, "trusts role/consul-ecs/*", []string{
			"acl", "auth-method", "create",
			"-partition", demoPartition,
			"-type", "aws-iam",
			"-name", clientMethod,
			"-description=AWS IAM auth method for ECS client tokens",
			"-config", clientMethodConfig,
		}),
		w.commandStep("policy and role for client tokens", "node write, service read", []string{
			"acl", "policy", "create",
			"-partition", demoPartition,
			"-name", "consul-ecs-client-policy",
			"-rules", "@" + policyFile,
		}, []string{
			"acl", "role", "create",
			"-partition", demoPartition,
			"-name", "consul-ecs-client-role",
			"-policy-name", "consul-ecs-client-policy",
		}),
		w.commandStep("binding rule for client tokens", "role consul-ecs-client-role", []string{
			"acl", "binding-rule", "create",
			"-partition", demoPartition,
			"-method", clientMethod,
			"-description", "Bind a role for Consul clients on ECS",
			"-bind-type", "role",
			"-bind-name", "consul-ecs-client-role",
		}),
		w.commandStep("auth method "+serviceMethod, "IAM role tag sets namespace", []string{
			"acl", "auth-method", "create",
			"-partition", demoPartition,
			"-type", "aws-iam",
			"-name", serviceMethod,
			"-description=AWS IAM auth method for ECS service tokens",
			"-namespace-rule-selector", `entity_tags["consul.hashicorp.com.namespace"] != ""`,
			"-namespace-rule-bind-namespace", "${entity_tags.consul.hashicorp.com.namespace}",
			"-config", serviceMethodConfig,
		}),
		w.commandStep("binding rule for service tokens", "IAM role tag names the service", []string{
			"acl", "binding-rule", "create",
			"-partition", demoPartition,
			"-method", serviceMethod,
			"-description", "Bind a service identity from IAM role tags for ECS service tokens",
			"-bind-type", "service",
			"-bind-name", "${entity_tags.consul.hashicorp.com.service-name}",
		}),
		w.commandStep("policy cross-namespace-read", "allows cross-namespace lookups", []string{
			"acl", "policy", "create",
			"-partition", demoPartition,
			"-name", crossNamespace,
			"-description", "Allow service and node reads across namespaces within the partition",
			"-rules", crossNamespacePolicy,
		}, []string{
			"namespace", "update",
			"-partition", demoPartition,
			"-name", demoNamespace,
			"-default-policy-name", crossNamespace,
		}),
	)
}

// commandStep returns a step that runs commands with the operator's environment.
func (w *world) commandStep(title, proof string, commands ...[]string) step {
	return step{title, func(ctx context.Context) (string, error) {
		for _, args := range commands {
			if _, err := w.tools.consul(ctx, w.operator(), args...); err != nil {
				return "", err
			}
		}
		return proof, nil
	}}
}
