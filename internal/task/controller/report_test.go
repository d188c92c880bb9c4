package controller

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

func TestReport_RoundAndCrashLoop(t *testing.T) {
	w, ecs, reports := tasktest.New(t), newCluster(t), make(chan string, 2)
	for family, container := range map[string]string{"web": "consul-ecs-sidecar", "outsider": "app"} {
		for range 3 {
			task, err := ecs.aws.StartTask(awslocal.TaskSpec{
				Role: "web", Cluster: "prod", Region: "us-west-2", Family: family, Revision: 7, Group: "service:a", Containers: []string{container},
			})
			if err != nil {
				t.Fatal(err)
			}
			ecs.aws.BeginStop(task.ID, "Essential container in task exited", "EssentialContainerExited")
			ecs.aws.StopTask(task.ID)
		}
	}
	w.Answer = func(_ *http.Request, body string) (int, any) {
		reports <- body
		return http.StatusNotFound, "" // as Consul's servers
	}
	consul, err := serverlink.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger()}, consul: consul, tasks: ecs.ecs, clusterARN: clusterARN}
	c.report(t.Context(), errors.New(strings.Repeat("é", 1000)))
	c.report(t.Context(), nil)
	if len(reports) != 1 || !c.noReports {
		t.Fatalf("%d reports, noReports = %v, want one and true", len(reports), c.noReports)
	}
	var got ecsstatus.Report
	json.Unmarshal([]byte(<-reports), &got)
	loops := ecsstatus.CrashLoops(got.Failures, time.Now())
	if got.Validate() != nil || got.Error == "" || len(loops) != 1 || loops[0].Family != "web" || len(got.Failures) != 3 {
		t.Errorf("report = %+v, %v, want an error and the loop of web:7", got, got.Validate())
	}
}
