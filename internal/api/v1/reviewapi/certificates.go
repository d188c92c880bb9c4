package reviewapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/review"
)

func (r *request) checkRoots() error {
	const setConfig = "run consul connect ca set-config -config-file ca.json -end-trust"
	roots, err := r.tx.CARoots(nil)
	r.Examined("the mesh has no root", review.RootKey)
	for _, root := range roots {
		provider := cmp.Or(root.Provider, ca.ConsulProvider)
		settings, _ := root.ExternalSettings() // only a current root of an external provider has any
		if root.Active {
			r.Examined("provider "+provider+", key in "+keyLocation(root, settings), review.RootKey)
		}
		login := setting[string](setting[map[string]any](settings, "AuthMethod"), "Type")
		switch {
		case provider == ca.ConsulProvider && root.Active:
			r.Fail(review.RootKey, "active", "the root's key is on every server and in every snapshot",
				`write {"Provider": "aws-kms", "Config": {"KeyID": "KEY-ARN"}} to ca.json, and `+setConfig)
		case provider == ca.ConsulProvider:
			r.Fail(review.RootKey, root.ID, "this root is trusted too, and snapshots have its key",
				"once an external provider is active, run consul connect ca rotation -end-trust")
		case provider == ca.VaultProvider && root.Active && !strings.EqualFold(login, "aws"):
			r.Fail(review.RootKey, "active", "the servers have stored credentials with which Vault signs",
				`write the configuration with an AuthMethod of the Type "aws" to ca.json, `+setConfig+", and revoke those credentials")
		}
	}
	return err
}

func keyLocation(root *ca.Root, settings map[string]any) string {
	switch root.Provider {
	case ca.KMSProvider:
		return setting[string](settings, "KeyID")
	case ca.PCAProvider:
		return setting[string](settings, "ExistingARN")
	case ca.VaultProvider:
		return "the mount " + setting[string](settings, "RootPKIPath")
	}
	return "the servers' data"
}

// setting returns a setting of a provider, whose key may be in any case or in snake_case.
func setting[T any](settings map[string]any, name string) (value T) {
	for key, v := range settings {
		if strings.EqualFold(strings.ReplaceAll(key, "_", ""), name) {
			value, _ = v.(T)
		}
	}
	return value
}

func (r *request) checkRevocations(ctx context.Context) error {
	records, err := r.tx.Revocations(nil)
	if r.Examined(review.Count(len(records), "revocation"), review.Revocations); len(records) == 0 {
		return err
	}
	proxies, err := r.NotEnforcing(ctx)
	if err != nil {
		r.Skip("proxies", err.Error(), "review again when all servers respond", review.Revocations)
	}
	for _, p := range proxies {
		if slices.Contains(r.report.Partitions, p.Partition) {
			r.Fail(review.Revocations, qualified(p.Scope, p.Service), "proxy "+p.ID+" is not known to enforce the revocations",
				"redeploy the service with the current image of consul-ecs")
		}
	}
	return nil
}
