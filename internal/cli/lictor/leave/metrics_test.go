package leave

import (
	"maps"
	"strings"
	"testing"
)

func TestLeave_MeshMetrics(t *testing.T) {
	tracking := func(metric object, disableScaleIn bool) object {
		config := object{"CustomizedMetricSpecification": metric, "DisableScaleIn": disableScaleIn}
		return object{"TargetTrackingScalingPolicyConfiguration": config}
	}
	step := func(adjustment int) object {
		config := object{"StepAdjustments": []object{{"ScalingAdjustment": adjustment}}}
		return object{"Alarms": []object{{"AlarmName": "idle"}}, "StepScalingPolicyConfiguration": config}
	}
	requests := object{"Namespace": "Lictor", "MetricName": "Requests"}
	alarms := object{
		"MetricAlarms": []object{
			{"AlarmName": "idle", "Namespace": "Lictor", "ComparisonOperator": "LessThanThreshold"},
			{"AlarmName": "errors", "Metrics": []object{{"Expression": `SELECT SUM(Errors) FROM "Lictor"`}}},
			{"AlarmName": "cpu", "Namespace": "AWS/ECS", "TreatMissingData": "breaching"},
		},
		"CompositeAlarms": []object{{"AlarmName": "any", "AlarmRule": `ALARM(cpu) OR ALARM("idle") OR ALARM(any)`}},
	}

	s := newSite(t)
	s.create("api", nil)
	for _, test := range []struct {
		name, alarm string
		policy      object
		suspended   bool
		wantExit    int
		want        string
	}{
		{name: "target tracking", policy: tracking(requests, false), wantExit: 1, want: "suspend its scale-in"},
		{name: "suspended", policy: tracking(requests, false), suspended: true, want: "adds no more tasks"},
		{name: "without scale-in", policy: tracking(requests, true), want: "adds no more tasks"},
		{name: "step down", policy: step(-1), wantExit: 1, want: "suspend its scale-in"},
		{name: "step up", policy: step(1), want: "adds no more tasks"},
		{name: "other metrics", policy: tracking(object{"Namespace": "AWS/SQS"}, false), alarm: "cpu"},
		{name: "alarm for errors", alarm: "errors", want: "does not watch the new tasks"},
		{name: "composite alarm", alarm: "any", wantExit: 1, want: "! its deployment alarm any fires"},
	} {
		policy := object{"PolicyName": "load", "ResourceId": "service/prod/api"}
		maps.Copy(policy, test.policy)
		target := object{"ResourceId": "service/prod/api", "SuspendedState": object{"DynamicScalingInSuspended": test.suspended}}
		s.respond(map[string]object{
			"DescribeScalingPolicies": {"ScalingPolicies": []object{policy}},
			"DescribeScalableTargets": {"ScalableTargets": []object{target}},
			"DescribeAlarms":          alarms,
		}, "api", func(described object) {
			described["deploymentConfiguration"] = object{"alarms": object{"enable": test.alarm != "", "alarmNames": []string{test.alarm}}}
		})

		exit, output := runLeave(t.Context(), "", "-plan")
		if exit != test.wantExit || !strings.Contains(output, test.want) || test.want == "" && strings.Contains(output, "metrics") {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", test.name, exit, test.wantExit, test.want, output)
		}
	}
}
