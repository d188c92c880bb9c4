package collect

import (
	"cmp"
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/lib/awsapi"
)

// Account has the AWS credentials of this machine.
type Account struct {
	Config aws.Config
	Clock  *Clock

	clients map[[2]string]facts.Read[*awsapi.Service] // by name and region
}

// identify reads the caller's identity from STS. The region is the first of region, the configured one and fallback.
func (c *Collector) identify(ctx context.Context, region, fallback string) {
	config, err := c.config.Credentials.Get()
	config.Region = cmp.Or(region, config.Region, fallback)
	if err == nil {
		c.AWS, err = newAccount(ctx, config, &Clock{now: c.config.Now})
	}
	c.Facts.AWS.Region = facts.Of(config.Region, err)
	if err == nil {
		c.Facts.AWS.Caller = facts.Of(c.AWS.caller(ctx))
	}
}

func newAccount(ctx context.Context, config aws.Config, clock *Clock) (*Account, error) {
	if _, err := config.Credentials.Retrieve(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", awscreds.ErrNoCredentials, err)
	}
	if config.Region == "" {
		return nil, awscreds.ErrNoRegion
	}
	client := cmp.Or[aws.HTTPClient](config.HTTPClient, awshttp.NewBuildableClient())
	config.HTTPClient = clock.measure(roundTripper(client.Do), isSigned)
	return &Account{Config: config, Clock: clock}, nil
}

func (a *Account) caller(ctx context.Context) (string, error) {
	out, err := sts.NewFromConfig(a.Config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return "", err
	}
	return aws.ToString(out.Arn), nil
}

// service returns the client of an AWS service. The region "" is that of the credentials.
func (a *Account) service(ctx context.Context, name, region string) (*awsapi.Service, error) {
	config := a.Config.Copy()
	config.Region = cmp.Or(region, config.Region)
	return untilRead(&a.clients, [2]string{name, config.Region}, func() (*awsapi.Service, error) { return awsapi.New(ctx, config, name, "") })
}

func (a *Account) ecs(ctx context.Context, region string) (awsapi.ECSClient, error) {
	service, err := a.service(ctx, "ecs", region)
	return awsapi.ECSClient{Service: service}, err
}

// call sends a request of awsapi.Service.JSON.
func (a *Account) call(ctx context.Context, name, region, target string, in map[string]any, out any) error {
	service, err := a.service(ctx, name, region)
	if err != nil {
		return err
	}
	return service.JSON(ctx, target, in, out)
}
