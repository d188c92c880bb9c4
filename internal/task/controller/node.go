package controller

import (
	"context"
	"fmt"

	"github.com/hashicorp/consul/api"
)

// restoreNode registers the node of the ECS cluster if it is missing. Tasks lack the permission to do so, and it grants nothing.
func (c *controller) restoreNode(ctx context.Context) error {
	if c.Config == nil {
		return nil
	}
	found, err := c.hasNode(ctx)
	if found || err != nil {
		return err
	}
	c.Log.Warn("the catalog node of the ECS cluster is missing; registering it again")
	return c.registerNode(ctx)
}

func (c *controller) hasNode(ctx context.Context) (bool, error) {
	withoutServices := &api.QueryOptions{Partition: c.partition, Filter: `ID == ""`}
	found, _, err := c.consul.Catalog().NodeServiceList(c.clusterARN, withoutServices.WithContext(ctx))
	if err != nil {
		return false, fmt.Errorf("failed to read the catalog node of the ECS cluster: %w", err)
	}
	return found != nil && found.Node != nil, nil
}
