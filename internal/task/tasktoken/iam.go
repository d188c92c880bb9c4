package tasktoken

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// IAM is an Owner that logs in with the task's IAM role, over the servers' HTTP API. With a client agent the token is also
// in a file, which other containers read.
type IAM struct {
	*Owner
	// HTTP1 is serverlink.Config.HTTP1. Set it before the first request.
	HTTP1 bool

	env        *taskenv.Env // a login needs its metadata, a logout does not
	linkConfig func(*ecsconfig.Config) serverlink.Config

	state       sync.Mutex // guards the fields below
	request     loginRequest
	wanted      *authmethod.RequiredAudience // of the last login
	link        *serverlink.Link
	due         time.Time     // of the next renewal or check
	rescheduled notify.Signal // of due
}

// ForService returns the owner of a service's token in memory. It is static if logins are disabled, or if the environment has a token.
func ForService(env *taskenv.Env) *IAM {
	t := &IAM{Owner: Static(env.Token()), env: env, linkConfig: serverlink.ForHosts}
	if !env.Config.ConsulLogin.Enabled {
		return t
	}

	if t.secret == "" {
		t.Owner = New(iamIssuer{t}, env.Log)
	}
	t.request = newRequest(env)
	return t
}

// forServiceInFile returns the owner of a service's token that other containers read from a file. Without logins it has no token,
// since clients of the agent read the environment.
func forServiceInFile(env *taskenv.Env) (*IAM, error) {
	t := &IAM{Owner: Static(""), env: env, linkConfig: serverlink.ForAddress}
	if !env.Config.ConsulLogin.Enabled {
		return t, nil
	}

	t.Owner = New(iamIssuer{t}, env.Log)
	t.keepsOld = true // Envoy's bootstrap has the first token
	var err error
	t.request, err = newFileRequest(env)
	return t, err
}

// ForAgent returns the owner of the client agent's token. An empty partition is that of the configuration.
func ForAgent(env *taskenv.Env, method, partition string) (*IAM, error) {
	t, err := forServiceInFile(env)
	if r := &t.request; t.issuer != nil {
		r.file, r.mode = env.File(taskenv.ClientTokenFile), 0o644 // readable for health-sync, which logs out
		r.method = method
		r.setPartition(partition)
	}
	return t, err
}

// Partition returns the partition of the login, "" for the default.
func (t *IAM) Partition() string { return t.request.partition }

// Link returns the link to the servers. It is opened by the first call that succeeds, since another container may write the CA file.
func (t *IAM) Link() (_ *serverlink.Link, err error) {
	t.state.Lock()
	defer t.state.Unlock()
	if t.link == nil {
		config := t.linkConfig(t.env.Config)
		config.HTTP1 = t.HTTP1
		t.link, err = serverlink.Open(config)
	}
	return t.link, err
}

func (t *IAM) client(secret logging.Secret) (*api.Client, *serverlink.Link, error) {
	link, err := t.Link()
	if err != nil {
		return nil, nil, err
	}
	servers, err := link.Client(secret)
	return servers, link, err
}

// Call calls send with a client of the servers. If they do not know the token, it logs in and calls send once more: they may
// have been restored to a state from before the login.
func (t *IAM) Call(ctx context.Context, send func(*api.Client) error) error {
	try := func(secret logging.Secret) error {
		servers, _, err := t.client(secret)
		if err != nil {
			return err
		}
		return send(servers)
	}
	secret := t.Secret()
	err := try(secret)
	if !reason.TokenUnknown(err) || t.issuer == nil {
		return err
	}
	secret, failed := t.Replace(ctx, secret)
	if failed != nil {
		return errors.Join(err, replacementError{failed})
	}
	return try(secret)
}

// Acquire logs in until it succeeds, fails permanently or ctx is done. It also waits for the CA file of the servers. After a restart, a
// container uses the token in its file if that is still valid.
func (t *IAM) Acquire(ctx context.Context) error {
	if t.issuer == nil {
		return nil
	}
	return retry.Do(ctx, t.log, "login failed", func(ctx context.Context) error {
		if err := t.reuseFile(ctx); err != nil {
			return fmt.Errorf("login: %w", err)
		}
		return explainFirstLogin(t.replace(ctx, "", false))
	})
}

// reuseFile adopts the token in the file unless the servers reject it.
func (t *IAM) reuseFile(ctx context.Context) error {
	if t.request.file == "" || t.readFile() != nil {
		return nil // the login creates the file
	}
	servers, _, err := t.client(t.Secret())
	if err != nil {
		return err
	}
	_, _, err = servers.ACL().TokenReadSelf((&api.QueryOptions{}).WithContext(ctx))
	if err == nil {
		t.log.Info("reusing the token from before the restart, which is still valid")
	} else if class := retry.ClassOf(err); class == retry.Refused || class == retry.Permanent {
		t.adopt("")
		return nil
	}
	return err
}

// readFile adopts the token in the file, which a restarted container may have replaced. Without a client agent it does nothing.
func (t *IAM) readFile() error {
	if t.request.file == "" {
		return nil
	}
	secret, err := taskenv.ReadToken(filepath.Split(t.request.file))
	if err == nil {
		t.adopt(secret)
	}
	return err
}

// Share leaves the token in the volume, for the other containers of a task without a client agent.
func (t *IAM) Share() error {
	if t.issuer == nil {
		return nil
	}
	return writeShared(t.env.File(SharedFile), t.Secret(), t.due)
}

// Unshare removes the file of Share, also that of an earlier task.
func (t *IAM) Unshare() error { return removeShared(t.env.File(SharedFile)) }

// ResumeShared continues with the token of Share. If there is none, Acquire logs in.
func (t *IAM) ResumeShared() {
	if t.issuer == nil {
		return
	}
	t.Inherit(t.env.File(SharedFile))
	if t.shared != nil {
		t.due = t.shared.due
	}
}

// Close is Owner.Close for the latest token. The error has os.ErrNotExist if no container has written the token's file.
func (t *IAM) Close(ctx context.Context, timeout time.Duration) error {
	if err := t.readFile(); err != nil && t.Secret() == "" {
		return fmt.Errorf("creating client for logout: %w", err)
	}
	err := t.Owner.Close(ctx, timeout)
	if err == nil && t.request.file != "" {
		t.log.Info("logged out", "file", filepath.Base(t.request.file))
	}
	return err
}

// DataplaneLogin returns the login in the configuration file of a dataplane. Its bearer token is for the published consul-dataplane,
// which ignores the shared token.
func (t *IAM) DataplaneLogin(ctx context.Context) (map[string]any, error) {
	r, err := t.request.forTask(t.env)
	if err != nil {
		return nil, err
	}
	if t.wanted == nil {
		servers, _, err := t.client("")
		if err != nil {
			return nil, err
		}
		wanted, _ := r.wanted(ctx, servers) // Consul's servers have none
		t.wanted = &wanted
	}
	r = r.withServerID(t.wanted.ServerID)
	bearer, err := r.bearerToken(ctx, *t.wanted)
	return map[string]any{
		"authMethod": r.method, "partition": r.partition, "datacenter": r.datacenter,
		"bearerToken": bearer.Reveal(), "meta": r.meta, "sharedTokenPath": t.env.File(SharedFile),
	}, err
}

// iamIssuer is the Issuer of an IAM.
type iamIssuer struct{ *IAM }

func (t iamIssuer) Login(ctx context.Context) (logging.Secret, error) {
	t.state.Lock()
	r, err := t.request.forTask(t.env)
	t.state.Unlock()
	if err != nil {
		return "", err
	}
	servers, link, err := t.client("")
	if err != nil {
		return "", err
	}

	var firstDenial error // the task's own partition has the better explanation
	for _, attempt := range r.attempts(ctx, servers, t.env) {
		secret, err := t.logIn(ctx, attempt, servers, link)
		if errs.KindOf(err) != errs.Denied {
			return secret, err
		}
		firstDenial = cmp.Or(firstDenial, err)
	}
	return "", firstDenial
}

func (t iamIssuer) logIn(ctx context.Context, r loginRequest, servers *api.Client, link *serverlink.Link) (logging.Secret, error) {
	wanted, unread := r.wanted(ctx, servers)
	if ctx.Err() != nil {
		return "", cmp.Or(unread, ctx.Err())
	}
	token, err := r.withServerID(wanted.ServerID).send(ctx, servers, wanted)
	if unread != nil && reason.Is(err, reason.IAMServerIDMissing) { // not permanent: the next attempt may get the ID
		return "", errs.Errorf(errs.Unavailable, "the auth method requires a server ID, the task has none, and reading it failed: %w", unread)
	}
	if err != nil {
		return "", err
	}
	t.state.Lock()
	t.wanted = &wanted
	t.state.Unlock()
	t.schedule(max(t.untilDue(link, token), time.Second))
	t.log.Info("login success")
	return logging.Secret(token.SecretID), nil
}

func (t iamIssuer) Logout(ctx context.Context, secret logging.Secret) error {
	servers, _, err := t.client(secret)
	if err != nil {
		return err
	}
	if _, err := servers.ACL().Logout((&api.WriteOptions{}).WithContext(ctx)); err != nil && !reason.TokenUnknown(err) {
		return fmt.Errorf("logout failed: %w", err)
	}
	return nil
}
