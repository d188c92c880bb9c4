package registration

import (
	"context"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/deployment"
)

// IsCleared reports whether the servers let this task skip the rest of its probation.
func (t *Catalog) IsCleared(ctx context.Context) (bool, error) {
	own := t.entries[0].Service
	var views []deployment.View
	err := t.token.Call(ctx, func(servers *api.Client) error {
		options := &api.QueryOptions{Partition: own.Partition, Namespace: own.Namespace}
		_, err := servers.Raw().Query("/v1/connect/deployments/"+own.Service, &views, options.WithContext(ctx))
		return err
	})
	return err == nil && slices.ContainsFunc(views, func(v deployment.View) bool { return v.IsCleared(own.Meta["task-id"]) }), err
}
