package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
)

// subnets are those of the default VPC of the local AWS, by the letter of their availability zone.
var subnets = map[string]string{"a": "subnet-0defa017000000001", "b": "subnet-0defa017000000002"}

// ecsService is a service of the local ECS, which keeps a number of tasks running.
type ecsService struct {
	w       *dataplaneWorld
	client  *ecs.Client
	cluster *string
	name    *string
}

// createService creates a service with a task in each of the zones.
func (w *dataplaneWorld) createService(t *testing.T, d *taskdef.Definition, zones ...string) *ecsService {
	t.Helper()
	s := &ecsService{w: w, cluster: aws.String(w.ecsCluster), name: aws.String(d.Family), client: ecs.New(ecs.Options{
		Region: region, BaseEndpoint: aws.String(w.aws.URL()), Credentials: awscredentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	})}
	var definition ecs.RegisterTaskDefinitionInput
	text, err := json.Marshal(d)
	if err = errors.Join(err, json.Unmarshal(text, &definition)); err != nil {
		t.Fatal(err)
	}
	registered, err := s.client.RegisterTaskDefinition(w.ctx, &definition)
	if err != nil {
		t.Fatal(err)
	}
	network := &types.AwsVpcConfiguration{AssignPublicIp: types.AssignPublicIpEnabled}
	for _, zone := range zones {
		network.Subnets = append(network.Subnets, subnets[zone])
	}
	if _, err := s.client.CreateService(w.ctx, &ecs.CreateServiceInput{
		Cluster: s.cluster, ServiceName: s.name, TaskDefinition: registered.TaskDefinition.TaskDefinitionArn, DesiredCount: aws.Int32(int32(len(zones))),
		NetworkConfiguration: &types.NetworkConfiguration{AwsvpcConfiguration: network},
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, task := range s.tasks(t, "") {
			explain(t, task, dataplaneContainers...)
		}
	})
	return s
}

// scale changes the number of tasks.
func (s *ecsService) scale(t *testing.T, count int32) {
	t.Helper()
	if _, err := s.client.UpdateService(s.w.ctx, &ecs.UpdateServiceInput{Cluster: s.cluster, Service: s.name, DesiredCount: &count}); err != nil {
		t.Fatal(err)
	}
}

// tasks returns the tasks that are to run in an availability zone, or in all of them for "".
func (s *ecsService) tasks(t *testing.T, zone string) (all []*taskrun.Task) {
	t.Helper()
	ctx := context.WithoutCancel(s.w.ctx) // it has ended when cleanups run
	listed, err := s.client.ListTasks(ctx, &ecs.ListTasksInput{Cluster: s.cluster, ServiceName: s.name})
	if err != nil {
		t.Fatal(err)
	}
	if len(listed.TaskArns) == 0 {
		return nil
	}
	described, err := s.client.DescribeTasks(ctx, &ecs.DescribeTasksInput{Cluster: s.cluster, Tasks: listed.TaskArns})
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range described.Tasks {
		if task := s.w.runner.Task(path.Base(*d.TaskArn)); task != nil && strings.HasSuffix(*d.AvailabilityZone, zone) {
			all = append(all, task)
		}
	}
	return all
}

// host returns the host name of the task that runs in an availability zone.
func (s *ecsService) host(t *testing.T, zone string) string {
	t.Helper()
	var all []*taskrun.Task
	s.w.until(t, "a task runs in zone "+zone, func() error {
		if all = s.tasks(t, zone); len(all) != 1 {
			return fmt.Errorf("%d tasks", len(all))
		}
		return nil
	})
	return awslocal.Hostname(all[0].IPv4, region)
}
