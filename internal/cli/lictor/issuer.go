package lictor

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/smithy-go"
)

// What the operator has to do so that AWS signs tokens for logins: a command for the account, and a statement in the
// policy of a task role.
const (
	EnableIssuer   = "aws iam enable-outbound-web-identity-federation"
	TokenStatement = `{"Effect":"Allow","Action":"sts:GetWebIdentityToken","Resource":"*"}`
)

// Issuer returns the URL of the account's token issuer, "" if the account issues no tokens.
func Issuer(ctx context.Context, config aws.Config) (string, error) {
	info, err := iam.NewFromConfig(config).GetOutboundWebIdentityFederationInfo(ctx, &iam.GetOutboundWebIdentityFederationInfoInput{})
	if IsErrorCode(err, "FeatureDisabled") || err == nil && !info.JwtVendingEnabled {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return aws.ToString(info.IssuerIdentifier), nil
}

// IsErrorCode reports whether err is an AWS error with this code.
func IsErrorCode(err error, code string) bool {
	var refusal smithy.APIError
	return errors.As(err, &refusal) && refusal.ErrorCode() == code
}
