package collect

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
)

// secretAccess simulates the request of an execution role. A denial is not final for a secret of Secrets Manager: its own policy can
// allow the request, and the role's policies can have the complete ARN where the task definition has none.
func (c *Collector) secretAccess(ctx context.Context, use facts.SecretUse) (facts.SecretAccess, error) {
	access, err := c.simulate(ctx, use)
	if err != nil || access.Allowed || use.Action != facts.ReadSecret {
		return access, err
	}

	var secret struct{ ARN, ResourcePolicy string }
	policyErr := c.AWS.call(ctx, "secretsmanager", "", "secretsmanager.GetResourcePolicy", map[string]any{"SecretId": use.Resource}, &secret)
	if policyErr == nil && secret.ARN != use.Resource {
		use.Resource = secret.ARN
		access, err = c.simulate(ctx, use)
	}
	access.HasPolicy = facts.Of(secret.ResourcePolicy != "", policyErr)
	return access, err
}

func (c *Collector) simulate(ctx context.Context, use facts.SecretUse) (facts.SecretAccess, error) {
	out, err := iam.NewFromConfig(c.AWS.Config).SimulatePrincipalPolicy(ctx, &iam.SimulatePrincipalPolicyInput{
		PolicySourceArn: &use.Role, ActionNames: []string{use.Action}, ResourceArns: []string{use.Resource},
	})
	if err != nil {
		return facts.SecretAccess{}, err
	}
	if len(out.EvaluationResults) == 0 {
		return facts.SecretAccess{}, errors.New("IAM has returned no decision")
	}

	result := &out.EvaluationResults[0]
	return facts.SecretAccess{
		Allowed: result.EvalDecision == types.PolicyEvaluationDecisionTypeAllowed, Conditional: isConditional(result),
	}, nil
}

func isConditional(result *types.EvaluationResult) bool {
	for _, resource := range result.ResourceSpecificResults {
		if len(resource.MissingContextValues) > 0 {
			return true
		}
	}
	organization := result.OrganizationsDecisionDetail
	return len(result.MissingContextValues) > 0 || organization != nil && !organization.AllowedByOrganizations
}
