package importecs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

const autoScaling = "AnyScaleFrontendService." // prefix of actions

// monitoringPage is a response of DescribeAlarms or DescribeScalingPolicies.
type monitoringPage struct {
	MetricAlarms, CompositeAlarms []alarm
	ScalingPolicies               []scalingPolicy
	NextToken                     string
}

// readMonitoring reads the alarms and the scaling policies of the region. The import does without them, and says so.
func (r *reader) readMonitoring(ctx context.Context, config aws.Config) error {
	if !slices.ContainsFunc(r.services, func(s *ecsService) bool { return s.connect() != nil }) {
		return nil
	}
	for _, api := range []struct {
		what, permission, name, action string
		request                        map[string]any
	}{
		{
			"alarms", "cloudwatch:DescribeAlarms", "monitoring", awsapi.CloudWatch + "DescribeAlarms",
			map[string]any{"AlarmTypes": []string{"MetricAlarm", "CompositeAlarm"}, "MaxRecords": 100},
		},
		{
			"scaling policies", "application-autoscaling:DescribeScalingPolicies", "application-autoscaling",
			autoScaling + "DescribeScalingPolicies", map[string]any{"ServiceNamespace": "ecs"},
		},
	} {
		service, err := awsapi.New(ctx, config, api.name, "")
		if err == nil {
			err = r.readPages(ctx, service, api.action, api.request)
		}
		if err != nil {
			r.notes = append(r.notes, fmt.Sprintf("not all %s were checked for Service Connect's metrics, which needs %s: %s",
				api.what, api.permission, oneLine(err.Error())))
		}
	}
	r.hasAlarms = true
	r.hasPolicies = true
	return ctx.Err()
}

func (r *reader) readPages(ctx context.Context, service *awsapi.Service, action string, request map[string]any) error {
	for {
		var page monitoringPage
		if err := service.JSON(ctx, action, request, &page); err != nil {
			return err
		}
		r.alarms = append(append(r.alarms, page.MetricAlarms...), page.CompositeAlarms...)
		r.policies = append(r.policies, page.ScalingPolicies...)

		if page.NextToken == "" {
			return nil
		}
		if page.NextToken == request["NextToken"] {
			return errors.New("AWS returns the same page again")
		}
		request["NextToken"] = page.NextToken
	}
}
