package awsapi

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	smithyendpoints "github.com/aws/smithy-go/endpoints"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// serviceIDs has the names of services in the SDK's settings, where they differ by more than case from those in signatures.
var serviceIDs = map[string]string{
	"acm-pca":                 "ACM PCA",
	"application-autoscaling": "Application Auto Scaling",
	"elasticloadbalancing":    "Elastic Load Balancing v2",
	"monitoring":              "CloudWatch",
	"secretsmanager":          "Secrets Manager",
}

// endpointSource is the environment or a profile. The SDK's function that searches them is internal.
type endpointSource interface {
	GetServiceBaseEndpoint(ctx context.Context, serviceID string) (string, bool, error)
}

// configuredEndpoint returns the URL that the SDK's settings have for a service, or "".
func configuredEndpoint(ctx context.Context, cfg aws.Config, service string) string {
	general := textfile.Trim(aws.ToString(cfg.BaseEndpoint))
	if ignoresEndpoints(ctx, cfg) {
		return general // only code can have set it
	}
	id := cmp.Or(serviceIDs[service], service)
	ownVariable := "AWS_ENDPOINT_URL_" + strings.ToUpper(strings.ReplaceAll(id, " ", "_"))
	if os.Getenv("AWS_ENDPOINT_URL") != "" && textfile.Getenv(ownVariable) == "" {
		return general // the variable for all services overrides a profile's setting for one
	}
	for _, source := range sourcesOf[endpointSource](cfg) {
		url, _, err := source.GetServiceBaseEndpoint(ctx, id)
		url = textfile.Trim(url)
		if err == nil && url != "" {
			return url
		}
	}
	return general
}

func ignoresEndpoints(ctx context.Context, cfg aws.Config) bool {
	type ignoreSource interface {
		GetIgnoreConfiguredEndpoints(context.Context) (ignore, found bool, err error)
	}
	for _, source := range sourcesOf[ignoreSource](cfg) {
		if ignore, found, err := source.GetIgnoreConfiguredEndpoints(ctx); found && err == nil {
			return ignore
		}
	}
	return false
}

// sourcesOf returns the sources of cfg that have the type T, in the order of their precedence.
func sourcesOf[T any](cfg aws.Config) (sources []T) {
	for _, source := range cfg.ConfigSources {
		if typed, ok := source.(T); ok {
			sources = append(sources, typed)
		}
	}
	return sources
}

// endpointURL returns the URL of a service in the SDK, for any AWS partition. Most host names follow the pattern of
// STS, whose client is linked anyway.
func endpointURL(ctx context.Context, cfg aws.Config, service string) (string, error) {
	kind := sts.NewFromConfig(cfg).Options().EndpointOptions // settings for all services, from the environment and the shared configuration files
	fips, dual := kind.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled, kind.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled
	var at smithyendpoints.Endpoint
	var err error
	if service == "secretsmanager" {
		at, err = secretsmanager.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, secretsmanager.EndpointParameters{Region: &cfg.Region, UseFIPS: &fips, UseDualStack: &dual})
	} else {
		at, err = sts.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, sts.EndpointParameters{Region: &cfg.Region, UseFIPS: &fips, UseDualStack: &dual}.WithDefaults())
		name, domain, _ := strings.Cut(at.URI.Host, ".")
		if fips && slices.Contains([]string{"codedeploy", "ecr", "ecs", "kms", "servicediscovery"}, service) {
			name = "sts-fips" // unlike STS, these have a -fips host in GovCloud too
		}
		if service == "monitoring" && strings.HasPrefix(cfg.Region, "us-gov-") {
			name = "sts" // CloudWatch has no -fips host there, not even for dual-stack
		}
		at.URI.Host = service + strings.TrimPrefix(name, "sts") + "." + domain
		if service == "ecr" && !dual {
			at.URI.Host = "api." + at.URI.Host
		}
	}
	if err != nil {
		return "", errs.Errorf(errs.Invalid, "cannot resolve the endpoint of %s in %s: %w", service, cfg.Region, err)
	}
	return at.URI.String(), nil
}
