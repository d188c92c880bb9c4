package taskenv

import (
	"cmp"
	"context"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

// OpenAWS returns a client for an AWS service. It finds credentials in the same order as the AWS SDK. AWS_ENDPOINT_URL
// and AWS_ENDPOINT_URL_<variable> replace the endpoint.
func OpenAWS(ctx context.Context, getenv func(string) string, region, service, variable string) (*awsapi.Service, error) {
	cfg, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithRegion(region))
	if err != nil {
		return nil, err
	}
	return awsapi.New(ctx, cfg, service, cmp.Or(getenv("AWS_ENDPOINT_URL_"+variable), getenv("AWS_ENDPOINT_URL")))
}
