package ecsserver

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
)

// followToken makes a new value in the management token's secret a token of the cluster. The agents' setting
// initial_management would create it only once a new task leads.
func (p *plane) followToken(ctx context.Context, interval time.Duration) {
	for pause(ctx, interval) {
		if o := p.observed.Load(); o == nil || !o.hasLeader {
			continue
		}
		if err := p.adoptToken(ctx); err != nil && ctx.Err() == nil {
			p.log.Warn("cannot use the value in the management token's secret; keeping the previous token", "err", err)
		}
	}
}

func (p *plane) adoptToken(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	value, err := p.secrets.get(ctx, p.secrets.arns.ManagementToken)
	token := logging.Secret(strings.TrimSpace(value))
	if err != nil || token.Equal(p.credentials.Load().token) {
		return err
	}
	if token == "" {
		return errors.New("the secret is empty")
	}
	if err := p.storeManagementToken(ctx, token); err != nil {
		return err
	}
	p.log.Info("the management token's secret has a new value; delete the previous token after the next deployment")
	return p.update(func(c *credentials) { c.token = token })
}

// storeManagementToken ensures that the cluster has the token with all permissions, and sends no request with it. By the description
// the agents report its use, also once the secret has another value.
func (p *plane) storeManagementToken(ctx context.Context, secret logging.Secret) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	tokens, read, write := p.client.ACL(), new(api.QueryOptions).WithContext(ctx), new(api.WriteOptions).WithContext(ctx)
	list, _, err := tokens.TokenListFiltered(api.ACLTokenFilterOptions{Policy: acl.GlobalManagementID}, read)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(t *api.ACLTokenListEntry) bool { return secret.Equal(logging.Secret(t.SecretID)) })
	if i < 0 {
		_, _, err := tokens.TokenCreate(&api.ACLToken{
			SecretID: string(secret), Description: acl.ManagementDescription, Policies: []*api.ACLLink{{ID: acl.GlobalManagementID}},
		}, write)
		if err != nil {
			return fmt.Errorf("the value must be a new UUID, or a token with the policy global-management: %w", err)
		}
		return nil
	}
	if list[i].Description == acl.ManagementDescription {
		return nil
	}
	token, _, err := tokens.TokenRead(list[i].AccessorID, read)
	if err != nil {
		return err
	}
	token.Description = acl.ManagementDescription
	_, _, err = tokens.TokenUpdate(token, write)
	return err
}

// replacementTime is ample for the leader to replace the control plane's token.
const replacementTime = 5 * time.Second

func isDenied(err error) bool {
	status, ok := errors.AsType[api.StatusError](err)
	return ok && status.Code == http.StatusForbidden
}

// retryDenied repeats a request that was denied, since the leader may be replacing the control plane's token.
func retryDenied(ctx context.Context, request func() error) (err error) {
	canceled := pollFor(ctx, replacementTime, func() (bool, error) {
		err = request()
		return !isDenied(err), nil
	})
	return cmp.Or(canceled, err)
}

// writeAuditKey gives all servers the same key for the hashes in the audit log, which outlives their disks.
func (p *plane) writeAuditKey(dataDir string) error {
	mac := hmac.New(sha256.New, []byte(p.credentials.Load().token))
	mac.Write([]byte("audit key"))
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dataDir, "audit.key"), 0o600, false, strings.NewReader(hex.EncodeToString(mac.Sum(nil))))
}
