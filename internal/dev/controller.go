package dev

import (
	"context"
	"fmt"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// controllerName names the controller's auth method and policy.
const controllerName = "lictor-controller-dev"

const controllerMethodConfig = `{
  "BoundIAMPrincipalArns": ["` + iamPrefix + `role/controller"],
  "ServerIDHeaderValue": "` + clusterName + `/controller"
}`

// startController runs a controller that logs in. One with a management token, or lictor setup, would change the guide's auth methods.
func (w *world) startController(ctx context.Context) (string, error) {
	for _, args := range [][]string{
		{"acl", "policy", "create", "-name", controllerName, "-rules", fmt.Sprintf(`controller %q { policy = "write" }`, clusterARN)},
		{"acl", "auth-method", "create", "-name", controllerName, "-type", "aws-iam", "-max-token-ttl=1h", "-config", controllerMethodConfig},
		{"acl", "binding-rule", "create", "-method", controllerName, "-bind-type", "policy", "-bind-name", controllerName},
	} {
		if _, err := w.tools.consul(ctx, w.operator(), append(args, "-partition", demoPartition)...); err != nil {
			return "", err
		}
	}
	definition, err := w.defineController(ctx)
	if err != nil {
		return "", err
	}
	_, err = w.tasks.Run(w.taskSpec(definition))
	return "it reports to the servers", err
}

func (w *world) defineController(ctx context.Context) (*taskdef.Definition, error) {
	text, err := w.tools.run(ctx, nil, "lictor", "task-definition", "-kind", "controller",
		"-task-role", iamPrefix+"role/controller", "-execution-role", iamPrefix+"role/execution",
		"-partition", demoPartition, "-server-id", clusterName, "-server-addr", "https://"+w.https(),
		"-https-ca-secret", secretPrefix+"consul-ca-cert", "-consul-ecs-image", "consul-ecs")
	if err != nil {
		return nil, err
	}
	definition, err := taskdef.Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	return definition, setConfig(&definition.Containers[0], controllerName, "consulLogin", "method")
}
