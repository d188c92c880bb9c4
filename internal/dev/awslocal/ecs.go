package awslocal

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

const (
	maxListed    = 100 // maximum number of tasks in a response of ListTasks
	maxDescribed = 100
)

func invalidParameter(format string, args ...any) *apiError {
	return newError(http.StatusBadRequest, "InvalidParameterException", format, args...)
}

// require returns an error unless the caller may perform action on resource.
func (c caller) require(action, resource string) *apiError { return c.requireIn("", action, resource) }

// requireIn is require for a request about the tasks of an ECS cluster, given by its name.
func (c caller) requireIn(cluster, action, resource string) *apiError {
	keys := conditionKeys{}
	if cluster != "" {
		keys["ecs:cluster"] = c.arn("cluster", cluster)
	}
	if c.allowsWith(keys, action, resource) {
		return nil
	}
	return newError(http.StatusBadRequest, "AccessDenied",
		"User: %s is not authorized to perform: %s on resource: %s because no identity-based policy allows the %s action",
		c.callerARN(), action, resource, action)
}

// arn returns the ARN of an ECS resource in the caller's account and region.
func (c caller) arn(kind, name string) string {
	return "arn:aws:ecs:" + c.region + ":" + c.account + ":" + kind + "/" + name
}

// cluster returns the name of a cluster from its name or ARN. Clusters are not stored: an unknown cluster has no tasks.
func (c caller) cluster(ref string) (string, *apiError) {
	name := strings.TrimPrefix(ref, c.arn("cluster", ""))
	if name == "" {
		name = "default"
	}
	if !taskdef.ValidName(name) {
		return "", newError(http.StatusBadRequest, "ClusterNotFoundException", "Cluster not found.")
	}
	return name, nil
}

type ecsCluster struct {
	ARN    string `json:"clusterArn"`
	Name   string `json:"clusterName"`
	Status string `json:"status"`
}

// createCluster only returns a response, because clusters are not stored.
func (s *Server) createCluster(who caller, in struct {
	ClusterName string
	Tags        []taskdef.KeyValue
}) (any, *apiError) {
	name, err := who.cluster(in.ClusterName)
	if err != nil {
		return nil, err
	}
	arn := who.arn("cluster", name)
	if err := who.require("ecs:CreateCluster", arn); err != nil {
		return nil, err
	}
	return struct {
		Cluster ecsCluster `json:"cluster"`
	}{ecsCluster{arn, name, "ACTIVE"}}, nil
}

// createLogGroup only returns a response: taskrun writes the logs of containers to files.
func (s *Server) createLogGroup(who caller, in struct {
	Name string `json:"logGroupName"`
}) (any, *apiError) {
	if err := who.require("logs:CreateLogGroup", "arn:aws:logs:"+who.region+":"+who.account+":log-group:"+in.Name); err != nil {
		return nil, err
	}
	return struct{}{}, nil
}

// listClusters returns the clusters with running or stopped tasks on one page.
func (s *Server) listClusters(who caller, _ struct{}) (any, *apiError) {
	if err := who.require("ecs:ListClusters", "*"); err != nil {
		return nil, err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	arns := []string{}
	for _, t := range s.tasks {
		if arn := t.clusterARN(); who.canRead(t, t.spec.Cluster) && !slices.Contains(arns, arn) {
			arns = append(arns, arn)
		}
	}
	slices.Sort(arns)
	return struct {
		ClusterARNs []string `json:"clusterArns"`
	}{arns}, nil
}

type listTasksInput struct {
	Cluster       string `json:"cluster"`
	Family        string `json:"family"`
	Service       string `json:"serviceName"`
	StartedBy     string `json:"startedBy"`
	DesiredStatus string `json:"desiredStatus"` // default is RUNNING
	LaunchType    string `json:"launchType"`
	MaxResults    *int   `json:"maxResults"`
	NextToken     string `json:"nextToken"`
}

type listTasksResult struct {
	TaskARNs  []string `json:"taskArns"`
	NextToken string   `json:"nextToken,omitempty"`
}

func (s *Server) listTasks(who caller, in listTasksInput) (any, *apiError) {
	cluster, err := who.cluster(in.Cluster)
	if err != nil {
		return nil, err
	}
	if err := who.requireIn(cluster, "ecs:ListTasks", "*"); err != nil {
		return nil, err
	}
	if in.DesiredStatus == "" {
		in.DesiredStatus = Running
	}
	if in.DesiredStatus != Running && in.DesiredStatus != Pending && in.DesiredStatus != Stopped {
		return nil, invalidParameter("desiredStatus should be one of [RUNNING,PENDING,STOPPED]")
	}
	size := maxListed
	if in.MaxResults != nil {
		size = *in.MaxResults
	}
	if size < 1 || size > maxListed {
		return nil, invalidParameter("maxResults should be between 1 and %d.", maxListed)
	}
	after, err := pageToken(in.NextToken)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result := listTasksResult{TaskARNs: []string{}}
	last := uint64(0)
	for _, t := range s.ordered() {
		if t = s.lagging(t); t == nil || t.sequence <= after || !who.canRead(t, cluster) || !in.selects(t) {
			continue
		}
		if len(result.TaskARNs) == size {
			result.NextToken = base64.StdEncoding.EncodeToString([]byte(strconv.FormatUint(last, 10)))
			break
		}
		result.TaskARNs = append(result.TaskARNs, t.ARN)
		last = t.sequence
	}
	return result, nil
}

// pageToken parses the sequence number of the last task on the previous page. New and removed tasks do not shift the
// following pages.
func pageToken(token string) (uint64, *apiError) {
	if token == "" {
		return 0, nil
	}
	text, err := base64.StdEncoding.DecodeString(token)
	if err == nil {
		var after uint64
		if after, err = strconv.ParseUint(string(text), 10, 64); err == nil {
			return after, nil
		}
	}
	return 0, invalidParameter("Invalid token: %s", token)
}

func (in listTasksInput) selects(t *task) bool {
	return t.desired == in.DesiredStatus &&
		(in.Family == "" || in.Family == t.spec.Family) &&
		(in.Service == "" || in.Service == t.service().name) &&
		(in.StartedBy == "" || in.StartedBy == t.spec.StartedBy) &&
		(in.LaunchType == "" || in.LaunchType == t.spec.LaunchType)
}

func (c caller) canRead(t *task, cluster string) bool {
	return !t.hidden && t.role.account == c.account && t.spec.Region == c.region && t.spec.Cluster == cluster
}

type describeTasksInput struct {
	Cluster string   `json:"cluster"`
	Tasks   []string `json:"tasks"`   // IDs or ARNs
	Include []string `json:"include"` // TAGS
}

type describeTasksResult struct {
	Tasks    []taskDetail `json:"tasks"`
	Failures []failure    `json:"failures"`
}

type failure struct {
	ARN    string `json:"arn,omitempty"`
	Reason string `json:"reason"`
}

func (s *Server) describeTasks(who caller, in describeTasksInput) (any, *apiError) {
	cluster, err := who.cluster(in.Cluster)
	if err != nil {
		return nil, err
	}
	if len(in.Tasks) == 0 {
		return nil, invalidParameter("Tasks cannot be empty.")
	}
	if len(in.Tasks) > maxDescribed {
		return nil, invalidParameter("Tasks cannot have more than %d elements.", maxDescribed)
	}
	for _, include := range in.Include {
		if include != "TAGS" {
			return nil, invalidParameter("Invalid value '%s' for parameter include; it should be one of [TAGS]", include)
		}
	}
	result := describeTasksResult{Tasks: []taskDetail{}, Failures: []failure{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ref := range in.Tasks {
		arn, t := s.findTask(who, cluster, ref)
		if err := who.requireIn(cluster, "ecs:DescribeTasks", arn); err != nil {
			return nil, err
		}
		if id := ref[strings.LastIndexByte(ref, '/')+1:]; len(id) != 32 && len(id) != 36 {
			return nil, invalidParameter("taskId length should be one of [32,36]")
		}
		if t = s.lagging(t); t == nil {
			result.Failures = append(result.Failures, failure{arn, "MISSING"})
			continue
		}
		d := t.detail()
		if v := s.services[t.service().arn()]; v != nil {
			d.StartedBy = v.state.StartedBy(d.StartedBy)
		}
		if len(in.Include) > 0 {
			d.Tags = newKeyValues(t.spec.Tags)
		}
		result.Tasks = append(result.Tasks, d)
	}
	return result, nil
}

// findTask returns the ARN for a task ID or ARN, and the task if it exists. The caller holds s.mu.
func (s *Server) findTask(who caller, cluster, ref string) (string, *task) {
	arn := ref
	if !strings.HasPrefix(ref, "arn:") {
		arn = who.arn("task", cluster+"/"+ref)
	}
	t := s.tasks[arn[strings.LastIndexByte(arn, '/')+1:]]
	if t == nil || t.ARN != arn || !who.canRead(t, cluster) {
		return arn, nil
	}
	return arn, t
}

type stopTaskInput struct {
	Cluster string `json:"cluster"`
	Task    string `json:"task"`
	Reason  string `json:"reason"`
}

type stopTaskResult struct {
	Task taskDetail `json:"task"`
}

func (s *Server) stopTask(who caller, in stopTaskInput) (any, *apiError) {
	cluster, err := who.cluster(in.Cluster)
	if err != nil {
		return nil, err
	}
	if len(in.Reason) > 1024 {
		return nil, invalidParameter("reason can have at most 1024 characters.")
	}
	s.mu.Lock()
	arn, t := s.findTask(who, cluster, in.Task)
	s.mu.Unlock()
	if err := who.requireIn(cluster, "ecs:StopTask", arn); err != nil {
		return nil, err
	}
	if t == nil {
		return nil, invalidParameter("The referenced task was not found.")
	}
	reason := in.Reason
	if reason == "" {
		reason = "Task stopped by user"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requestStop(t, reason, "UserInitiated")
	return stopTaskResult{t.detail()}, nil
}

func newKeyValues(m map[string]string) []taskdef.KeyValue {
	all := make([]taskdef.KeyValue, 0, len(m))
	for _, key := range sortedKeys(m) {
		all = append(all, taskdef.KeyValue{Key: key, Value: m[key]})
	}
	return all
}

// taskDetail is a task in responses of the ECS API.
type taskDetail struct {
	ARN              string             `json:"taskArn"`
	ClusterARN       string             `json:"clusterArn"`
	DefinitionARN    string             `json:"taskDefinitionArn"`
	Group            string             `json:"group"`
	StartedBy        string             `json:"startedBy,omitempty"`
	LastStatus       string             `json:"lastStatus"`
	DesiredStatus    string             `json:"desiredStatus"`
	HealthStatus     string             `json:"healthStatus"`
	LaunchType       string             `json:"launchType"`
	Exec             bool               `json:"enableExecuteCommand"`
	AvailabilityZone string             `json:"availabilityZone"`
	CreatedAt        epoch              `json:"createdAt"`
	StartedAt        epoch              `json:"startedAt"`
	StoppingAt       epoch              `json:"stoppingAt"`
	StoppedAt        epoch              `json:"stoppedAt"`
	StoppedReason    string             `json:"stoppedReason,omitempty"`
	StopCode         string             `json:"stopCode,omitempty"`
	Overrides        taskOverride       `json:"overrides"`
	Attachments      []attachment       `json:"attachments"`
	Containers       []containerDetail  `json:"containers"`
	Tags             []taskdef.KeyValue `json:"tags"`
}

// attachment is the network interface of a task.
type attachment struct {
	ID      string              `json:"id"`
	Type    string              `json:"type"`
	Status  string              `json:"status"`
	Details []taskdef.NameValue `json:"details"`
}

type containerDetail struct {
	ARN          string               `json:"containerArn"`
	TaskARN      string               `json:"taskArn"`
	Name         string               `json:"name"`
	Image        string               `json:"image,omitempty"`
	RuntimeID    string               `json:"runtimeId,omitempty"`
	LastStatus   string               `json:"lastStatus"`
	ExitCode     *int                 `json:"exitCode,omitempty"`
	Reason       string               `json:"reason,omitempty"`
	HealthStatus string               `json:"healthStatus"`
	Interfaces   []containerInterface `json:"networkInterfaces"`
	Bindings     []Binding            `json:"networkBindings,omitempty"`
}

type containerInterface struct {
	AttachmentID string `json:"attachmentId"`
	PrivateIPv4  string `json:"privateIpv4Address"`
}

func (t *task) definitionARN() string {
	return definitionARN(t.spec.Region, t.role.account, t.spec.Family, t.spec.Revision)
}

// detail returns the task without its tags. The caller holds the server's mu.
func (t *task) detail() taskDetail {
	attached := "ATTACHED"
	if t.ended {
		attached = "DELETED"
	}
	d := taskDetail{
		ARN: t.ARN, ClusterARN: t.clusterARN(), DefinitionARN: t.definitionARN(),
		Group: t.spec.Group, StartedBy: t.spec.StartedBy,
		LastStatus: t.status(), DesiredStatus: t.desired, HealthStatus: t.health(),
		LaunchType: t.spec.LaunchType, AvailabilityZone: t.spec.Zone, Exec: t.spec.Exec,
		CreatedAt: epoch{t.created}, StartedAt: epoch{t.started}, StoppingAt: epoch{t.stopping}, StoppedAt: epoch{t.stopped},
		StoppedReason: t.reason, StopCode: t.code, Tags: []taskdef.KeyValue{}, Overrides: t.overrides.described(t.spec.Containers),
		Attachments: []attachment{{
			ID: t.attachmentID(), Type: "ElasticNetworkInterface", Status: attached,
			Details: []taskdef.NameValue{
				{Name: "subnetId", Value: t.subnetID()},
				{Name: "networkInterfaceId", Value: t.interfaceID()},
				{Name: "privateDnsName", Value: Hostname(t.spec.IPv4, t.spec.Region)},
				{Name: "privateIPv4Address", Value: t.spec.IPv4},
			},
		}},
	}
	for i, c := range t.containers {
		state := containerDetail{
			ARN: t.containerARN(i), TaskARN: t.ARN, Name: c.Name, Image: t.spec.Images[c.Name], RuntimeID: t.runtimeID(i),
			LastStatus: c.Known, Reason: c.Reason, HealthStatus: c.Health,
			Interfaces: []containerInterface{{t.attachmentID(), t.spec.IPv4}}, Bindings: t.spec.Bindings[c.Name],
		}
		if c.Health == "" {
			state.HealthStatus = Unknown
		}
		if c.Known == Stopped && !c.started.IsZero() {
			state.ExitCode = &c.ExitCode
		}
		d.Containers = append(d.Containers, state)
	}
	return d
}

func (t *task) attachmentID() string {
	id := t.ID
	return id[:8] + "-" + id[8:12] + "-" + id[12:16] + "-" + id[16:20] + "-" + id[20:]
}
