package awslocal

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
)

const tasksTrust = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"ecs-tasks.amazonaws.com"},"Action":"sts:AssumeRole"}]}`

func TestTask_NewRole(t *testing.T) {
	s := start(t, Demo(), Options{})
	setAWS(t, s, operatorEnv())
	client := iam.NewFromConfig(sdkConfig(t))
	made, err := client.CreateRole(t.Context(), &iam.CreateRoleInput{
		RoleName: aws.String("new"), Path: aws.String("/consul-ecs/"), AssumeRolePolicyDocument: aws.String(tasksTrust),
		Tags: []types.Tag{{Key: aws.String("consul.hashicorp.com.service-name"), Value: aws.String("new")}},
	})
	if err != nil {
		t.Fatal(err)
	}
	task := startTask(t, s, TaskSpec{Role: aws.ToString(made.Role.Arn)})
	key, _ := keyOf(t, task)
	expect(t, ask(t, s, key, "iam", "Action=GetRole&Version=2010-05-08&RoleName=new"), 403, "AccessDenied")
	for _, policy := range []string{"other", "itself"} { // an additional policy does not remove permissions
		resource := map[string]string{"other": "arn:aws:iam::123456789012:role/other", "itself": aws.ToString(made.Role.Arn)}[policy]
		if _, err := client.PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{
			RoleName: aws.String("new"), PolicyName: aws.String(policy),
			PolicyDocument: aws.String(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"iam:GetRole","Resource":"` + resource + `"}}`),
		}); err != nil {
			t.Fatal(err)
		}
	}
	unused := func(permission string) (n int) {
		for _, one := range s.Unused(DemoAccount) {
			if strings.HasPrefix(one, permission+" ") {
				n++
			}
		}
		return n
	}
	if n := unused("role/new iam:GetRole"); n != 2 || unused("user/operator iam:CreateRole") != 0 {
		t.Errorf("unused: %q", s.Unused(DemoAccount))
	}
	expect(t, ask(t, s, key, "iam", "Action=GetRole&Version=2010-05-08&RoleName=new"), 200, "<Value>new</Value>")
	if n := unused("role/new iam:GetRole"); n != 1 { // in the policy for another role
		t.Errorf("unused: %q", s.Unused(DemoAccount))
	}

	_, err = client.CreateRole(t.Context(), &iam.CreateRoleInput{RoleName: aws.String("new"), AssumeRolePolicyDocument: aws.String(tasksTrust)})
	expectRefusal(t, err, "EntityAlreadyExists")
	for _, document := range []string{
		"{", `{"Version":"2012-10-17","Statement":[]}`, `{"Version":"2012-10-17","Version":"2012-10-17"}`,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"iam:GetRole","Resource":"*"}]}`,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:GetRole"}]}`,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:GetRole","Resource":"*","Condition":{}}]}`,
	} {
		_, err := client.PutRolePolicy(t.Context(), &iam.PutRolePolicyInput{RoleName: aws.String("new"), PolicyName: aws.String("p"), PolicyDocument: &document})
		expectRefusal(t, err, "MalformedPolicyDocument")
	}
}

func TestSecrets_Write(t *testing.T) {
	s := start(t, Demo(), Options{})
	client := secretsmanager.NewFromConfig(aws.Config{
		Region: "us-west-2", BaseEndpoint: aws.String(s.URL()),
		Credentials: credentials.NewStaticCredentialsProvider(DemoAccessKey, DemoSecret, ""),
	})
	name := aws.String("gossip")
	_, err := client.PutSecretValue(t.Context(), &secretsmanager.PutSecretValueInput{SecretId: name, SecretString: aws.String("a")})
	expectRefusal(t, err, "ResourceNotFoundException")
	if _, err := client.CreateSecret(t.Context(), &secretsmanager.CreateSecretInput{Name: name, SecretString: aws.String("a")}); err != nil {
		t.Fatal(err)
	}
	_, err = client.CreateSecret(t.Context(), &secretsmanager.CreateSecretInput{Name: name, SecretString: aws.String("b")})
	expectRefusal(t, err, "ResourceExistsException")
	if _, err := client.PutSecretValue(t.Context(), &secretsmanager.PutSecretValueInput{SecretId: name, SecretString: aws.String("c")}); err != nil {
		t.Fatal(err)
	}
	got, err := client.GetSecretValue(t.Context(), &secretsmanager.GetSecretValueInput{SecretId: name})
	if err != nil || aws.ToString(got.SecretString) != "c" {
		t.Errorf("got %v, %v", got, err)
	}
}
