package controller

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// The task has neither a tag nor a container of the mesh, so only the cleanup knows it. The role is that of 0.3.0.
func TestDeployments_BesideTheCleanup(t *testing.T) {
	w, ecs := tasktest.New(t), newCluster(t)
	task, err := ecs.aws.StartTask(awslocal.TaskSpec{Role: "web", Cluster: "prod", Region: "us-west-2", Group: "service:web"})
	if err != nil {
		t.Fatal(err)
	}
	ecs.aws.SetFault("ecs:DescribeServices", awslocal.Fault{Status: http.StatusBadRequest, Code: "AccessDeniedException"})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w.Answer = func(r *http.Request, body string) (int, any) {
		switch {
		case r.URL.Path == "/v1/namespaces":
			return http.StatusNotFound, ""
		case r.Method == http.MethodGet:
			return http.StatusOK, []any{loginToken("runs", task.ID, clusterARN)}
		case r.URL.Path == "/v1/controller/deployments/"+clusterARN && strings.Contains(body, `"ecs:DescribeServices","Denied":true`):
			cancel()
		}
		return http.StatusOK, deployment.Orders{}
	}
	consul, err := serverlink.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, clusterARN: clusterARN, interval: time.Hour}
	if err := c.openAWS(ctx, "us-west-2"); err != nil {
		t.Fatal(err)
	}
	if err := c.reconcile(ctx); err != nil {
		t.Fatal(err)
	}
	c.run(ctx)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		t.Errorf("the servers got %q, want a report of the denied action", w.RequestList())
	}
}
