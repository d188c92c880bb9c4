package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/logging"
)

// startAWS starts a local AWS in this process, for the servers that start afterwards.
func startAWS(ctx context.Context) (*awslocal.Server, error) {
	a, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	if err != nil {
		return nil, err
	}
	if err := a.Start(ctx, ""); err != nil {
		return nil, err
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_STS": a.URL(), "AWS_ENDPOINT_URL_IAM": a.URL(), "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		if err := os.Setenv(name, value); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// measureLogins logs different tasks in, the same ones with each build.
func (b *bench) measureLogins(ctx context.Context) error {
	bodies := make([][]byte, loginsEach*b.rounds)
	for i := range bodies {
		bearer, err := taskBearer(ctx, b.aws)
		if err != nil {
			return err
		}
		body, err := json.Marshal(map[string]string{"AuthMethod": "ecs", "BearerToken": bearer.Reveal()})
		if err != nil {
			return err
		}
		bodies[i] = requestAs("", http.MethodPost, "/v1/acl/login", string(body))
	}
	for _, s := range b.sides {
		for _, write := range [][2]string{
			{"/v1/acl/auth-method", fmt.Sprintf(`{"Name":"ecs","Type":"aws-iam","Config":{"BoundIAMPrincipalARNs":["arn:aws:iam::%s:role/consul-ecs/*"],
				"EnableIAMEntityDetails":true,"IAMEntityTags":["consul.hashicorp.com.service-name"]}}`, awslocal.DemoAccount)},
			{"/v1/acl/binding-rule", `{"AuthMethod":"ecs","BindType":"service","BindName":"${entity_tags.consul.hashicorp.com.service-name}"}`},
		} {
			if _, err := s.server.call(http.MethodPut, write[0], write[1], nil); err != nil {
				return err
			}
		}
	}
	round := make([]int, len(b.sides))
	return b.alternate(func(i int, s *side) error {
		now := bodies[loginsEach*round[i]:][:loginsEach]
		round[i]++
		return s.server.while("login", func() error {
			before, err := s.server.cpu()
			if err != nil {
				return err
			}
			if err := each(ctx, s.server.addr, readers, len(now), func(c *conn, i int) error {
				_, err := c.send(now[i])
				return err
			}); err != nil {
				return err
			}
			after, err := s.server.cpu()
			s.add("login", float64((after-before).Microseconds())/loginsEach)
			return err
		})
	})
}

// taskBearer starts a task and returns its bearer token.
func taskBearer(ctx context.Context, a *awslocal.Server) (logging.Secret, error) {
	const region = "us-west-2"
	task, err := a.StartTask(awslocal.TaskSpec{Role: "arn:aws:iam::" + awslocal.DemoAccount + ":role/consul-ecs/web", Region: region})
	if err != nil {
		return "", err
	}
	resp, err := http.Get(task.CredentialsURI)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var keys struct{ AccessKeyId, SecretAccessKey, Token string }
	if err := json.NewDecoder(resp.Body).Decode(&keys); err != nil {
		return "", err
	}
	return awsiam.NewBearerToken(ctx, awsiam.BearerInput{
		Region: region, IncludeEntity: true,
		AccessKeyID: keys.AccessKeyId, SecretAccessKey: logging.Secret(keys.SecretAccessKey), SessionToken: logging.Secret(keys.Token),
	})
}
