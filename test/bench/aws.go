package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	region     = "us-east-1"
	ecsCluster = "bench"
	arnPrefix  = "arn:aws:ecs:" + region + ":" + awslocal.DemoAccount
	node       = arnPrefix + ":cluster/" + ecsCluster // in the catalog, for all tasks
	rolePath   = "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/"
	authMethod = "iam-ecs-service-token"
	serviceTag = "consul.hashicorp.com.service-name"
)

// startAWS starts a local AWS with a role for each service. This process and the servers use it for all AWS calls.
func (f *fleet) startAWS() (err error) {
	fixture := awslocal.Demo()
	account := &fixture.Accounts[0]
	for _, s := range slices.Concat([]*service{{name: callerName}, {name: calleeName}}, f.services, teamServices()) {
		account.Roles = append(account.Roles, awslocal.DemoServiceRole(s.name, s.name))
	}
	pairs := slices.Concat(meshPairs[1:], proxyPairs, allPathsServices(), allSidecarCaseServices(), allNamePairs())
	for _, p := range pairs {
		account.Roles = append(account.Roles, awslocal.DemoServiceRole(p.caller(), p.caller()), awslocal.DemoServiceRole(p.callee(), p.callee()))
	}
	if f.aws, err = awslocal.New(fixture, awslocal.Options{}); err != nil {
		return err
	}
	if err := f.aws.Start(f.ctx, ""); err != nil {
		return err
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_STS": f.aws.URL(), "AWS_ENDPOINT_URL_IAM": f.aws.URL(), "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_PROFILE": "",
	} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	images := map[string]taskrun.Image{image: {EntryPoint: []string{f.build.program("consul-ecs")}}}
	if baseline := f.build.against; baseline != nil {
		images[baselineImage] = taskrun.Image{EntryPoint: []string{baseline.program("consul-ecs")}}
	}
	f.ecs, err = taskrun.New(f.aws, taskrun.Options{Dir: f.dir, Images: images})
	return err
}

// role has the AWS credentials that the simulated tasks of a service share. The servers verify each login with AWS anyway.
type role struct {
	mu    sync.Mutex // guards input and its cache
	input *awsiam.BearerInput
}

// bearerToken returns a newly signed bearer token for a login as s.
func (f *fleet) bearerToken(s *service) (string, error) {
	s.role.mu.Lock()
	defer s.role.mu.Unlock()
	if s.role.input == nil {
		task, err := f.aws.StartTask(awslocal.TaskSpec{Role: rolePath + s.name, Cluster: ecsCluster, Region: region})
		if err != nil {
			return "", err
		}
		response := httptest.NewRecorder()
		f.aws.ServeHTTP(response, httptest.NewRequest(http.MethodGet, task.CredentialsURI, nil))
		var c struct{ AccessKeyID, SecretAccessKey, Token string }
		if err := json.Unmarshal(response.Body.Bytes(), &c); err != nil {
			return "", err
		}
		s.role.input = &awsiam.BearerInput{
			Region: region, IncludeEntity: true, Self: &awsiam.CallerCache{},
			AccessKeyID: c.AccessKeyID, SecretAccessKey: logging.Secret(c.SecretAccessKey), SessionToken: logging.Secret(c.Token),
		}
	}
	token, err := awsiam.NewBearerToken(f.ctx, *s.role.input)
	return token.Reveal(), err
}
