package acceptance

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	s3types "github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// The names of stacks are that of the servers with these suffixes. The first is also that of the servers in the stack.
const (
	planeStack   = "-cfn"
	serviceStack = "-cfn-web"
	shiftStack   = "-cfn-shift"
)

// retained matches what would keep the secrets, the keys, the bucket and the audit log after the stack.
var retained = regexp.MustCompile(`(?m)^ +DeletionPolicy: Retain.*\n`)

// ownTemplate returns one of our templates without retained resources. changes has pairs of a text and its replacement.
func ownTemplate(name string, changes ...string) (string, error) {
	content, err := readSource("cloudformation/" + name)
	if err != nil {
		return "", err
	}
	text := retained.ReplaceAllString(string(content), "")
	for i := 0; i < len(changes); i += 2 {
		if !strings.Contains(text, changes[i]) {
			return "", fmt.Errorf("%s no longer has %q", name, changes[i])
		}
		text = strings.ReplaceAll(text, changes[i], changes[i+1])
	}
	return text, nil
}

// serviceTemplate makes the changes to service.yaml that a user makes: for the name of the servers, the application and the subnets.
func serviceTemplate(servers, assignPublicIP string) (string, error) {
	return ownTemplate("service.yaml",
		"!ImportValue lictor-", "!ImportValue "+servers+"-",
		"/lictor/lictor/", "/lictor/"+servers+"/",
		"lictor.cluster, Value: lictor}", "lictor.cluster, Value: "+servers+"}",
		"Family: web", "Family: "+servers+"-web",
		"Image: !Ref Image\n", "Image: !Ref Image\n          EntryPoint: [lictor, demo-service, '0.0.0.0:8080']\n",
		"Subnets: !Ref Subnets\n", "Subnets: !Ref Subnets\n          AssignPublicIp: "+assignPublicIP+"\n",
	)
}

func ownTemplates(t *trial) {
	servers := t.Name + planeStack
	subnets := strings.Join(t.Subnets, ",")
	plane, err := ownTemplate("control-plane.yaml")
	t.must(err)
	t.createStack(planeStack, plane, map[string]string{
		"Name": servers, "Cluster": t.StackCluster, "Vpc": t.VPC, "Subnets": subnets, "AssignPublicIp": fmt.Sprint(t.PublicIP),
		"ConsulImage": t.Image, "ConsulEcsImage": t.SidecarImage, "Admins": t.callerARN(), "PermissionsBoundary": t.Boundary,
		"Servers": "1", "Cpu": "512", "Memory": "1024",
	})

	web, err := serviceTemplate(servers, string(t.assignPublicIP()))
	t.must(err)
	t.createStack(serviceStack, web, map[string]string{
		"Cluster": t.StackCluster, "Image": t.Image, "Subnets": subnets, "SecurityGroup": t.CheckGroup, "PermissionsBoundary": t.Boundary,
	})
	t.awaitOutput(apiGet+"'/v1/health/connect/web?passing'", `"DestinationServiceName"`, "-cluster", t.StackCluster, "-name", servers)

	t.must(t.deleteStack(t.ctx, serviceStack)) // now, since later checks need their part of the quota
	t.must(t.deleteStack(t.ctx, planeStack))
}

func stackRollsBack(t *trial) {
	s := t.newService("")
	template := func(definition string) string {
		network := object{"Subnets": t.Subnets, "SecurityGroups": []string{t.CheckGroup}, "AssignPublicIp": t.assignPublicIP()}
		return encode(object{"Resources": object{"Service": object{"Type": "AWS::ECS::Service", "Properties": object{
			"Cluster": t.Cluster, "ServiceName": s.name, "TaskDefinition": definition, "DesiredCount": 1, "LaunchType": "FARGATE",
			"NetworkConfiguration": object{"AwsvpcConfiguration": network},
		}}}})
	}
	good := s.register(plain(server("old")))
	t.createStack(shiftStack, template(good), nil)
	t.services = append(t.services, s)

	next := template(s.register(late()))
	deployment := s.awaitDeploymentBy(func() {
		t.must(t.cli(t.ctx, nil, "cloudformation", "update-stack", "--stack-name", t.Name+shiftStack, "--template-body", next))
	})
	s.record(deployment, sample.hasTwoTasks)
	t.must(t.stopDeployment(deployment))
	t.awaitStack(shiftStack, "UPDATE_ROLLBACK_COMPLETE")
	if now := *s.describe().TaskDefinition; now != good {
		t.fatalf("the service has the task definition %s, want %s", now, good)
	}
}

func (t *trial) createStack(suffix, template string, parameters map[string]string) {
	file := filepath.Join(t.workDir, t.Name+suffix+".template")
	t.must(os.WriteFile(file, []byte(template), 0o600))
	list := []object{}
	for name, value := range parameters {
		list = append(list, object{"ParameterKey": name, "ParameterValue": value})
	}
	t.must(t.cli(t.ctx, nil, "cloudformation", "create-stack", "--stack-name", t.Name+suffix, "--template-body", "file://"+file,
		"--parameters", encode(list), "--capabilities", "CAPABILITY_IAM", "--timeout-in-minutes", "15"))
	t.awaitStack(suffix, "CREATE_COMPLETE")
}

func (t *trial) awaitStack(suffix, want string) {
	stack := t.Name + suffix
	var status string
	t.awaitWithin(2*awaitTimeout, stack+" is "+want, func() error {
		var err error
		status, err = t.stackStatus(t.ctx, stack)
		t.must(err)
		return expect(!strings.HasSuffix(status, "_IN_PROGRESS"), "it is %s", status)
	})
	if status != want {
		var reasons []string
		t.must(t.cli(t.ctx, &reasons, "cloudformation", "describe-stack-events", "--stack-name", stack,
			"--query", "StackEvents[?ends_with(ResourceStatus, 'FAILED')].ResourceStatusReason"))
		t.fatalf("the stack %s is %s, want %s: %q", stack, status, want, reasons)
	}
}

// deleteStack deletes a stack if it exists. The first attempt fails if servers have written to its bucket, which they do until they stop.
func (s *session) deleteStack(ctx context.Context, suffix string) error {
	stack := s.Name + suffix
	var buckets []string
	err := s.cli(ctx, &buckets, "cloudformation", "describe-stack-resources", "--stack-name", stack,
		"--query", "StackResources[?ResourceType == 'AWS::S3::Bucket' && ResourceStatus != 'DELETE_COMPLETE'].PhysicalResourceId")
	if err != nil && strings.Contains(err.Error(), "does not exist") { // the code is ValidationError
		return nil
	}
	if err != nil {
		return err
	}
	if err := s.awaitUpdate(ctx, stack); err != nil {
		return err
	}

	attempt := func() error {
		if err := s.cli(ctx, nil, "cloudformation", "delete-stack", "--stack-name", stack); err != nil {
			return err
		}
		return s.cli(ctx, nil, "cloudformation", "wait", "stack-delete-complete", "--stack-name", stack)
	}
	if attempt() == nil {
		return nil
	}
	for _, bucket := range buckets {
		if err := s.emptyBucket(ctx, bucket); err != nil {
			return err
		}
	}
	return attempt()
}

func (s *session) stackStatus(ctx context.Context, stack string) (status string, err error) {
	err = s.cli(ctx, &status, "cloudformation", "describe-stacks", "--stack-name", stack, "--query", "Stacks[0].StackStatus")
	return status, err
}

// awaitUpdate waits while an update keeps a stack from being deleted.
func (s *session) awaitUpdate(ctx context.Context, stack string) error {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	for {
		status, err := s.stackStatus(ctx, stack)
		updating := strings.HasPrefix(status, "UPDATE_") && strings.HasSuffix(status, "_IN_PROGRESS")
		if !updating {
			return err
		}
		time.Sleep(pollInterval) // paces the requests to CloudFormation
	}
}

func (s *session) emptyBucket(ctx context.Context, bucket string) error {
	client := s.s3()
	for pages := s3.NewListObjectVersionsPaginator(client, &s3.ListObjectVersionsInput{Bucket: &bucket}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		var objects []s3types.ObjectIdentifier
		for _, version := range page.Versions {
			objects = append(objects, s3types.ObjectIdentifier{Key: version.Key, VersionId: version.VersionId})
		}
		for _, marker := range page.DeleteMarkers {
			objects = append(objects, s3types.ObjectIdentifier{Key: marker.Key, VersionId: marker.VersionId})
		}
		if len(objects) == 0 {
			continue
		}
		if _, err := client.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: &bucket, Delete: &s3types.Delete{Objects: objects}}); err != nil {
			return err
		}
	}
	return nil
}

// The local AWS has no CloudFormation, so only this test notices a change of the templates.
func TestTemplates_OwnNamesAndNothingRetained(t *testing.T) {
	const maxBody = 51200 // of CreateStack
	plane, err := ownTemplate("control-plane.yaml")
	if err != nil || strings.Contains(plane, "DeletionPolicy") || len(plane) > maxBody {
		t.Errorf("control-plane.yaml has %d bytes and %d times DeletionPolicy: %v", len(plane), strings.Count(plane, "DeletionPolicy"), err)
	}
	web, err := serviceTemplate("own", "ENABLED")
	if err != nil || strings.Contains(web, "lictor-") {
		t.Errorf("serviceTemplate() = %s, %v, want no import of the servers lictor", web, err)
	}
}
