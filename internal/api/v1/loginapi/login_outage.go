package loginapi

import (
	"context"
	"errors"
	"time"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// slowVerification is the time after which a login that its client cancels counts as unanswered.
const slowVerification = 3 * time.Second

// unreachable returns the name of the service whose outage has failed a verification, "" for any other result.
func unreachable(ctx context.Context, m *authmethod.Method, err error, took time.Duration) string {
	if err == nil || errs.KindOf(err) != errs.Unavailable || ctx.Err() != nil && took < slowVerification {
		return ""
	}
	if outage, named := errors.AsType[*awsiam.OutageError](err); named {
		return outage.Service
	}
	if m.Type == "aws-iam" {
		return "AWS" // for the keys of tokens that it signs, or a response is not its own
	}
	if m.Type == "kubernetes" {
		return "the Kubernetes API server"
	}
	return "the identity provider or its keys"
}
