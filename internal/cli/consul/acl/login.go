package acl

import (
	"context"
	"flag"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/reason"
)

// undoTimeout is the timeout of the logout after a token could not be stored.
const undoTimeout = 10 * time.Second

// BearerFunc creates a bearer token from AWS credentials. It is the type of awsiam.NewLoginToken.
type BearerFunc func(context.Context, awsiam.BearerInput, authmethod.RequiredAudience) (bearer logging.Secret, instead string, err error)

func login(newBearer BearerFunc) *command.Command {
	var b apiconn.Base
	var method, sinkFile, bearerFile, kind string
	var browser browserLogin
	meta := command.PairsFlag{Sep: "="}
	var auto awsFlags
	return &command.Command{
		Name: "login", Short: "Exchange a credential for an ACL token",
		Long: "Sends a credential to an auth method: the content of -bearer-token-file, or a bearer token created\n" +
			"from AWS credentials with -aws-auto-bearer-token. With -type=oidc and neither flag, you log in\n" +
			"with your browser at the auth method's identity provider. The token's secret is written to -token-sink-file.",
		Flags: func(fs *flag.FlagSet) {
			b.Scoped(fs)
			fs.StringVar(&method, "method", "", "auth method's `name` (required)")
			fs.StringVar(&kind, "type", "", "auth method's `type`: set oidc to log in with a browser; other types do not need this flag")
			fs.StringVar(&browser.listenAddr, "oidc-callback-listen-addr", "localhost:8550",
				"local `address` for the browser's OIDC callback, for -type=oidc")
			fs.StringVar(&sinkFile, "token-sink-file", "", "`file` to write the token's secret to, readable by its owner only (required)")
			fs.StringVar(&bearerFile, "bearer-token-file", "", "`file` with the bearer token to log in with, such as a JWT")
			fs.Var(&meta, "meta", "`key=value` metadata to add to the new token's description; can be repeated")
			auto.register(fs)
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			switch {
			case len(args) > 0:
				return command.Errorf("Should have no non-flag arguments.")
			case method == "":
				return command.UsageErrorf("Missing required '-method' flag")
			case sinkFile == "":
				return command.UsageErrorf("Missing required '-token-sink-file' flag")
			}
			withBrowser := kind == "oidc" && bearerFile == "" && auto == awsFlags{}
			if err := auto.check(bearerFile); err != nil && !withBrowser {
				return err
			}
			ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
			defer stop()
			sink, err := openSink(sinkFile)
			if err != nil {
				return command.Errorf("Error writing token to file sink: %w", err)
			}
			defer sink.Close()

			bearer, err := readBearer(bearerFile)
			if auto.use {
				bearer, err = auto.bearerToken(ctx, env, &b, method, newBearer)
			}
			if err != nil {
				return err
			}
			client, err := b.Open(env)
			if err != nil {
				return err
			}
			post := func(ctx context.Context, path string, body, answer any) error {
				header, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodPost, Path: path, Body: body}, answer)
				if err != nil {
					return command.Errorf("Error logging in: %w%s%s", err, missingOption(err), explainCommand(header))
				}
				return nil
			}
			var token api.ACLToken
			if withBrowser {
				token, err = browser.run(ctx, env, post, api.ACLOIDCAuthURLParams{AuthMethod: method, Meta: meta.Pairs})
			} else {
				err = post(ctx, "/v1/acl/login", api.ACLLoginParams{AuthMethod: method, BearerToken: bearer.Reveal(), Meta: meta.Pairs}, &token)
			}
			if err != nil {
				return err
			}
			if err := writeSink(sink, token.SecretID); err != nil {
				undo(ctx, client, token.SecretID)
				return command.Errorf("Error writing token to file sink: %w", err)
			}
			return nil
		},
	}
}

// missingOption returns a line with the option that a refused login at an aws-iam auth method needs; "" for other errors.
func missingOption(err error) string {
	switch reason.Of(err) {
	case reason.IAMEntityMissing:
		return "\nPass -aws-include-entity: this auth method needs it to look up your IAM role or user"
	case reason.IAMServerIDMissing:
		return "\nPass -aws-server-id-header-value with the ServerIDHeaderValue of the auth method"
	}
	return ""
}

// explainCommand returns a line with the command that shows why the server refused a login; "" without a login ID in the
// response.
func explainCommand(answer http.Header) string {
	id := answer.Get("X-Lictor-Login-Id")
	if id == "" {
		return ""
	}
	return "\nTo see why: " + shellquote.Command("consul", "acl", "auth-method", "explain", "-login-id", id)
}

// undo logs out, so that a failed command leaves no token.
func undo(ctx context.Context, client *api.Client, secret string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	_, _ = client.ACL().Logout((&api.WriteOptions{Token: secret}).WithContext(ctx))
}

// readBearer returns the trimmed content of file, "" if file is empty.
func readBearer(file string) (logging.Secret, error) {
	if file == "" {
		return "", nil
	}
	bearer, err := textfile.ReadToken(file)
	if err != nil {
		return "", err
	}
	if bearer == "" {
		return "", command.Errorf("No bearer token found in %s", file)
	}
	return logging.Secret(bearer), nil
}

// awsFlags has the flags for a bearer token from AWS credentials.
type awsFlags struct {
	use, includeEntity    bool
	stsEndpoint, serverID string
	credentials           awscreds.Options
}

func (a *awsFlags) register(fs *flag.FlagSet) {
	fs.BoolVar(&a.use, "aws-auto-bearer-token", false, "create the bearer token from AWS credentials, for aws-iam auth methods")
	fs.BoolVar(&a.includeEntity, "aws-include-entity", false, "let the server look up your IAM role or user; "+
		"needed if the auth method sets EnableIAMEntityDetails")
	a.credentials.RegisterProfile(fs, "aws-profile")
	fs.StringVar(&a.credentials.Region, "aws-region", "", "AWS `region` (default: from the AWS configuration)")
	fs.StringVar(&a.stsEndpoint, "aws-sts-endpoint", "", "`URL` of the STS endpoint (default: the regional endpoint)")
	fs.StringVar(&a.serverID, "aws-server-id-header-value", "", "`ID` for the X-Consul-IAM-ServerID header, if the auth method requires it")
	fs.StringVar(&a.credentials.AccessKeyID, "aws-access-key-id", "", "AWS access key `ID` (default: from the AWS configuration)")
	fs.StringVar(&a.credentials.SecretAccessKey, "aws-secret-access-key", "", "AWS secret access `key`")
	fs.StringVar(&a.credentials.SessionToken, "aws-session-token", "", "AWS session `token`")
}

// check returns an error for conflicting flags.
func (a *awsFlags) check(bearerFile string) error {
	if !a.use {
		switch {
		case *a != awsFlags{}:
			return command.Errorf("Missing '-aws-auto-bearer-token' flag, which the other -aws-* flags require")
		case bearerFile == "":
			return command.UsageErrorf("Missing required '-bearer-token-file' flag")
		}
		return nil
	}
	switch keys := a.credentials; {
	case bearerFile != "":
		return command.Errorf("Cannot use '-bearer-token-file' flag with '-aws-auto-bearer-token'")
	case keys.SessionToken != "" && keys.AccessKeyID == "" && keys.SecretAccessKey == "":
		return command.Errorf("Missing '-aws-access-key-id' and '-aws-secret-access-key' flags, which -aws-session-token requires")
	case keys.AccessKeyID != "" && keys.SecretAccessKey == "":
		return command.Errorf("Missing '-aws-secret-access-key' flag")
	case keys.AccessKeyID == "" && keys.SecretAccessKey != "":
		return command.Errorf("Missing '-aws-access-key-id' flag")
	}
	return nil
}

// bearerToken creates the bearer token for a login. It requests the server's supported token types first, which Consul
// does not report.
func (a *awsFlags) bearerToken(ctx context.Context, env *command.Env, b *apiconn.Base, method string, newBearer BearerFunc) (
	logging.Secret, error,
) {
	var wanted authmethod.RequiredAudience
	call := apiconn.Call{Method: http.MethodGet, Path: "/v1/acl/login-audience/" + url.PathEscape(method)}
	if _, err := b.Raw(ctx, env, call, &wanted); err != nil {
		wanted = authmethod.RequiredAudience{}
	}
	config, err := a.credentials.Config(ctx, env)
	if err != nil {
		return "", command.Errorf("Error with aws-iam auth method: %w", err)
	}
	input := awsiam.BearerInput{Config: &config, STSEndpoint: a.stsEndpoint, ServerIDHeaderValue: a.serverID, IncludeEntity: a.includeEntity}
	bearer, instead, err := newBearer(ctx, input, wanted)
	if err != nil {
		return "", command.Errorf("Error with aws-iam auth method: %w", err)
	}
	if instead != "" {
		command.Fprintf(env.Err, "Logging in with a signed AWS STS request instead of a web identity token: %s\n", instead)
	}
	return bearer, nil
}
