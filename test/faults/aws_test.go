//go:build ci || release

package faults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/ecstask"
)

// startAWS starts a local AWS. Agents need awsEnv to use it.
func startAWS(t *testing.T, roles ...awslocal.Role) *awslocal.Server {
	t.Helper()
	fixture := awslocal.Demo()
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, roles...)
	aws, err := awslocal.New(fixture, awslocal.Options{})
	must(t, err)
	must(t, aws.Start(t.Context(), "127.0.0.1:0"))
	t.Cleanup(func() { _ = aws.Close() })
	return aws
}

func awsEnv(aws *awslocal.Server) []string {
	return []string{"AWS_ENDPOINT_URL_STS=" + aws.URL(), "AWS_ENDPOINT_URL_IAM=" + aws.URL(), "AWS_EC2_METADATA_DISABLED=true"}
}

// signVariable makes the test binary print a bearer token for the server ID that it has. The AWS SDK reads its settings from the
// environment, which parallel tests share.
const signVariable = "LICTOR_TEST_SIGN"

// bearers starts a task of web. It returns the task's ID, and a function that creates its bearer tokens.
func bearers(t *testing.T, aws *awslocal.Server, serverID string) (taskID string, sign func() string) {
	t.Helper()
	task, err := aws.StartTask(awslocal.TaskSpec{Role: ecstask.RolePath + "web", Cluster: "shop", Region: ecstask.Region})
	must(t, err)
	return task.ID, func() string {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(awsEnv(aws), "HOME="+t.TempDir(), "AWS_CONTAINER_CREDENTIALS_FULL_URI="+task.CredentialsURI, signVariable+"="+serverID)
		cmd.Stderr = t.Output()
		token, err := cmd.Output()
		must(t, err)
		return string(token)
	}
}

func printBearer(serverID string) (exitCode int) {
	input := awsiam.BearerInput{Region: ecstask.Region, IncludeEntity: true, ServerIDHeaderValue: serverID}
	token, err := awsiam.NewBearerToken(context.Background(), input)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	fmt.Print(token.Reveal())
	return 0
}
