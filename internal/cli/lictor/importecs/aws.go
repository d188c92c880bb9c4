package importecs

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/taskmeta"
)

// reader reads a cluster with the APIs of ECS and Cloud Map.
type reader struct {
	input
	env       *command.Env
	ecs       awsapi.ECSClient
	discovery awsapi.Call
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
	r := &reader{env: env, discovery: awsapi.CallTo(config, "servicediscovery")}
	if r.ecs, err = awsapi.NewECS(ctx, config, ""); err != nil {
		return nil, err
	}
	if err := r.readServices(ctx, cluster); err != nil {
		return nil, fmt.Errorf("reading the services of the cluster %s in %s: %w", cluster, config.Region, err)
	}
	if len(r.services) == 0 {
		return nil, fmt.Errorf("the cluster %s in %s has no services", cluster, config.Region)
	}
	var described struct{ Clusters []ecsCluster }
	request := map[string]any{"clusters": []string{cluster}}
	if err := r.optional(r.ecs.JSON)(ctx, awsapi.ECS+"DescribeClusters", request, &described); err != nil {
		return nil, err
	}
	r.clusters = described.Clusters
	for i, s := range r.services {
		if (i+1)%awsapi.ServiceBatch == 0 || i+1 == len(r.services) {
			command.Fprintf(env.Err, "[%d/%d] %s\n", i+1, len(r.services), s.ServiceName)
		}
		if err := r.readDetails(ctx, s); err != nil {
			return nil, fmt.Errorf("cannot read the details of service %s: %w", s.ServiceName, err)
		}
	}
	r.readDeniedRoles(ctx, config)
	return &r.input, r.readMonitoring(ctx, config)
}

// optional returns the calls for what the import can do without. If AWS rejects a request, the report says so.
func (r *reader) optional(call awsapi.Call) awsapi.Call {
	return func(ctx context.Context, action string, request, response any) error {
		err := call(ctx, action, request, response)
		if errs.KindOf(err) != errs.Denied {
			return err
		}
		if !slices.Contains(r.notes, err.Error()) {
			r.notes = append(r.notes, err.Error())
		}
		return nil
	}
}

func (r *reader) readServices(ctx context.Context, cluster string) error {
	arns, err := r.ecs.ListServices(ctx, cluster)
	if err != nil {
		return err
	}
	fmt.Fprintf(r.env.Err, "Services found: %d\n", len(arns))
	services, failures, err := r.ecs.DescribeServices(ctx, cluster, arns)
	for _, s := range services {
		r.keepService(&ecsService{ECSService: s})
	}
	for _, f := range failures {
		r.miss("AWS could not describe %s: %s", taskmeta.ResourceName(f.ARN), f.Reason)
	}
	return err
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
	namespace := ""
	if config := s.connect(); config != nil {
		namespace = r.connectNamespace(s, config)
	}
	return r.cloudMap.Read(ctx, r.optional(r.discovery), &s.ECSService, namespace)
}

// readMonitoring reads the alarms and the scaling policies of the region. The import does without them, and says so.
func (r *reader) readMonitoring(ctx context.Context, config aws.Config) error {
	if !slices.ContainsFunc(r.services, func(s *ecsService) bool { return s.connect() != nil }) {
		return nil
	}
	const unchecked = "not all %s were checked for Service Connect's metrics, which needs %s: %s"
	var err error
	if r.alarms, err = awsapi.Alarms[alarm](ctx, awsapi.CallTo(config, "monitoring")); err != nil {
		r.notes = append(r.notes, fmt.Sprintf(unchecked, "alarms", "cloudwatch:DescribeAlarms", oneLine(err.Error())))
	}
	if r.policies, err = awsapi.ScalingPolicies[scalingPolicy](ctx, awsapi.CallTo(config, "application-autoscaling")); err != nil {
		const permission = "application-autoscaling:DescribeScalingPolicies"
		r.notes = append(r.notes, fmt.Sprintf(unchecked, "scaling policies", permission, oneLine(err.Error())))
	}
	r.hasAlarms = true
	r.hasPolicies = true
	return ctx.Err()
}
