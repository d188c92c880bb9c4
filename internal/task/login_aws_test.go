package task

import (
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// TestLogin_TokenSignedByAWS logs in with an account that does not issue signed tokens, and with one that does.
func TestLogin_TokenSignedByAWS(t *testing.T) {
	local, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	if err == nil {
		err = local.Start(t.Context(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	task, err := local.StartTask(awslocal.TaskSpec{Role: "web"})
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": local.URL(), "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": task.CredentialsURI,
	} {
		t.Setenv(name, value)
	}
	w := tasktest.New(t)
	w.Wanted = `{"Audience":"lictor:test"}`
	var sent []string
	w.Answer = func(_ *http.Request, body string) (int, any) {
		var login api.ACLLoginParams
		if err := json.Unmarshal([]byte(body), &login); err != nil {
			t.Error(err)
		}
		sent = append(sent, login.BearerToken)
		return http.StatusOK, api.ACLToken{SecretID: "made"}
	}
	servers, err := api.NewClient(&api.Config{Address: w.URL})
	if err != nil {
		t.Fatal(err)
	}
	request := loginRequest{method: "ecs", aws: awsiam.BearerInput{Region: "us-east-1", IncludeEntity: true, Self: &awsiam.CallerCache{}}, log: w.Logger()}
	login := func() {
		t.Helper()
		if _, err := request.login(t.Context(), servers); err != nil {
			t.Fatal(err)
		}
	}
	login()
	if !strings.HasPrefix(sent[0], "{") || !strings.Contains(w.Log.String(), "OutboundWebIdentityFederationDisabled") {
		t.Errorf("sent %.20s…; log:\n%s", sent[0], w.Log)
	}
	operator := iam.New(iam.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(local.URL()),
		Credentials: credentials.NewStaticCredentialsProvider(awslocal.DemoAccessKey, awslocal.DemoSecret, ""),
	})
	if _, err := operator.EnableOutboundWebIdentityFederation(t.Context(), &iam.EnableOutboundWebIdentityFederationInput{}); err != nil {
		t.Fatal(err)
	}
	login()
	login()
	if !strings.HasPrefix(sent[1], "eyJ") || sent[1] == sent[2] {
		t.Errorf("sent %.20s… and %.20s…", sent[1], sent[2])
	}
}
