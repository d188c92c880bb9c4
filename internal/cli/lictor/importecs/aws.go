package importecs

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/errs"
)

const (
	cloudMap      = "Route53AutoNaming_v20170314." // prefix of actions
	describeBatch = 10                             // the most services in a request of DescribeServices
)

// reader reads a cluster with the APIs of ECS and Cloud Map.
type reader struct {
	input
	env           *command.Env
	ecs, cloudMap *awsapi.Service
}

func readCluster(ctx context.Context, env *command.Env, opts options) (*input, error) {
	cluster, region := opts.cluster, opts.settings.Region
	if parts := strings.Split(cluster, ":"); len(parts) == 6 {
		region = parts[3]
	}
	config, err := opts.loadAWS(ctx, region)
	if err != nil {
		return nil, err
	}
	config = awsapi.OutlastThrottling(config, func() { fmt.Fprintln(env.Err, "AWS is throttling requests; retrying") })
	r := &reader{env: env}
	ecs, err := awsapi.NewECS(ctx, config, "")
	if err != nil {
		return nil, err
	}
	r.ecs = ecs.Service
	if r.cloudMap, err = awsapi.New(ctx, config, "servicediscovery", ""); err != nil {
		return nil, err
	}
	if err := r.readServices(ctx, cluster); err != nil {
		return nil, fmt.Errorf("reading the services of the cluster %s in %s: %w", cluster, config.Region, err)
	}
	if len(r.services) == 0 {
		return nil, fmt.Errorf("the cluster %s in %s has no services", cluster, config.Region)
	}
	var described struct{ Clusters []ecsCluster }
	if err := r.optional(ctx, r.ecs, awsapi.ECS+"DescribeClusters", map[string]any{"clusters": []string{cluster}}, &described); err != nil {
		return nil, err
	}
	r.clusters = described.Clusters
	for i, s := range r.services {
		if (i+1)%describeBatch == 0 || i+1 == len(r.services) {
			command.Fprintf(env.Err, "[%d/%d] %s\n", i+1, len(r.services), s.ServiceName)
		}
		if err := r.readDetails(ctx, s); err != nil {
			return nil, fmt.Errorf("cannot read the details of service %s: %w", s.ServiceName, err)
		}
	}
	r.readDeniedRoles(ctx, config)
	return &r.input, r.readMonitoring(ctx, config)
}

// optional sends a request for what the import can do without. If AWS rejects the request, the report says so.
func (r *reader) optional(ctx context.Context, service *awsapi.Service, action string, request, response any) error {
	err := service.JSON(ctx, action, request, response)
	if errs.KindOf(err) != errs.Denied {
		return err
	}
	if !slices.Contains(r.notes, err.Error()) {
		r.notes = append(r.notes, err.Error())
	}
	return nil
}

func (r *reader) readServices(ctx context.Context, cluster string) error {
	for request := map[string]any{"cluster": cluster, "maxResults": 100}; ; {
		var page struct {
			ServiceARNs []string
			NextToken   string
		}
		if err := r.ecs.JSON(ctx, awsapi.ECS+"ListServices", request, &page); err != nil {
			return err
		}
		for batch := range slices.Chunk(page.ServiceARNs, describeBatch) {
			var described struct {
				Services []json.RawMessage
				Failures []struct{ ARN, Reason string }
			}
			describe := map[string]any{"cluster": cluster, "services": batch}
			if err := r.ecs.JSON(ctx, awsapi.ECS+"DescribeServices", describe, &described); err != nil {
				return err
			}
			for _, s := range described.Services {
				if err := r.addService("", s); err != nil {
					return err
				}
			}
			for _, f := range described.Failures {
				r.miss("AWS could not describe %s: %s", resourceID(f.ARN), f.Reason)
			}
		}
		fmt.Fprintf(r.env.Err, "Services found: %d\n", len(r.services))
		if request["nextToken"] = page.NextToken; page.NextToken == "" {
			return nil
		}
	}
}

// readDetails reads the task definition of a service, and its objects in Cloud Map.
func (r *reader) readDetails(ctx context.Context, s *ecsService) error {
	if id := s.definitionID(); id != "" && r.definition(id) == nil {
		var described json.RawMessage
		request := map[string]any{"taskDefinition": id, "include": []string{"TAGS"}}
		if err := r.ecs.JSON(ctx, awsapi.ECS+"DescribeTaskDefinition", request, &described); err != nil {
			return err
		}
		if _, err := r.add("", described, 0); err != nil {
			return err
		}
	}
	var namespaces []string
	if config := s.connect(); config != nil && strings.HasPrefix(r.connectNamespace(s, config), "arn:") {
		namespaces = append(namespaces, r.connectNamespace(s, config))
	}
	for _, registry := range s.ServiceRegistries {
		var got struct{ Service *cloudMapService }
		if err := r.optional(ctx, r.cloudMap, cloudMap+"GetService", idOf(registry.RegistryARN, s), &got); err != nil {
			return err
		}
		if got.Service != nil {
			r.registries = append(r.registries, *got.Service)
			namespaces = append(namespaces, strings.Replace(registry.RegistryARN,
				"service/"+resourceID(registry.RegistryARN), "namespace/"+got.Service.namespaceID(), 1))
		}
	}
	for _, arn := range namespaces {
		if r.namespace(arn) != nil {
			continue
		}
		var got struct{ Namespace *cloudMapNamespace }
		if err := r.optional(ctx, r.cloudMap, cloudMap+"GetNamespace", idOf(arn, s), &got); err != nil {
			return err
		}
		if got.Namespace != nil {
			r.namespaces = append(r.namespaces, *got.Namespace)
		}
	}
	return nil
}

// idOf returns the request for an object of Cloud Map. One that another account has shared is found only by its ARN.
func idOf(arn string, s *ecsService) map[string]string {
	if _, account := accountOf(arn); account != "" && !strings.Contains(s.ServiceARN, ":"+account+":") {
		return map[string]string{"Id": arn}
	}
	return map[string]string{"Id": resourceID(arn)}
}
