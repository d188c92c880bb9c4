package importecs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/embeddedmetrics"
)

// dependent is an alarm or a scaling policy that depends on Service Connect.
type dependent struct {
	Kind, Name string
	Changes    []point // the mesh's counterpart of each of its parts
}

// monitoring is the part of the report about alarms and scaling policies.
type monitoring struct {
	Dependents []dependent
	Others     []string // alarms on Service Connect's metrics of services that are not imported
	Unchecked  []string // what the saved files lack
	Dimensions string   // those that all services share
}

// findDependents returns what loses its data when the imported services leave Service Connect.
func (m *move) findDependents(in *input) monitoring {
	var found monitoring
	if !slices.ContainsFunc(m.imported(), func(s *service) bool { return s.connects }) {
		return found
	}
	if !in.hasAlarms {
		found.Unchecked = append(found.Unchecked, "alarms")
	}
	if !in.hasPolicies {
		found.Unchecked = append(found.Unchecked, "scaling policies")
	}
	found.Dimensions = fmt.Sprintf("`Namespace` = %s, `Partition` = %s and `Datacenter` = %s",
		strings.ToLower(cmp.Or(m.settings.Namespace, tenancy.DefaultName)),
		strings.ToLower(cmp.Or(m.settings.Partition, tenancy.DefaultName)),
		strings.ToLower(cmp.Or(m.settings.Datacenter, "that of the servers (by default dc1)")))

	changes := map[string][]point{} // by the name of the alarm
	for i := range in.alarms {
		a := &in.alarms[i]
		metrics := a.connectMetrics()
		if replaced := m.replacements(metrics); len(replaced) > 0 {
			changes[a.AlarmName] = replaced
		} else if len(metrics) > 0 {
			found.Others = append(found.Others, a.AlarmName)
		}
	}
	addComposites(in.alarms, changes)

	found.Dependents = slices.Concat(m.dependentPolicies(in, changes), dependentAlarms(in, changes), m.deploymentAlarms(in, changes))
	slices.SortFunc(found.Dependents, func(a, b dependent) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	found.Dependents = slices.CompactFunc(found.Dependents, func(a, b dependent) bool { return a.Kind == b.Kind && a.Name == b.Name })
	found.Others = unique(found.Others)
	return found
}

func (m *move) hasSidecarLogGroup() bool {
	return m.settings.SidecarLogGroup != "" && m.settings.SidecarLogGroup != "none"
}

// reportLogs names the services whose log would not yield the metrics that the report proposes.
func (m *move) reportLogs() {
	if len(m.monitoring.Dependents) == 0 {
		return
	}
	for _, s := range m.imported() {
		if slices.ContainsFunc(s.notes, func(note string) bool { return strings.HasPrefix(note, taskdefinition.MetricsNote) }) {
			s.open("", "**The application's log driver hides the new metrics from CloudWatch.** Import again with `-sidecar-log-group` "+
				"and an existing group such as the control plane's `/ecs/NAME/tasks`.")
		}
	}
}

func dependsOn(alarm string) point {
	return point{text: "The alarm in parentheses loses its data.", detail: alarm}
}

// lines returns each counterpart once, after the alarms and policies that it is for.
func (m monitoring) lines() []string {
	var list pointList
	for _, d := range m.Dependents {
		for _, change := range d.Changes {
			list.add(d.Kind+" "+d.Name, change)
		}
	}
	return list.lines(nil)
}

// addComposites adds the composite alarms that refer to an alarm in changes, also through other composite alarms.
func addComposites(alarms []alarm, changes map[string][]point) {
	names := map[string]string{} // by name and by ARN
	for i := range alarms {
		names[alarms[i].AlarmName] = alarms[i].AlarmName
		names[alarms[i].AlarmARN] = alarms[i].AlarmName
	}
	for grown := true; grown; {
		grown = false
		for i := range alarms {
			a := &alarms[i]
			for _, child := range a.children() {
				change := dependsOn(names[child])
				if changes[names[child]] != nil && !slices.Contains(changes[a.AlarmName], change) {
					changes[a.AlarmName] = append(changes[a.AlarmName], change)
					grown = true
				}
			}
		}
	}
}

const targetTracking = "TargetTrackingScaling"

// dependentAlarms leaves out the alarms that AWS manages for target tracking.
func dependentAlarms(in *input, changes map[string][]point) (found []dependent) {
	for i := range in.alarms {
		a := &in.alarms[i]
		managed := slices.ContainsFunc(in.policies, func(p scalingPolicy) bool {
			return p.PolicyType == targetTracking && p.isTriggeredBy(a)
		})
		if changes[a.AlarmName] == nil || managed {
			continue
		}
		kind := "Alarm"
		if a.AlarmRule != "" {
			kind = "Composite alarm"
		}
		found = append(found, dependent{kind, a.AlarmName, changes[a.AlarmName]})
	}
	return found
}

func (m *move) dependentPolicies(in *input, alarmChanges map[string][]point) (found []dependent) {
	for i := range in.policies {
		p := &in.policies[i]
		changes := m.replacements(p.connectMetrics())
		for j := range in.alarms {
			if a := &in.alarms[j]; p.PolicyType != targetTracking && alarmChanges[a.AlarmName] != nil && p.isTriggeredBy(a) {
				changes = append(changes, dependsOn(a.AlarmName))
			}
		}
		if len(changes) > 0 {
			name := p.PolicyName + " of " + strings.TrimPrefix(p.ResourceID, "service/")
			found = append(found, dependent{"Scaling policy", name, changes})
		}
	}
	return found
}

// deploymentAlarms returns the alarms with which ECS fails a deployment, if they depend on Service Connect or were not read.
func (m *move) deploymentAlarms(in *input, changes map[string][]point) (found []dependent) {
	for _, s := range m.imported() {
		configured := s.ecs.DeploymentConfiguration.Alarms
		if !configured.Enable {
			continue
		}
		for _, name := range configured.AlarmNames {
			change := "ECS no longer sees failing mesh calls through this alarm. The mesh's counterpart is `rollback = true`."
			if !slices.ContainsFunc(in.alarms, func(a alarm) bool { return a.AlarmName == name }) {
				change = "The alarm was not found, so it was **not checked** for Service Connect's metrics."
			} else if changes[name] == nil {
				continue
			}
			found = append(found, dependent{"Deployment alarm", name + " of " + s.label, []point{{text: change}}})
		}
	}
	return found
}

// replacements returns what replaces those metrics of Service Connect that lose calls in the move.
func (m *move) replacements(metrics []metricStat) (points []point) {
	for _, old := range metrics {
		if called, affected := m.calledServices(old.Metric); affected {
			points = append(points, replacement(old, called))
		}
	}
	return points
}

// calledServices returns the imported services whose calls a metric counts. A metric of an imported caller can be affected without any.
func (m *move) calledServices(old metric) (called []*service, affected bool) {
	cluster, name, endpoint := old.dimension("ClusterName"), old.dimension("ServiceName"), old.discoveryName()
	ofCaller := old.dimension("TargetDiscoveryName") != ""
	hasEndpoint := func(e awsapi.ConnectService) bool {
		return endpoint == "" || strings.EqualFold(cmp.Or(e.DiscoveryName, e.PortName), endpoint)
	}

	var reporting bool // an imported service publishes the metric
	for _, s := range m.imported() {
		if !s.connects {
			continue
		}
		publishes := (cluster == "" || cluster == s.ecs.clusterName()) && (name == "" || name == s.ecs.ServiceName)
		reporting = reporting || publishes
		if (publishes || ofCaller) && slices.ContainsFunc(s.ecs.connect().Services, hasEndpoint) {
			called = append(called, s)
		}
	}
	return called, reporting && (len(called) > 0 || ofCaller && name != "")
}

// replacement returns our metric for one of Service Connect, with its statistic and its service.
func replacement(old metricStat, called []*service) point {
	none := fmt.Sprintf("`%s` has **no counterpart**", old.Metric.MetricName)
	name, stat := "`"+embeddedmetrics.Requests+"`", "Sum"
	switch old.Metric.MetricName {
	case "RequestCount", "GrpcRequestCount":
		if slices.Contains([]string{"Average", "Minimum", "Maximum"}, old.Stat) {
			stat = old.Stat
		}
	case "RequestCountPerTarget":
		stat = "Average"
	case "HTTPCode_Target_5XX_Count":
		name = "`" + embeddedmetrics.CallerErrors + "`"
	case "HTTPCode_Target_2XX_Count":
		name += " minus `" + embeddedmetrics.Errors + "`, which includes 3xx and 4xx"
	case "TargetResponseTime":
		if old.Stat == "Sum" || old.Stat == "SampleCount" {
			return point{text: none + " with the statistic " + old.Stat + "."}
		}
		name, stat = "`"+embeddedmetrics.Latency+"`", cmp.Or(old.Stat, "Average")
	case "NewConnectionCount":
		if slices.ContainsFunc(called, (*service).servesHTTP) {
			return point{text: none + "."}
		}
	default:
		return point{text: none + "."}
	}
	text := fmt.Sprintf("`%s` corresponds to the %s of %s.", old.Metric.MetricName, stat, name)
	return point{text: text, detail: serviceDimension(old.Metric, called)}
}

func serviceDimension(old metric, called []*service) string {
	var names []string
	for _, s := range called {
		names = append(names, s.name)
	}
	text := join(names)
	switch {
	case len(called) == 0:
		return "once " + old.discoveryName() + " is in the mesh"
	case len(called) > 1:
		text = "each of " + text
	case len(called[0].ports) > 1:
		text += ", for all its ports"
	}
	if old.dimension("TargetDiscoveryName") != "" && old.dimension("ServiceName") != "" {
		text += ", of all callers"
	}
	return text
}
