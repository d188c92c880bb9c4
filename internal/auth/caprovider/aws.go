package caprovider

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/errs"
)

// awsResource is a KMS key or a Private CA.
type awsResource struct {
	api          *awsapi.Service
	name, target string // of the service, in permissions and in requests
	id           string
}

// openAWS returns a resource in the region of its ARN, or else in that of the server.
func openAWS(ctx context.Context, name, target, id string) (awsResource, error) {
	r := awsResource{name: name, target: target, id: id}
	parsed, _ := arn.Parse(id)
	cfg, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithRegion(parsed.Region), awsconfig.WithLogger(logging.Nop{}))
	if err != nil {
		return r, invalid("load the server's AWS configuration: %w", err)
	}
	if cfg.Region == "" {
		return r, invalid("the region of %s is unknown: use its ARN, or set AWS_REGION on the servers", id)
	}
	r.api, err = awsapi.New(ctx, cfg, name, "")
	return r, err
}

// call returns errs.Invalid for what an operator has to fix, since errs.Denied would blame the operator's own token.
func (r awsResource) call(ctx context.Context, action string, input object, output any) error {
	err := r.api.JSON(ctx, r.target+action, input, output)
	if err == nil {
		return nil
	}
	if errs.KindOf(err) == errs.Denied {
		return invalid("the servers' IAM role needs the permission %s:%s on %s: %v", r.name, action, r.id, err)
	}
	kind := errs.Unavailable
	for _, part := range []string{"NotFound", "Invalid", "Disabled", "Validation", "Unsupported", "Malformed"} {
		if strings.Contains(errorCode(err), part) {
			kind = errs.Invalid
		}
	}
	return errs.Errorf(kind, "%s: %w", r.id, err)
}

func errorCode(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

// arnPrefix returns a regular expression for the ARNs of a service, up to the resource. The region becomes part of a host name.
func arnPrefix(service string) string {
	return fmt.Sprintf(`arn:aws[a-z-]*:%s:[a-z0-9-]+:\d{12}:`, service)
}
