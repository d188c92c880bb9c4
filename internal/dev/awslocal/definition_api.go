package awslocal

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// familyKey identifies a family of task definitions, whose revisions are numbered.
type familyKey struct{ account, region, family string }

// registered is a revision of a task definition.
type registered struct {
	*taskdef.Definition
	arn      string
	revision int
	by       string
	at       epoch
	inactive atomic.Bool // after DeregisterTaskDefinition
}

func definitionARN(region, account, family string, revision int) string {
	return fmt.Sprintf("arn:aws:ecs:%s:%s:task-definition/%s:%d", region, account, family, revision)
}

func clientException(format string, args ...any) *apiError {
	return newError(http.StatusBadRequest, "ClientException", format, args...)
}

func (s *Server) registerTaskDefinition(who caller, body []byte) (any, *apiError) {
	if err := who.require("ecs:RegisterTaskDefinition", "*"); err != nil {
		return nil, err
	}
	d, err := taskdef.Parse(body)
	if err != nil {
		return nil, clientException("%s", err)
	}
	if err := who.requirePassRole(d); err != nil {
		return nil, err
	}
	if err := who.requireTagging(len(d.Tags) > 0, who.arn("task-definition", d.Family+":*")); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addRevision(familyKey{who.account, who.region, d.Family}, d, who.callerARN()).result(), nil
}

// RegisterDefinition returns the revision of a task definition, and registers it if it is new.
func (s *Server) RegisterDefinition(account, region string, d *taskdef.Definition) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := familyKey{account, region, d.Family}
	for _, r := range s.definitions[key] {
		if r.Definition == d {
			return r.revision
		}
	}
	return s.addRevision(key, d, "arn:aws:iam::"+account+":root").revision
}

// addRevision adds the next revision of a family. s.mu must be held.
func (s *Server) addRevision(key familyKey, d *taskdef.Definition, by string) *registered {
	r := &registered{Definition: d, revision: len(s.definitions[key]) + 1, by: by, at: epoch{s.now()}}
	r.arn = definitionARN(key.region, key.account, d.Family, r.revision)
	s.definitions[key] = append(s.definitions[key], r)
	return r
}

// requireTagging returns an error if a request creates a resource with tags, and the caller lacks ecs:TagResource.
func (c caller) requireTagging(tagged bool, arn string) *apiError {
	if !tagged {
		return nil
	}
	return c.require("ecs:TagResource", arn)
}

// requirePassRole returns an error unless the caller may pass the roles in d to tasks (iam:PassRole).
func (c caller) requirePassRole(d *taskdef.Definition) *apiError {
	for _, role := range []string{d.TaskRoleARN, d.ExecutionRoleARN} {
		if role == "" {
			continue
		}
		if err := c.require("iam:PassRole", role); err != nil {
			return err
		}
	}
	return nil
}

type definitionResult struct {
	Definition map[string]any     `json:"taskDefinition"`
	Tags       []taskdef.KeyValue `json:"tags"`
}

// result returns the definition with the fields that the registration has added.
func (r *registered) result() definitionResult {
	d := map[string]any{}
	for key, value := range r.Document {
		if key != "tags" {
			d[key] = value
		}
	}
	d["taskDefinitionArn"], d["revision"], d["status"] = r.arn, r.revision, "ACTIVE"
	if r.inactive.Load() {
		d["status"] = "INACTIVE"
	}
	d["registeredAt"], d["registeredBy"] = r.at, r.by
	if _, ok := d["volumes"]; !ok {
		d["volumes"] = []string{}
	}
	return definitionResult{d, r.Tags}
}

type describeTaskDefinitionInput struct {
	Definition string   `json:"taskDefinition"`
	Include    []string `json:"include"`
}

func (s *Server) describeTaskDefinition(who caller, in describeTaskDefinitionInput) (any, *apiError) {
	if err := who.require("ecs:DescribeTaskDefinition", "*"); err != nil {
		return nil, err
	}
	r, err := s.findDefinition(who, in.Definition)
	if err != nil {
		return nil, err
	}
	result := r.result()
	if len(in.Include) == 0 {
		result.Tags = []taskdef.KeyValue{}
	}
	return result, nil
}

// deregisterTaskDefinition makes a revision inactive. Services that use it keep starting its tasks, also in a rollback.
func (s *Server) deregisterTaskDefinition(who caller, in struct{ TaskDefinition string }) (any, *apiError) {
	if err := who.require("ecs:DeregisterTaskDefinition", "*"); err != nil {
		return nil, err
	}
	if !strings.Contains(path.Base(in.TaskDefinition), ":") {
		return nil, clientException("Revision is missing")
	}
	r, err := s.findDefinition(who, in.TaskDefinition)
	if err != nil {
		return nil, err
	}
	r.inactive.Store(true)
	return map[string]any{"taskDefinition": r.result().Definition}, nil
}

// findDefinition returns the revision for ref: family for the latest active one, family:revision, or an ARN.
func (s *Server) findDefinition(who caller, ref string) (*registered, *apiError) {
	name := strings.TrimPrefix(ref, who.arn("task-definition", ""))
	family, revision, numbered := strings.Cut(name, ":")
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.definitions[familyKey{who.account, who.region, family}]
	n := len(all)
	for n > 0 && all[n-1].inactive.Load() {
		n--
	}
	if numbered {
		var err error
		if n, err = strconv.Atoi(revision); err != nil {
			n = 0
		}
	}
	if n < 1 || n > len(all) {
		return nil, clientException("Unable to describe task definition.")
	}
	return all[n-1], nil
}

// RunRequest is a task that a client requested with RunTask.
type RunRequest struct {
	Access
	Definition *taskdef.Definition
	Revision   int
	Cluster    string // name
	Region     string
	Zone       string // availability zone
	LaunchType string // "" for the default launch type
	Tags       map[string]string
	Group      string
	StartedBy  string

	overrides taskOverride // Definition has them already
}

// group returns the group of the task, as StartTask sets it.
func (r RunRequest) group() string { return cmp.Or(r.Group, "family:"+r.Definition.Family) }

// OnRunTask sets the function that runs tasks for the RunTask action. The function returns the ID from StartTask.
// Without a function, RunTask responds that there is no capacity.
func (s *Server) OnRunTask(run func(RunRequest) (id string, err error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runTasks = run
}

type runTaskInput struct {
	Cluster     string               `json:"cluster"`
	Definition  string               `json:"taskDefinition"`
	Count       *int                 `json:"count"`
	LaunchType  string               `json:"launchType"`
	Tags        []taskdef.KeyValue   `json:"tags"`
	Group       string               `json:"group"`
	StartedBy   string               `json:"startedBy"`
	Network     networkConfiguration `json:"networkConfiguration"`
	Exec        bool                 `json:"enableExecuteCommand"`
	ClientToken string               `json:"clientToken"` // makes repeated requests idempotent
	Overrides   taskOverride         `json:"overrides"`
	launchOptions
}

func (s *Server) runTask(who caller, in runTaskInput) (any, *apiError) {
	cluster, err := who.cluster(in.Cluster)
	if err != nil {
		return nil, err
	}
	d, err := s.findDefinition(who, in.Definition)
	if err != nil {
		return nil, err
	}
	if err := who.requireIn(cluster, "ecs:RunTask", d.arn); err != nil {
		return nil, err
	}
	definition, err := in.Overrides.apply(d.Definition)
	if err != nil {
		return nil, err
	}
	if err := who.requirePassRole(definition); err != nil {
		return nil, err
	}
	if d.inactive.Load() {
		return nil, invalidParameter("TaskDefinition is inactive")
	}
	if err := in.validate(in.LaunchType); err != nil {
		return nil, err
	}
	count := 1
	if in.Count != nil {
		count = *in.Count
	}
	if count < 1 || count > 10 {
		return nil, invalidParameter("count should be between 1 and 10.")
	}
	request := RunRequest{
		Definition: definition, Revision: d.revision, Cluster: cluster, Region: who.region, overrides: in.Overrides,
		LaunchType: in.LaunchType, Group: in.Group, StartedBy: in.StartedBy, Tags: map[string]string{},
	}
	request.Exec = in.Exec
	if in.PropagateTags == "TASK_DEFINITION" {
		addTags(request.Tags, d.Tags)
	}
	addTags(request.Tags, in.Tags)
	if err := who.requireTagging(len(request.Tags) > 0, who.arn("task", cluster+"/*")); err != nil {
		return nil, err
	}
	if in.managesTags() {
		request.Tags[clusterTag] = cluster
	}
	return s.idempotent(in.ClientToken, func() describeTasksResult { return s.runRequested(request, count, in.Network) }), nil
}

// failToPull starts tasks that stop because the image registry is unreachable.
func (s *Server) failToPull(request RunRequest, count int) describeTasksResult {
	result := describeTasksResult{Tasks: []taskDetail{}, Failures: []failure{}}
	for range count {
		spec := TaskSpec{
			Role: request.Definition.TaskRoleARN, Cluster: request.Cluster, Family: request.Definition.Family, Revision: request.Revision, Region: request.Region,
			Tags: request.Tags, Group: request.Group, StartedBy: request.StartedBy, Pending: true,
		}
		for _, c := range request.Definition.Containers {
			spec.Containers = append(spec.Containers, c.Name)
		}
		t, err := s.StartTask(spec)
		if err != nil {
			result.Failures = append(result.Failures, failure{Reason: err.Error()})
			continue
		}
		first := request.Definition.Containers[0]
		_ = s.SetContainer(t.ID, Container{Name: first.Name, Desired: Stopped, Known: Stopped, Reason: "CannotPullContainerError: pull image manifest has been retried 5 time(s): failed to resolve ref " +
			first.Image + ": failed to do request: dial tcp: i/o timeout"}) // the task exists, so there is no error
		s.BeginStop(t.ID, "Task failed to start", "TaskFailedToStart")
		s.StopTask(t.ID)
		s.mu.Lock()
		result.Tasks = append(result.Tasks, s.tasks[t.ID].detail())
		s.mu.Unlock()
	}
	return result
}

// idempotent calls run only for a new client token. For a repeated client token it returns the previous result.
func (s *Server) idempotent(token string, run func() describeTasksResult) describeTasksResult {
	if token == "" {
		return run()
	}
	s.running.Lock()
	defer s.running.Unlock()
	result, again := s.runResults[token]
	if !again {
		result = run()
		s.runResults[token] = result
	}
	return result
}

func addTags(to map[string]string, tags []taskdef.KeyValue) {
	for _, t := range tags {
		to[t.Key] = t.Value
	}
}

const capacityUnavailable = "Capacity is unavailable at this time. Please try again later or in a different availability zone"

// runRequested starts tasks, each in the zone of its subnets where the fewest of its group run.
func (s *Server) runRequested(request RunRequest, count int, network networkConfiguration) describeTasksResult {
	if network.withoutInternet() {
		return s.failToPull(request, count)
	}
	request.SecurityGroups = network.VPC.SecurityGroups
	s.mu.Lock()
	run := s.runTasks
	s.mu.Unlock()
	result := describeTasksResult{Tasks: []taskDetail{}, Failures: []failure{}}
	for range count {
		if run == nil {
			result.Failures = append(result.Failures, failure{Reason: "RESOURCE:CPU"})
			continue
		}
		if request.Zone = s.emptiestZone(request, network.zones(request.Region)); request.Zone == "" {
			result.Failures = append(result.Failures, failure{Reason: capacityUnavailable})
			continue
		}
		id, err := run(request)
		if err != nil {
			result.Failures = append(result.Failures, failure{Reason: err.Error()})
			continue
		}
		s.mu.Lock()
		if t := s.tasks[id]; t != nil { // it may have stopped, and be forgotten
			t.overrides = request.overrides
			detail := t.detail()
			detail.Tags = newKeyValues(request.Tags)
			result.Tasks = append(result.Tasks, detail)
		}
		s.mu.Unlock()
	}
	return result
}
