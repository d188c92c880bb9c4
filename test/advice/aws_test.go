//go:build ci || release

package advice

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
)

const (
	cloudMapARN = "arn:aws:servicediscovery:us-west-2:123456789012:"
	namespace   = "shop.local"
)

// awsRequest has the parameters of all actions with JSON.
type awsRequest struct {
	Service, TaskDefinition, DesiredStatus, ID string
	Services, Tasks                            []string
	ServiceConnectConfiguration                *connectConfig
	ProtectionEnabled                          bool
	ExpiresInMinutes                           int
}

// serveAWS responds to a command. An interrupt is a request that takes effect, but from which on the command gets only errors.
func (w *world) serveAWS(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	w.must(err)
	w.requestsLeft--

	var response string
	switch _, action, isJSON := strings.Cut(r.Header.Get("X-Amz-Target"), "."); {
	case w.requestsLeft < 0:
	case isJSON:
		response = string(w.encode(w.respondWithJSON(action, body)))
	default:
		form, err := url.ParseQuery(string(body))
		w.must(err)
		response = w.respondWithXML(form)
	}
	out.Header()["Date"] = nil // the command may have a virtual clock
	if w.requestsLeft <= 0 {
		out.WriteHeader(http.StatusBadRequest)
		response = `{"__type": "InterruptedException"}`
	}
	_, _ = io.WriteString(out, response)
}

func (w *world) respondWithXML(form url.Values) string {
	var out strings.Builder
	switch action := form.Get("Action"); action {
	case "DescribeNetworkInterfaces":
		w.describeInterfaces(&out, form)
	case "DescribeSecurityGroups":
		w.describeGroups(&out, form)
	case "GetCallerIdentity":
		out.WriteString("<GetCallerIdentityResult><Arn>arn:aws:iam::123456789012:user/operator</Arn></GetCallerIdentityResult>")
	case "DescribeTargetHealth":
		out.WriteString("<DescribeTargetHealthResult><TargetHealthDescriptions>")
		for _, t := range w.running(w.service(path.Base(form.Get("TargetGroupArn")))) {
			fmt.Fprintf(&out, "<member><Target><Id>%s</Id></Target><TargetHealth><State>healthy</State></TargetHealth></member>", t.addr)
		}
		out.WriteString("</TargetHealthDescriptions></DescribeTargetHealthResult>")
	case "DescribeTargetGroupAttributes", "SimulatePrincipalPolicy":
		out.WriteString("<" + action + "Result/>")
	default:
		w.failf("the model lacks %s", action)
	}
	return "<Response>" + out.String() + "</Response>"
}

func each[T any](list []T, describe func(T) any) []any {
	all := []any{}
	for _, element := range list {
		all = append(all, describe(element))
	}
	return all
}

func (w *world) respondWithJSON(action string, body []byte) object {
	var in awsRequest
	w.decode(body, &in)
	tasks := w.tasksWhere(func(t *task) bool { return slices.Contains(in.Tasks, t.arn()) })
	switch action {
	case "ListServices":
		return object{"serviceArns": each(w.services, func(s *service) any { return s.arn() })}
	case "DescribeServices":
		if w.leaving {
			w.schedule()
		}
		return object{"services": each(in.Services, func(arn string) any { return w.describeService(w.service(path.Base(arn))) })}
	case "UpdateService":
		return object{"service": w.updateService(in)}
	case "ListTasks":
		listed := w.tasksWhere(func(t *task) bool { return t.desiredStatus() == in.DesiredStatus })
		return object{"taskArns": each(listed, func(t *task) any { return t.arn() })}
	case "DescribeTasks":
		return object{"tasks": each(tasks, (*task).describe)}
	case "DescribeTaskDefinition":
		return w.definitions[in.TaskDefinition].describe()
	case "RegisterTaskDefinition":
		return w.register(body, nil).describe()
	case "GetTaskProtection":
		return object{"protectedTasks": each(tasks, (*task).describeProtection)}
	case "UpdateTaskProtection":
		return w.protect(tasks, in)
	}
	return w.describeSurroundings(action, in)
}

// describeSurroundings responds for Cloud Map, Auto Scaling and CloudWatch.
func (w *world) describeSurroundings(action string, in awsRequest) object {
	switch action {
	case "GetService":
		id := path.Base(in.ID)
		return object{"Service": object{
			"Id": id, "Arn": cloudMapARN + "service/" + id, "Name": strings.TrimPrefix(id, "srv-"), "NamespaceId": "ns-1",
			"DnsConfig": object{"DnsRecords": []object{{"Type": "A", "TTL": 10}}},
		}}
	case "GetNamespace":
		return object{"Namespace": object{"Id": "ns-1", "Arn": cloudMapARN + "namespace/ns-1", "Name": namespace, "Type": "DNS_PRIVATE"}}
	case "DescribeScalingPolicies":
		scaled := slices.DeleteFunc(slices.Clone(w.services), func(s *service) bool { return !s.scalesOnMesh })
		return object{"ScalingPolicies": each(scaled, (*service).describePolicy)}
	case "DescribeScalableTargets":
		return object{"ScalableTargets": each(w.services, func(s *service) any {
			return object{"ResourceId": "service/prod/" + s.name, "SuspendedState": object{"DynamicScalingInSuspended": s.scaleInSuspended}}
		})}
	case "DescribeAlarms", "DescribeClusters":
	default:
		w.failf("the model lacks %s", action)
	}
	return object{}
}

func (s *service) arn() string { return ecsARN + "service/prod/" + s.name }

func (s *service) describePolicy() any {
	metric := object{"Namespace": "Lictor", "MetricName": "Requests", "Dimensions": []object{{"Name": "Service", "Value": s.name}}}
	return object{
		"PolicyName": s.name + "-requests", "ResourceId": "service/prod/" + s.name, "PolicyType": "TargetTrackingScaling",
		"TargetTrackingScalingPolicyConfiguration": object{"TargetValue": 100, "CustomizedMetricSpecification": metric},
	}
}

func (w *world) describeService(s *service) object {
	primary := s.deployments[0]
	described := object{
		"serviceName": s.name, "serviceArn": s.arn(), "clusterArn": ecsARN + "cluster/prod", "status": "ACTIVE", "desiredCount": s.desired,
		"taskDefinition": primary.arn, "launchType": "FARGATE", "networkConfiguration": primary.network(),
		"deployments": each(s.deployments, func(d *deployment) any { return w.describeDeployment(s, d) }),
	}
	if s.loadBalanced {
		described["loadBalancers"] = []object{{"targetGroupArn": "targetgroup/" + s.name, "containerName": "app", "containerPort": s.port}}
	}
	if s.inCloudMap {
		described["serviceRegistries"] = []object{{"registryArn": cloudMapARN + "service/srv-" + s.name}}
	}
	return described
}

func (d *deployment) network() object {
	return object{"awsvpcConfiguration": object{"subnets": []string{"subnet-1"}, "securityGroups": d.groups}}
}

func (w *world) describeDeployment(s *service, d *deployment) object {
	count := len(w.tasksWhere(func(t *task) bool { return t.deployment == d && t.state == serving }))
	described := object{
		"id": d.id, "status": "ACTIVE", "rolloutState": "COMPLETED", "taskDefinition": d.arn, "runningCount": count, "createdAt": d.created,
		"serviceConnectConfiguration": d.connect, "networkConfiguration": d.network(),
	}
	if d == s.deployments[0] {
		described["status"] = "PRIMARY"
	}
	if count < s.desired || d != s.deployments[len(s.deployments)-1] {
		described["rolloutState"] = "IN_PROGRESS"
	}
	return described
}

func (w *world) updateService(in awsRequest) object {
	s := w.service(in.Service)
	next := *s.deployments[0]
	if in.TaskDefinition != "" {
		next.definition = w.definitions[in.TaskDefinition]
	}
	if in.ServiceConnectConfiguration != nil {
		next.connect = *in.ServiceConnectConfiguration
	}
	if next.image == brokenImage {
		w.failf("%s gets the image that never served", s.name)
	}
	w.update(s, next)
	return w.describeService(s)
}

func (d *definition) describe() object { return object{"taskDefinition": d.text, "tags": d.tags} }

func (t *task) arn() string { return ecsARN + "task/prod/" + t.id }

func (t *task) desiredStatus() string {
	if t.state >= draining {
		return "STOPPED"
	}
	return "RUNNING"
}

func (t *task) describe() any {
	containers := each(t.deployment.containers, func(name string) any { return object{"name": name} })
	if t.deployment.connect.Enabled {
		containers = append(containers, object{"name": "ecs-service-connect-a"})
	}
	details := []object{{"name": "networkInterfaceId", "value": t.interfaceID()}, {"name": "privateIPv4Address", "value": t.addr}}
	described := object{
		"taskArn": t.arn(), "taskDefinitionArn": t.deployment.arn, "group": "service:" + t.service.name, "startedBy": t.deployment.id,
		"lastStatus":    []string{starting: "PENDING", serving: "RUNNING", draining: "DEACTIVATING", stopped: "STOPPED"}[t.state],
		"desiredStatus": t.desiredStatus(), "createdAt": t.created.Unix(), "containers": containers,
		"attachments": []object{{"details": details}},
	}
	if t.runs() {
		described["healthStatus"] = "HEALTHY"
	}
	if t.state == stopped {
		described["stoppedAt"] = t.ended.Unix()
	}
	return described
}

func (t *task) describeProtection() any {
	if t.protectedUntil.IsZero() {
		return object{"taskArn": t.arn(), "protectionEnabled": false}
	}
	return object{"taskArn": t.arn(), "protectionEnabled": true, "expirationDate": t.protectedUntil.Unix()}
}

// virtualEpoch is when the clock of package synctest begins.
var virtualEpoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// protect refuses to renew a protection that holds up a deployment.
func (w *world) protect(tasks []*task, in awsRequest) object {
	var changed, failures []any
	for _, t := range tasks {
		switch {
		case !in.ProtectionEnabled:
			t.protectedUntil = time.Time{}
		case !t.protectedUntil.IsZero() && t.deployment != t.service.deployments[0]:
			failures = append(failures, object{"arn": t.arn(), "reason": "DEPLOYMENT_BLOCKED"})
			continue
		default:
			t.protectedUntil = virtualEpoch.Add(time.Duration(in.ExpiresInMinutes) * time.Minute)
		}
		changed = append(changed, t.describeProtection())
	}
	return object{"protectedTasks": changed, "failures": failures}
}

func (w *world) encode(value any) json.RawMessage {
	text, err := json.Marshal(value)
	w.must(err)
	return text
}

func (w *world) decode(text []byte, into any) { w.must(json.Unmarshal(text, into)) }
