package revoke

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/recovery"
)

// backupTimeout covers several attempts to upload a snapshot.
const backupTimeout = 45 * time.Second

// backupResult is the zero value for servers without a bucket.
type backupResult struct {
	saved bool
	err   error
}

// awaitBackup waits until the bucket has all stored revocations.
func (o *options) awaitBackup(ctx context.Context, env *command.Env) backupResult {
	for deadline := time.Now().Add(backupTimeout); ; {
		var status recovery.Backup
		_, err := o.conn.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: recovery.BackupPath}, &status)
		switch failure, _ := errors.AsType[api.StatusError](err); {
		case err == nil && !status.Enabled:
			return backupResult{}
		case err == nil && status.SavedIndex >= status.RevocationIndex:
			return backupResult{saved: true}
		case failure.Code == http.StatusForbidden, failure.Code == http.StatusNotFound, time.Now().After(deadline),
			!backoff.For(ctx, pollInterval):
			return backupResult{err: cmp.Or(err, errors.New("the leader has not saved a snapshot yet; its log has the reason"))}
		}
	}
}

func (r backupResult) print(env *command.Env) error {
	if r.err != nil {
		command.Fprintf(env.Out, "The revocation is not known to be in the bucket, so the loss of all servers may undo it: %v\n", r.err)
		return errNotEverywhere
	}
	if r.saved {
		fmt.Fprintln(env.Out, "The revocation is in the bucket, and outlasts the loss of all servers.")
	}
	return nil
}
