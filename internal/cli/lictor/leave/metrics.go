package leave

import (
	"context"
	"encoding/json"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

// meshMetric matches the namespace of the proxies' metrics in the JSON of an alarm or a policy: as a field, or in a query of Metrics
// Insights.
var meshMetric = regexp.MustCompile(`"Namespace":"Lictor"|(?i:FROM|SCHEMA)(?:[ ("\\]|\\n)+Lictor[ ,)"\\]`)

func readsMeshMetric(o object) bool {
	text, err := json.Marshal(o)
	return err == nil && meshMetric.Match(text)
}

// checkMetrics finds the scaling policies and the deployment alarms that read the proxies' metrics. Old tasks write 0 once their calls
// bypass the mesh, and new ones write nothing.
func (a *account) checkMetrics(ctx context.Context, services []*service) {
	scaling := a.optional("application-autoscaling")
	policies, policiesErr := awsapi.ScalingPolicies[object](ctx, scaling)
	var targets, alarms []object
	var alarmsErr error
	if len(policies) > 0 {
		targets, _ = awsapi.ScalableTargets[object](ctx, scaling) // without them, no scale-in counts as suspended
	}
	if len(policies) > 0 || slices.ContainsFunc(services, func(s *service) bool { return len(s.deploymentAlarms()) > 0 }) {
		alarms, alarmsErr = awsapi.Alarms[object](ctx, a.optional("monitoring"))
	}

	for _, s := range services {
		isOwn := func(o object) bool { return o["ResourceId"] == path.Join("service", path.Base(s.cluster), s.name) }
		own := filter(policies, isOwn)
		s.checkScaling(own, filter(targets, isOwn), alarms)
		s.checkAlarms(alarms)

		const unchecked = "not checked: whether %s Lictor's metrics, which fall to 0; that needs %s"
		if policiesErr != nil {
			s.note(unchecked, "scaling follows", "application-autoscaling:DescribeScalingPolicies")
		}
		if alarmsErr != nil && len(own)+len(s.deploymentAlarms()) > 0 {
			s.note(unchecked, "the alarms of scaling and deployments read", "cloudwatch:DescribeAlarms")
		}
	}
}

func (s *service) checkScaling(policies, targets, alarms []object) {
	suspended := slices.ContainsFunc(targets, func(target object) bool {
		state, _ := target["SuspendedState"].(object)
		return state["DynamicScalingInSuspended"] == true
	})
	for _, policy := range policies {
		byAlarm := slices.ContainsFunc(objects(policy, "Alarms"), func(alarm object) bool {
			return len(meshAlarms(alarms, stringAt(alarm, "AlarmName"))) > 0
		})
		switch {
		case !byAlarm && !readsMeshMetric(policy):
		case suspended || !scalesIn(policy):
			s.note("its scaling policy %s follows Lictor's metrics, so it adds no more tasks under load", policy["PolicyName"])
		default:
			s.problem("its scaling policy %s follows Lictor's metrics, which fall to 0 under full load: suspend its scale-in",
				policy["PolicyName"])
		}
	}
}

// scalesIn reports whether a policy can remove tasks.
func scalesIn(policy object) bool {
	if step, ok := policy["StepScalingPolicyConfiguration"].(object); ok && step["AdjustmentType"] != "ExactCapacity" {
		return slices.ContainsFunc(objects(step, "StepAdjustments"), func(o object) bool { return intAt(o, "ScalingAdjustment") < 0 })
	}
	tracking, _ := policy["TargetTrackingScalingPolicyConfiguration"].(object)
	return tracking["DisableScaleIn"] != true && policy["PolicyType"] != "PredictiveScaling"
}

func (s *service) deploymentAlarms() []string {
	if alarms := s.ecs.DeploymentConfiguration.Alarms; alarms.Enable {
		return alarms.AlarmNames
	}
	return nil
}

func (s *service) checkAlarms(alarms []object) {
	firesWithoutCalls := func(alarm object) bool {
		return alarm["TreatMissingData"] == "breaching" || strings.HasPrefix(stringAt(alarm, "ComparisonOperator"), "LessThan")
	}
	for _, name := range s.deploymentAlarms() {
		switch found := meshAlarms(alarms, name); {
		case slices.ContainsFunc(found, firesWithoutCalls):
			s.problem("its deployment alarm %s fires when Lictor's metrics end, which fails the deployment without the mesh", name)
		case len(found) > 0:
			s.note("its deployment alarm %s reads Lictor's metrics, so it does not watch the new tasks", name)
		}
	}
}

// meshAlarms returns the alarms on the proxies' metrics that have a name, or that the composite alarm of that name combines.
func meshAlarms(alarms []object, name string) (found []object) {
	i := slices.IndexFunc(alarms, func(alarm object) bool { return alarm["AlarmName"] == name || alarm["AlarmArn"] == name })
	if i < 0 {
		return nil
	}
	if readsMeshMetric(alarms[i]) {
		return []object{alarms[i]}
	}
	others := slices.Delete(slices.Clone(alarms), i, i+1) // composite alarms can form a cycle
	isDelimiter := func(r rune) bool { return strings.ContainsRune(`(),"`, r) }
	for child := range strings.FieldsFuncSeq(stringAt(alarms[i], "AlarmRule"), isDelimiter) {
		found = append(found, meshAlarms(others, strings.TrimSpace(child))...)
	}
	return found
}
