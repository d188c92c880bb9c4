package taskenv

import (
	"context"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

// OpenAWS returns a client for an AWS service. It finds credentials and the endpoint as the AWS SDK does.
func OpenAWS(ctx context.Context, region, service string) (*awsapi.Service, error) {
	cfg, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithRegion(region))
	if err != nil {
		return nil, err
	}
	return awsapi.New(ctx, cfg, service, "")
}
