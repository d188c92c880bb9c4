package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/reason"
)

var errNoMethod = errors.New("the cluster has no logins for people (auth method " + people.Method + "): " +
	"set admins in the module control-plane or for lictor setup. New servers need a moment to apply it")

// logIn exchanges a signed request for a token. serverID must not come from the server, which could name another cluster
// and log in there with the request.
func logIn(ctx context.Context, config aws.Config, server *logins.Server, serverID string) (*logins.Login, error) {
	bearer, err := awsiam.NewBearerToken(ctx, awsiam.BearerInput{Config: &config, ServerIDHeaderValue: serverID + people.HeaderSuffix})
	if err != nil {
		return nil, err
	}
	request := api.ACLLoginParams{AuthMethod: people.Method, BearerToken: bearer.Reveal()}
	var token api.ACLToken
	err = server.Call(ctx, "/v1/acl/login"+defaultScope, "", request, &token)
	switch response, _ := errors.AsType[api.StatusError](err); {
	case lacksMethod(err):
		return nil, errNoMethod
	case strings.Contains(response.Body, "ServerIDHeaderValue"): // the response names an ID, which the user must not copy
		return nil, fmt.Errorf("login denied: the cluster's ID is not %q. %s", serverID, serverIDAdvice)
	case response.Code == http.StatusForbidden:
		return nil, fmt.Errorf("login denied: %s", awsapi.ErrorMessage(response.Body))
	case err != nil || token.SecretID == "" || token.ExpirationTime == nil:
		return nil, fmt.Errorf("login failed: %w", cmp.Or(err, errors.New("the response has no token with an expiry")))
	}
	return &logins.Login{
		ServerID: serverID, AccessorID: token.AccessorID, SecretID: token.SecretID, Description: token.Description,
		ExpirationTime: *token.ExpirationTime,
	}, nil
}

const (
	defaultScope   = "?partition=default&ns=default" // a client agent would use its own partition
	serverIDAdvice = "Set -server-id to the server_id of lictor setup, or for the module control-plane to ECS-CLUSTER-ARN/NAME"
)

func lacksMethod(err error) bool { return reason.Is(err, reason.ACLObjectNotFound) }

// logOut deletes a token at the servers that have issued it.
func logOut(ctx context.Context, env *command.Env, server *logins.Server, secret string, unsaved reportUnsaved) error {
	err := server.Call(ctx, "/v1/acl/logout", secret, struct{}{}, new(any))
	if response, ok := errors.AsType[api.StatusError](err); ok && reason.Is(err, reason.NotSaved) {
		unsaved(env, response.Body)
		return nil
	}
	if reason.TokenUnknown(err) {
		return nil
	}
	return err
}

// reportUnsaved gets the servers' error for a logout that is in force, but not in their bucket.
type reportUnsaved func(env *command.Env, text string)

// warnUnsaved is for a logout that only cleans up. No login depends on S3, and lictor connect has the exit code of its command.
func warnUnsaved(env *command.Env, text string) {
	command.Fprintf(env.Err, "Warning: your logout is not saved, so the loss of all servers may bring its token back: %s\n", text)
}

// isCaller reports whether l is of the IAM role or user that config has credentials for.
func isCaller(ctx context.Context, config aws.Config, l *logins.Login) bool {
	identity, err := sts.NewFromConfig(config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return false
	}
	caller, err := people.ParseARN(aws.ToString(identity.Arn))
	label, owner, _ := people.ParseDescription(l.Description)
	return err == nil && owner.ARN() == caller.ARN() && strings.HasPrefix(label, caller.Principal())
}
