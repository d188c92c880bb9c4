package tasktoken

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// Every login is in the partition of the task's service or gateway, unless a flag names another.
//
// Up to 0.6.0 a task with a client agent logged in without a partition unless it had that flag. This works if a policy of the default
// partition grants access to the task's partition, so such a task falls back to that login.

// setPartition sets a partition that is known to have the auth method. It does nothing for "".
func (r *loginRequest) setPartition(partition string) {
	if partition != "" {
		r.partition = partition
		r.mayFallBack = false
	}
}

// attempts returns the logins to try until one is not denied. It omits one whose auth method does not exist, since the servers
// report each denied login as a problem.
func (r loginRequest) attempts(ctx context.Context, servers *api.Client, env *taskenv.Env) []loginRequest {
	if !r.mayFallBack || r.partition == "" || strings.EqualFold(r.partition, tenancy.DefaultName) {
		return []loginRequest{r}
	}

	fallback := r
	fallback.partition = ""
	fallback.verify = func(ctx context.Context, token *api.ACLToken) error {
		return r.verifyFallback(ctx, servers, env, token)
	}
	switch {
	case fallback.lacksMethod(ctx, servers):
		return []loginRequest{r}
	case r.lacksMethod(ctx, servers):
		return []loginRequest{fallback}
	}
	return []loginRequest{r, fallback}
}

// lacksMethod reports whether the servers have responded that the auth method does not exist.
func (r loginRequest) lacksMethod(ctx context.Context, servers *api.Client) bool {
	_, err := r.wanted(ctx, servers)
	return hasStatus(err, http.StatusForbidden)
}

// verifyFallback returns errs.Denied for a token that cannot read the task's service. Most tokens of the default partition cannot, and
// a task that kept one would not log in again after its own partition is set up.
func (r loginRequest) verifyFallback(ctx context.Context, servers *api.Client, env *taskenv.Env, token *api.ACLToken) error {
	service := env.Config.ServiceName(env.Task.Family)
	if gateway := env.Config.Gateway; gateway != nil {
		service = cmp.Or(gateway.Name, env.Task.Family)
	}
	query := &api.QueryOptions{Token: token.SecretID, Datacenter: r.datacenter}
	query.Partition, query.Namespace = env.Config.Scope()

	_, _, err := servers.ConfigEntries().Get(api.ServiceDefaults, service, query.WithContext(ctx))
	switch {
	case hasStatus(err, http.StatusForbidden):
		return errs.Errorf(errs.Denied, "the partition %q has no auth method %q that admits this task, and the one in the default "+
			"partition grants no access to it: set up the partition's ACLs", r.partition, r.method)
	case err != nil && !hasStatus(err, http.StatusNotFound):
		return fmt.Errorf("failed to check the token's access to the partition %q: %w", r.partition, err)
	}
	r.log.Info("logged in to the default partition instead of the task's own", "partition", r.partition, "auth_method", r.method)
	return nil
}

func hasStatus(err error, code int) bool {
	status, ok := errors.AsType[api.StatusError](err)
	return ok && status.Code == code
}
