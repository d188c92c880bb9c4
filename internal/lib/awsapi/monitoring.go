package awsapi

import (
	"context"
	"errors"
	"slices"
)

const autoScaling = "AnyScaleFrontendService."

// Alarms returns the metric alarms and the composite alarms of a region. call is for the service monitoring. Like the functions below,
// it also returns what it has read before an error.
func Alarms[T any](ctx context.Context, call Call) ([]T, error) {
	input := map[string]any{"AlarmTypes": []string{"MetricAlarm", "CompositeAlarm"}, "MaxRecords": 100}
	return readPages[T](ctx, call, CloudWatch+"DescribeAlarms", input)
}

// ScalingPolicies returns those of the ECS services of a region. call is for the service application-autoscaling.
func ScalingPolicies[T any](ctx context.Context, call Call) ([]T, error) {
	return readPages[T](ctx, call, autoScaling+"DescribeScalingPolicies", map[string]any{"ServiceNamespace": "ecs"})
}

// ScalableTargets returns those of the ECS services of a region. call is for the service application-autoscaling.
func ScalableTargets[T any](ctx context.Context, call Call) ([]T, error) {
	return readPages[T](ctx, call, autoScaling+"DescribeScalableTargets", map[string]any{"ServiceNamespace": "ecs"})
}

func readPages[T any](ctx context.Context, call Call, target string, input map[string]any) (all []T, _ error) {
	for {
		var page struct {
			MetricAlarms, CompositeAlarms, ScalingPolicies, ScalableTargets []T
			NextToken                                                       string
		}
		if err := call(ctx, target, input, &page); err != nil {
			return all, err
		}
		all = append(all, slices.Concat(page.MetricAlarms, page.CompositeAlarms, page.ScalingPolicies, page.ScalableTargets)...)

		if page.NextToken == "" {
			return all, nil
		}
		if page.NextToken == input["NextToken"] {
			return all, errors.New("AWS returns the same page again")
		}
		input["NextToken"] = page.NextToken
	}
}
