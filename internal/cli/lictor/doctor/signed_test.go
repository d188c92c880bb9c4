package doctor

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/tier"
)

func TestCheckSigned_Problems(t *testing.T) {
	tier.In(t, "ci:long")
	// makes the service method trust an issuer, by default the account's own if on is set
	signed := func(on bool, issuer string, wanted any) func(c *testTask) {
		return func(c *testTask) {
			if on {
				own := enableIssuer(c)
				if issuer == "" {
					issuer = own
				}
			}
			c.answers["/v1/acl/auth-method/iam-ecs-service-token"] = map[string]any{"Name": "iam-ecs-service-token", "Type": "aws-iam", "Config": map[string]any{
				"BoundIAMPrincipalARNs": []string{shortTaskARN}, "EnableIAMEntityDetails": true, "IAMEntityTags": []string{aclsetup.TagServiceName},
				"WebIdentityIssuers": []string{issuer},
			}}
			c.answers["/v1/acl/login-audience/iam-ecs-service-token"] = wanted
		}
	}
	asOperator := func(cause func(*testTask)) func(*testTask) {
		return func(c *testTask) {
			cause(c)
			c.t.Setenv("AWS_ACCESS_KEY_ID", awslocal.DemoAccessKey)
			c.t.Setenv("AWS_SECRET_ACCESS_KEY", awslocal.DemoSecret)
		}
	}
	wanted := map[string]any{"Audience": "lictor:test"}
	const other = "https://other.tokens.sts.global.api.aws"
	for _, i := range []problem{
		{"none", "", signed(true, "", wanted), finding.OK, "auth methods", "auth method iam-ecs-service-token", ""},
		{"an account that issues none", "", signed(false, other, wanted), finding.Error, "auth methods",
			"outbound identity federation is disabled",
			"aws iam enable-outbound-web-identity-federation"},
		{"an account that issues none, seen by an operator", "", asOperator(signed(false, other, wanted)), finding.Error, "auth methods",
			"outbound identity federation is disabled", "aws iam enable-outbound-web-identity-federation"},
		{"another issuer", "", signed(true, other, wanted), finding.Error, "auth methods",
			"does not trust the AWS account's issuer http://127.0.0.1",
			`"issuers" list in the lictor setup file`},
		{"another issuer, seen by an operator", "", asOperator(signed(true, other, wanted)), finding.Error, "auth methods",
			"does not trust the AWS account's issuer http://127.0.0.1", `"issuers" list in the lictor setup file`},
		{"a role without the permission", "no-getrole", signed(true, "", wanted), finding.Error, "auth methods",
			"is not allowed to call sts:GetWebIdentityToken", `"Action":"sts:GetWebIdentityToken"`},
		{"servers with another time than AWS", "", func(c *testTask) {
			signed(true, "", wanted)(c)
			c.answers["/v1/acl/auth-methods"] = []any{map[string]any{"Name": "iam-ecs-service-token", "Type": "aws-iam"}}
			c.answers["/v1/acl/login/explain"] = map[string]any{"Allowed": true, "Issuer": map[string]any{"ClockAhead": "5m0s"}}
		}, finding.Error, "issuers", "its issuer's clock is 5m0s ahead of the servers", "chrony"},
		{"rules that need more", "", signed(true, "", map[string]any{"Reason": "the rules need more", "ReasonCode": "IAM_REQUEST_REQUIRED"}),
			finding.Warning, "auth methods",
			"is configured for web identity tokens but cannot accept them: the rules need more", "remove entity_id and session_name"},
		{"an unreachable issuer", "", signed(true, "", map[string]any{"Reason": "no keys"}), finding.Warning, "auth methods",
			"cannot accept them: no keys", "check that the servers can reach http://127.0.0.1"},
		{"servers without a leader", "", signed(true, "", errorResponse{500, "No cluster leader"}), finding.Error, "auth methods",
			"cannot read the token audience of auth method iam-ecs-service-token", ""},
	} {
		t.Run(i.name, i.examine)
	}
}

// enableIssuer makes the test account issue tokens, and returns its issuer.
func enableIssuer(c *testTask) string {
	c.t.Helper()
	operator := iam.New(iam.Options{
		Region: "us-west-2", BaseEndpoint: aws.String(c.aws.URL()), Credentials: credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	})
	out, err := operator.EnableOutboundWebIdentityFederation(c.t.Context(), &iam.EnableOutboundWebIdentityFederationInput{})
	if err != nil {
		c.t.Fatal(err)
	}
	return aws.ToString(out.IssuerIdentifier)
}
