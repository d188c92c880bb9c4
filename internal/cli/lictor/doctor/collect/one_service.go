package collect

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"sync"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ReadOneService reads the facts of lictor doctor SERVICE, all from the servers. The name is in lower case, and its scope may be empty.
func (c *Collector) ReadOneService(ctx context.Context, name configentry.Service) {
	c.Read(ctx, facts.CheckTask)
	c.Read(ctx, facts.CheckServers)
	c.selectService(ctx, name)

	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	s, servers := &c.Facts.OneService, &c.Facts.Servers
	query := queryOf(s.ID.Partition, s.ID.Namespace)
	escaped := url.PathEscape(s.ID.Name)

	// The requests run concurrently, so that a slow one does not use up the timeout of the others.
	var requests sync.WaitGroup
	if servers.Up() {
		requests.Go(func() { c.readConcerns(ctx, s.ID.Partition) })
		requests.Go(func() {
			s.Instances = facts.Of(list[[]*api.CatalogService](ctx, c, "/v1/catalog/service/"+escaped, query))
		})
		requests.Go(func() {
			s.Unreachable = facts.Of(get[[]proxyapi.Unreachable](ctx, c.Servers, "/v1/connect/unreachable", queryOf(s.ID.Partition, "")))
		})
	} else {
		query.Set("stale", "") // A server has the reports of proxies without a leader too.
	}
	if servers.Responds() || servers.LostQuorum() {
		tables, err := get[requesttable.Tables](ctx, c.Servers, "/v1/connect/requests/"+escaped, query)
		s.Requests = facts.Of(tables, err)
	}
	requests.Wait()
	c.Facts.Now = c.config.Now()
}

// selectService completes the scope of a name: with that of the only service that matches, or else with the default.
func (c *Collector) selectService(ctx context.Context, name configentry.Service) {
	partition, _ := c.Facts.NamedPartition()
	name.Partition = cmp.Or(name.Partition, tenancy.Fold(partition))
	name.Namespace = cmp.Or(name.Namespace, tenancy.Fold(c.config.Getenv("CONSUL_NAMESPACE")))

	s := &c.Facts.OneService
	s.ID = name
	s.ID.Partition = cmp.Or(name.Partition, tenancy.DefaultName)
	s.ID.Namespace = cmp.Or(name.Namespace, tenancy.DefaultName)
	if !c.Facts.Servers.Up() {
		return
	}

	s.Map = facts.Of(c.serviceMap(ctx, name.Partition))
	matches := slices.DeleteFunc(s.Map.Value().Known(), func(other configentry.Service) bool {
		scope := tenancy.Scope{Partition: cmp.Or(name.Partition, other.Partition), Namespace: cmp.Or(name.Namespace, other.Namespace)}
		return other.Name != name.Name || other.Scope != scope
	})
	if len(matches) == 1 {
		s.ID = matches[0]
	}
}

// serviceMap returns the map of a partition, or for "" the joined maps of all that the token may list.
func (c *Collector) serviceMap(ctx context.Context, partition string) (all facts.ServiceMap, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	partitions := []string{partition}
	if partition == "" {
		// Without the list, the servers choose the token's own partition.
		if listed, _ := c.partitionNames(ctx); len(listed) > 0 {
			partitions = listed
		}
	}
	for _, name := range partitions {
		one, readErr := get[facts.ServiceMap](ctx, c.Servers, "/v1/connect/map", queryOf(name, tenancy.Wildcard))
		err = cmp.Or(err, readErr)
		all.Services = append(all.Services, one.Services...)
		all.Calls = append(all.Calls, one.Calls...)
	}
	return all, err
}
