package awsapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
)

// Publisher is what gives tasks a host name outside the mesh.
type Publisher struct {
	Cluster string // ARN of the ECS cluster, for Service Connect; "" for Cloud Map
	Service string // name of the ECS service, or of the service in Cloud Map
}

func (p Publisher) String() string {
	if p.Cluster == "" {
		return "Cloud Map"
	}
	return fmt.Sprintf("Service Connect (ECS service %s in the cluster %s)", p.Service, path.Base(p.Cluster))
}

// FindPublished returns those of some host names, in lower case, that Service Connect or Cloud Map have in the region of config.
// clusters are ARNs of one account in that region, and the credentials must see one of them.
//
// Only a result without an error shows that the other names do not exist. One with an error still has the names found so far.
func FindPublished(ctx context.Context, config aws.Config, clusters, hosts []string) (map[string][]Publisher, error) {
	ecs, err := NewECS(ctx, config, "")
	if err != nil {
		return nil, err
	}
	all, err := listAll[string](ctx, ecs.JSON, ECS+"ListClusters", map[string]any{}, "clusterArns")
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(clusters, func(cluster string) bool { return slices.Contains(all, cluster) }) {
		return nil, fmt.Errorf("the AWS credentials do not show the cluster %s, so they may be for another account", clusters[0])
	}

	s := &nameSearch{
		ecs: ecs, discovery: CallTo(config, "servicediscovery"), account: accountOf(clusters[0]),
		hosts: map[string]bool{}, found: map[string][]Publisher{}, connected: map[string]bool{},
	}
	for _, host := range hosts {
		s.hosts[host] = true
	}
	// A part that fails does not end the search, since the others can still find a name.
	s.cloudMap.Namespaces, err = listAll[CloudMapNamespace](ctx, s.discovery, cloudMap+"ListNamespaces", map[string]any{}, "Namespaces")
	for _, cluster := range all {
		err = cmp.Or(err, s.readCluster(ctx, cluster))
	}
	for _, namespace := range s.cloudMap.Namespaces {
		err = cmp.Or(err, s.readNamespace(ctx, namespace))
	}
	return s.found, err
}

type nameSearch struct {
	ecs       ECSClient
	discovery Call
	account   string
	hosts     map[string]bool
	cloudMap  CloudMap

	found     map[string][]Publisher
	connected map[string]bool // the names of the namespaces that services use for Service Connect
}

func (s *nameSearch) add(host string, p Publisher) {
	host = foldHost(host)
	if s.hosts[host] && !slices.Contains(s.found[host], p) {
		s.found[host] = append(s.found[host], p)
	}
}

// readCluster adds the client aliases of all deployments: the tasks of an earlier one still serve theirs.
func (s *nameSearch) readCluster(ctx context.Context, cluster string) error {
	input := map[string]any{"cluster": cluster, "maxResults": ECSBatch}
	arns, err := listAll[string](ctx, s.ecs.JSON, ECS+"ListServices", input, "serviceArns")
	if err != nil {
		return err
	}
	services, _, err := s.ecs.DescribeServices(ctx, cluster, arns)
	if err == nil && len(services) != len(arns) {
		err = fmt.Errorf("ECS has described %d of the %d services in %s", len(services), len(arns), cluster)
	}
	for _, service := range services {
		for _, d := range service.Deployments {
			if d.ServiceConnectConfiguration.Enabled {
				err = cmp.Or(err, s.addAliases(&d.ServiceConnectConfiguration, Publisher{Cluster: cluster, Service: service.ServiceName}))
			}
		}
	}
	return err
}

// addAliases returns an error if the namespace can have aliases that the search does not see.
func (s *nameSearch) addAliases(config *ServiceConnect, p Publisher) (err error) {
	namespace := config.Namespace
	if arn.IsARN(namespace) {
		if accountOf(namespace) != s.account {
			err = fmt.Errorf("the ECS service %s uses a namespace of another account", p.Service)
		}
		namespace = cmp.Or(s.cloudMap.Namespace(namespace), &CloudMapNamespace{}).Name
	}
	s.connected[namespace] = true

	for _, endpoint := range config.Services {
		var names []string
		for _, alias := range endpoint.ClientAliases {
			names = append(names, alias.DNSName)
			s.add(alias.DNSName, p)
		}
		if len(names) > 0 && !slices.Contains(names, "") {
			continue
		}
		if namespace == "" {
			err = cmp.Or(err, fmt.Errorf("the namespace of the ECS service %s is unknown", p.Service))
			continue
		}
		s.add(cmp.Or(endpoint.DiscoveryName, endpoint.PortName)+"."+namespace, p)
	}
	return err
}

// readNamespace adds the names SERVICE.NAMESPACE. A service in the list does not name its namespace, so each needs a request.
func (s *nameSearch) readNamespace(ctx context.Context, n CloudMapNamespace) error {
	if n.ID == "" || n.Name == "" {
		return fmt.Errorf("ListNamespaces: the namespace %q has no ID or no name", cmp.Or(n.Name, n.ID))
	}
	isInNamespace := func(host string) bool { return strings.HasSuffix(host, "."+foldHost(n.Name)) }
	if !s.connected[n.Name] && !slices.ContainsFunc(slices.Collect(maps.Keys(s.hosts)), isInNamespace) {
		return nil
	}

	id := n.ID
	if n.ARN != "" && accountOf(n.ARN) != s.account { // a shared one is found only by its ARN
		id = n.ARN
	}
	input := map[string]any{"Filters": []map[string]any{{"Name": "NAMESPACE_ID", "Values": []string{id}, "Condition": "EQ"}}}
	services, err := listAll[struct{ Name, CreatedByAccount string }](ctx, s.discovery, cloudMap+"ListServices", input, "Services")
	for _, service := range services {
		s.add(service.Name+"."+n.Name, Publisher{Service: service.Name})
		switch {
		case service.Name == "":
			err = cmp.Or(err, fmt.Errorf("ListServices: a service in %s has no name", n.Name))
		case s.connected[n.Name] && cmp.Or(service.CreatedByAccount, s.account) != s.account:
			err = cmp.Or(err, fmt.Errorf("the namespace %s has services of another account, whose client aliases cannot be read", n.Name))
		}
	}
	return err
}

// listAll returns the list with a key from all pages of a response. A page without that list is an error, and not an empty page.
func listAll[T any](ctx context.Context, call Call, target string, input map[string]any, key string) (all []T, _ error) {
	tokenKey := "nextToken"
	if strings.HasPrefix(target, cloudMap) {
		tokenKey = "NextToken"
	}
	_, action, _ := strings.Cut(target, ".")
	for {
		var page map[string]json.RawMessage
		if err := call(ctx, target, input, &page); err != nil {
			return nil, err
		}
		var items []T
		var token string
		err := json.Unmarshal(page[key], &items)
		if err == nil && page[tokenKey] != nil {
			err = json.Unmarshal(page[tokenKey], &token)
		}
		if err != nil || items == nil || token == input[tokenKey] {
			return nil, fmt.Errorf("%s: the response has no valid page of %s", action, key)
		}
		all = append(all, items...)
		if token == "" {
			return all, nil
		}
		input[tokenKey] = token
	}
}

func accountOf(resource string) string {
	parsed, _ := arn.Parse(resource) // the account of an invalid ARN is ""
	return parsed.AccountID
}

func foldHost(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }
