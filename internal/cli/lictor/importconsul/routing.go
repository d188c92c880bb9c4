package importconsul

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// errNewCluster ends a round. The record would claim the new cluster's own objects, and a later round would delete them.
var errNewCluster = errors.New("-from points to the new cluster: check it, its load balancer, -http-addr and CONSUL_HTTP_ADDR")

const memberLeft = json.Number("3") // a Status in /v1/agent/members

// checkResponder returns an error if an agent of c, the new cluster, has served a request to the old one.
func (c *cluster) checkResponder(ctx context.Context, id string) error {
	if _, checked := c.nonMembers.Load(id); checked || id == "" {
		return nil
	}
	members := map[string]bool{}
	err := c.once(ctx, request{method: http.MethodGet, path: "agent/members"}, func(resp *http.Response) error {
		return decodeList(resp.Body, "Tags", func(m fields) {
			if m["Status"] != memberLeft {
				members[httpserver.ResponderID(m.object("Tags").text("id"))] = true
			}
		})
	})
	if err == nil && len(members) == 0 {
		err = notList("is empty")
	}
	switch {
	case err != nil: // not wrapped: a 404 would count as the old cluster's
		return fmt.Errorf("cannot check which cluster has responded: request to the new cluster: GET /v1/agent/members: %v", err)
	case members[id]:
		return errNewCluster
	}
	c.nonMembers.Store(id, true)
	return nil
}

// checkDistinct returns an error if both addresses lead to one cluster. Unlike checkResponder, it needs no header of the responses.
func checkDistinct(ctx context.Context, from, to *cluster) error {
	seen := map[string]bool{}
	for _, c := range []*cluster{from, to} {
		var raft fields
		if err := c.get(ctx, "operator/raft/configuration", tenancy.Default, &raft); err != nil && !rejected(err) {
			return err
		}
		for _, server := range raft.objects("Servers") {
			id := strings.Join([]string{server.text("ID"), server.text("Node"), server.text("Address")}, " ")
			if seen[id] {
				from.tenancyRoutes.Clear() // they may be those of the new cluster
				return errNewCluster
			}
			seen[id] = true
		}
	}
	return nil
}

// checkQuery returns an error unless an invalid query string reaches the cluster. Behind a proxy that drops query strings, each
// namespace and partition can have the lists of the default one, and an empty list does not show its scope.
func checkQuery(ctx context.Context, send func(context.Context, request, func(*http.Response) error) error) error {
	err := send(ctx, request{method: http.MethodGet, path: "catalog/nodes?index=invalid"}, func(*http.Response) error {
		return notList("ignores the query string")
	})
	if status := (*statusError)(nil); errors.As(err, &status) && status.code == http.StatusBadRequest {
		return nil
	}
	return err
}

// checkRouting repeats the checks of the path to the old cluster after the reads of a plan, since it can change at any time.
func (i *importer) checkRouting(ctx context.Context) error {
	if err := checkDistinct(ctx, i.from.cluster, i.to.cluster); err != nil {
		return err
	}
	for list := range i.from.lists {
		if list.scope != tenancy.Default {
			return checkQuery(ctx, i.from.do)
		}
	}
	return nil
}
