package tasktoken

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/stopbudget"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// loginRequest describes a login with the task's IAM role.
type loginRequest struct {
	method               string
	namespace, partition string
	datacenter           string
	meta                 map[string]string
	aws                  awsiam.BearerInput
	file                 string      // file for the token's secret; "" keeps it in memory
	mode                 os.FileMode // mode of file
	servers              servers     // servers in extraLoginFlags
	log                  *slog.Logger

	mayFallBack bool                                       // to the default partition; see attempts
	verify      func(context.Context, *api.ACLToken) error // rejects a new token; may be nil
}

// servers is the address, CA file and TLS server name of the servers. Empty fields use the configuration.
type servers struct{ addr, caFile, name string }

// use sets the servers in the configuration, so that renewals and the logout use the same servers as the login.
func (s servers) use(c *ecsconfig.Config) {
	c.ConsulHTTPAddr, c.ConsulCACertFile = cmp.Or(s.addr, c.ConsulHTTPAddr), cmp.Or(s.caFile, c.ConsulCACertFile)
	if s.name != "" {
		said := ecsconfig.Servers{}
		if c.ConsulServers != nil {
			said = *c.ConsulServers
		}
		said.HTTP.TLSServerName = s.name
		c.ConsulServers = &said
	}
}

// newRequest returns the login in the task's configuration.
func newRequest(env *taskenv.Env) loginRequest {
	l := env.Config.ConsulLogin
	r := loginRequest{
		log: env.Log, method: l.Method, datacenter: l.Datacenter, meta: map[string]string{},
		aws: awsiam.BearerInput{
			Region: l.Region, STSEndpoint: l.STSEndpoint, ServerIDHeaderValue: l.ServerIDHeaderValue,
			IncludeEntity: l.IncludeEntity == nil || *l.IncludeEntity,
			Self:          &awsiam.CallerCache{}, // caches the identity, so that retries after throttling send fewer requests
		},
	}
	maps.Copy(r.meta, l.Meta)
	r.partition, _ = env.Config.Scope()
	return r
}

// newFileRequest is newRequest for a token in a file, with extraLoginFlags. An unknown flag is errs.Invalid.
func newFileRequest(env *taskenv.Env) (loginRequest, error) {
	r := newRequest(env)
	r.file, r.mode = env.File(taskenv.ServiceTokenFile), 0o600
	r.mayFallBack = true
	err := r.extra(env.Config.ConsulLogin.ExtraLoginFlags)
	r.servers.use(env.Config)
	return r, err
}

// forTask returns r with the defaults from the task's metadata.
func (r loginRequest) forTask(env *taskenv.Env) (loginRequest, error) {
	cluster := env.Task.Cluster
	if arn, err := env.Task.ClusterARN(); err == nil {
		cluster = arn // also matches if the cluster was configured with its short name
	}
	meta := map[string]string{aclsetup.MetaTask: env.Task.ID(), aclsetup.MetaCluster: cluster}
	if _, namespace := env.Config.Scope(); namespace != "" && namespace != tenancy.DefaultName {
		meta[taskrole.MetaNamespace] = namespace
	}
	maps.Copy(meta, r.meta)
	region, err := env.Region()
	r.meta, r.aws.Region = meta, cmp.Or(r.aws.Region, region)
	return r, err
}

// extra applies flags of consul login.
func (r *loginRequest) extra(args []string) error {
	fs := flag.NewFlagSet("consulLogin.extraLoginFlags", flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.StringVar(&r.method, "method", r.method, "")
	fs.Func("partition", "", func(name string) error { r.setPartition(name); return nil })
	fs.StringVar(&r.namespace, "namespace", r.namespace, "")
	fs.StringVar(&r.datacenter, "datacenter", r.datacenter, "")
	fs.StringVar(&r.file, "token-sink-file", r.file, "")
	fs.StringVar(&r.aws.Region, "aws-region", r.aws.Region, "")
	fs.StringVar(&r.aws.STSEndpoint, "aws-sts-endpoint", r.aws.STSEndpoint, "")
	fs.StringVar(&r.aws.ServerIDHeaderValue, "aws-server-id-header-value", r.aws.ServerIDHeaderValue, "")
	fs.StringVar(&r.aws.AccessKeyID, "aws-access-key-id", r.aws.AccessKeyID, "")
	fs.Func("aws-secret-access-key", "", func(text string) error { r.aws.SecretAccessKey = logging.Secret(text); return nil })
	fs.Func("aws-session-token", "", func(text string) error { r.aws.SessionToken = logging.Secret(text); return nil })
	fs.StringVar(&r.servers.addr, "http-addr", "", "")
	fs.StringVar(&r.servers.caFile, "ca-file", "", "")
	fs.StringVar(&r.servers.name, "tls-server-name", "", "")
	fs.BoolVar(&r.aws.IncludeEntity, "aws-include-entity", r.aws.IncludeEntity, "")
	fs.Bool("aws-auto-bearer-token", true, "") // always true
	fs.String("type", "", "")                  // accepted and ignored
	fs.Func("meta", "", func(pair string) error {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return fmt.Errorf("%q is not key=value", pair)
		}
		r.meta[key] = value
		return nil
	})
	if err := fs.Parse(args); err != nil {
		return errs.Errorf(errs.Invalid, "invalid config: consulLogin.extraLoginFlags: %w", err)
	}
	if fs.NArg() > 0 {
		return errs.Errorf(errs.Invalid, "invalid config: consulLogin.extraLoginFlags: unexpected argument %q", fs.Arg(0))
	}
	return nil
}

// bearerToken creates the bearer token for a login: a token signed by AWS if the servers require one and the task's role
// permits it, else a signed request.
func (r loginRequest) bearerToken(ctx context.Context, wanted authmethod.RequiredAudience) (logging.Secret, error) {
	bearer, instead, err := awsiam.NewLoginToken(ctx, r.aws, wanted)
	if instead != "" {
		r.log.Info("logging in with a signed STS request instead of a web identity token", "reason", instead)
	}
	if errs.KindOf(err) == errs.Invalid { // credentials may be missing for a moment after the start
		err = errs.Errorf(errs.Unavailable, "%w", err)
	}
	return bearer, err
}

// wanted returns the servers' requirements for bearer tokens. After an error there are none, as with Consul's servers.
func (r loginRequest) wanted(ctx context.Context, servers *api.Client) (w authmethod.RequiredAudience, err error) {
	opts := &api.QueryOptions{Namespace: r.namespace, Partition: r.partition, Datacenter: r.datacenter}
	if _, err := servers.Raw().Query("/v1/acl/login-audience/"+url.PathEscape(r.method), &w, opts.WithContext(ctx)); err != nil {
		return authmethod.RequiredAudience{}, err
	}
	return w, nil
}

// withServerID returns r with the servers' ID, unless the task has its own.
func (r loginRequest) withServerID(id string) loginRequest {
	if r.aws.ServerIDHeaderValue == "" && awsiam.IsGeneratedServerID(id) {
		r.aws.ServerIDHeaderValue = id
	}
	return r
}

// LoginMeta returns the metadata of a task's login with aclsetup.MetaServerID. The program that sends the login adds it, so that
// it is missing with the published consul-dataplane.
func LoginMeta(meta map[string]string, bearer logging.Secret) map[string]string {
	if id := awsiam.ServerIDOf(bearer); id != "" && meta[aclsetup.MetaTask] != "" {
		meta = maps.Clone(meta)
		meta[aclsetup.MetaServerID] = id
	}
	return meta
}

// send logs in once and writes the token's secret to r.file.
func (r loginRequest) send(ctx context.Context, servers *api.Client, wanted authmethod.RequiredAudience) (*api.ACLToken, error) {
	bearer, err := r.bearerToken(ctx, wanted)
	if errs.KindOf(err) == errs.Denied { // retried as slowly, but only the servers can deny the task
		err = errs.Errorf(errs.Throttled, "%w", err)
	}
	if err != nil {
		return nil, err
	}
	params := &api.ACLLoginParams{AuthMethod: r.method, BearerToken: bearer.Reveal(), Meta: LoginMeta(r.meta, bearer)}
	opts := &api.WriteOptions{Namespace: r.namespace, Partition: r.partition, Datacenter: r.datacenter}
	issuing, end := withGraceOnceSent(ctx)
	defer end()
	token, _, err := servers.ACL().Login(params, opts.WithContext(issuing))
	switch status, _ := errors.AsType[api.StatusError](err); {
	case errors.Is(err, context.Canceled) && ctx.Err() != nil: // err would hide a deadline
		return nil, fmt.Errorf("%w: %w", serverlink.ErrNoResponse, ctx.Err())
	case wanted.Audience != "" && reason.Is(err, reason.IAMRequestRequired):
		return r.send(ctx, servers, authmethod.RequiredAudience{Reason: status.Body})
	case status.Code == http.StatusForbidden && !reason.Is(err, reason.Throttled):
		return nil, errs.Errorf(errs.Denied, "%w", err)
	case status.Code == http.StatusUnsupportedMediaType:
		return nil, fmt.Errorf("%w: the servers' address seems to have their gRPC port; use that of the HTTP API, normally 8501", err)
	}
	if err != nil {
		return nil, err
	}
	if err := r.keep(issuing, token); err != nil {
		r.undo(ctx, servers, token)
		return nil, err
	}
	return token, nil
}

// withGraceOnceSent is stopbudget.WithGrace for one HTTP request. Until the request has a connection no token can be issued, so it
// ends with ctx: a frozen server completes no TLS handshake.
func withGraceOnceSent(ctx context.Context) (context.Context, func()) {
	longer, end := stopbudget.WithGrace(ctx)
	grantGrace := context.AfterFunc(ctx, end)
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { grantGrace() }}
	return httptrace.WithClientTrace(longer, trace), func() {
		grantGrace()
		end()
	}
}

// undo logs out a new token that cannot be used.
func (r loginRequest) undo(ctx context.Context, servers *api.Client, token *api.ACLToken) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopbudget.Removal)
	defer cancel()
	opts := &api.WriteOptions{Token: token.SecretID}
	if _, err := servers.ACL().Logout(opts.WithContext(ctx)); err != nil {
		r.log.Warn("failed to log out", logging.Err, err)
	}
}

// keep verifies a new token, and writes its secret to r.file.
func (r loginRequest) keep(ctx context.Context, token *api.ACLToken) error {
	if r.verify != nil {
		if err := r.verify(ctx, token); err != nil {
			return err
		}
	}
	if r.file == "" {
		return nil
	}
	if err := atomicfile.Write(r.file, r.mode, false, strings.NewReader(token.SecretID)); err != nil {
		return errs.Errorf(errs.Invalid, "failed to write the ACL token file: %w", err)
	}
	return nil
}
