package acceptance

import (
	"encoding/json"
	"fmt"
	"path"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"

	"github.com/lictor/lictor/internal/lib/awsapi"
)

func deploymentCalls(t *trial) {
	s := t.start(meshServer("deployed"), withTasks(2), t.behindBalancer(appContainer, appPort))
	urls := []string{meshURL("deployed"), t.target().URL}
	caller := t.startCaller(meshCaller(client(urls...)))
	wantCallsSurviveDeployment(t, s, caller, hello("deployed"), urls...)
}

func wantCallsSurviveDeployment(t *trial, s, caller *service, response string, urls ...string) {
	first := map[string]int{}
	for _, url := range urls {
		first[url] = caller.awaitResponse(url, response)
	}

	t.replaceTasks(func() { s.redeploy() }, s)
	for _, url := range urls {
		caller.wantNoFailure(url, first[url])
	}
}

// restarting returns a server that exits once, after the least time for which ECS restarts a container.
func restarting() object {
	c := withVolume(application(
		"if [ ! -e "+volumePath+"/ran ]; then", serve("before"), "touch "+volumePath+"/ran", "sleep 70", "exit 1", "fi",
		serve("after"), "sleep 5", printFact("RestartCount", "curl -s $ECS_CONTAINER_METADATA_URI_V4 | jq .RestartCount"),
	), false)
	c["restartPolicy"] = object{"enabled": true, "restartAttemptPeriod": 60}
	c["linuxParameters"] = object{"initProcessEnabled": true} // as the servers have
	return c
}

func restartedContainer(t *trial) {
	const name = "restarted"
	s := t.newService("")
	t.must(s.create(definition{containers: []object{restarting()}, mesh: name}))
	task := s.awaitTask()
	caller := t.startCaller(meshCaller(client(meshURL(name))))

	s.wantFact("RestartCount", "1")
	caller.awaitResponse(meshURL(name), hello("after"))
	t.await("the task is healthy again", func() error {
		task = t.current(task)
		if *task.DesiredStatus != "RUNNING" {
			t.fatalf("ECS has stopped the task: %s", aws.ToString(task.StoppedReason))
		}
		return expect(task.HealthStatus == types.HealthStatusHealthy, "it is %s", task.HealthStatus)
	})
}

// restartedExecAgent only reports what follows the restart. Users report that the agent can be lost, and lictor connect tries the
// next server.
func restartedExecAgent(t *trial) {
	task := awaitRestartWithAgent(t)
	t.pause(schedulerTime) // Session Manager does not notice at once that an agent has gone, or is back
	reportAgent(t, task)
}

func awaitRestartWithAgent(t *trial) types.Task {
	s := t.newService("")
	t.must(s.create(plain(restarting()), func(in *ecs.CreateServiceInput) { in.EnableExecuteCommand = true }))
	task := t.awaitStatus(s.awaitTask(), "RUNNING")
	t.awaitWithin(2*time.Minute, "Session Manager reaches the container", func() error { return t.openSession(task) })

	s.wantFact("RestartCount", "1")
	return task
}

func reportAgent(t *trial, task types.Task) {
	if err := t.openSession(task); err != nil {
		t.must(t.ctx.Err())
		t.notef("it does not reach the restarted container: %v", err)
		return
	}
	t.notef("it reaches the restarted container")
}

// openSession starts a session to the only container of a task, and ends it.
func (t *trial) openSession(task types.Task) error {
	in := object{
		"Target":       "ecs:" + t.Cluster + "_" + path.Base(*task.TaskArn) + "_" + aws.ToString(t.current(task).Containers[0].RuntimeId),
		"DocumentName": "AWS-StartPortForwardingSession", "Parameters": object{"portNumber": []string{fmt.Sprint(appPort)}},
	}
	var out struct{ SessionID string }
	if err := t.call("ssm", "", awsapi.SSM+"StartSession", in, &out); err != nil {
		return err
	}
	return t.call("ssm", "", awsapi.SSM+"TerminateSession", object{"SessionId": out.SessionID}, new(any))
}

func metricLines(t *trial) { awaitLoggedRequests(t, "logged") }

// awaitLoggedRequests calls a new service, and returns the sum of Requests in its lines for CloudWatch once that is not 0.
func awaitLoggedRequests(t *trial, name string) (requests float64) {
	s := t.start(meshServer(name))
	t.startCaller(meshCaller(client(meshURL(name)))).awaitResponse(meshURL(name), hello(name))
	t.awaitWithin(5*time.Minute, "the sidecar logs its calls", func() error {
		requests = 0
		lines := t.logLines(t.LogGroup, s.name+"/"+sidecarContainer, "CloudWatchMetrics")
		for _, line := range lines {
			var values struct{ Requests float64 }
			if err := json.Unmarshal([]byte(line), &values); err != nil {
				t.fatalf("the line %q is no JSON: %v", line, err)
			}
			requests += values.Requests
		}
		return expect(requests > 0, "it has logged %d lines without a request", len(lines))
	})
	t.notef("%v requests logged", requests)
	return requests
}

func metrics(t *trial) {
	const name = "measured"
	logged := awaitLoggedRequests(t, name)
	t.await("CloudWatch has the logged requests", func() error {
		var out struct{ Datapoints []struct{ Sum float64 } }
		t.must(t.cli(t.ctx, &out, "cloudwatch", "get-metric-statistics", "--namespace", "Lictor", "--metric-name", "Requests",
			"--statistics", "Sum", "--period", "60", "--start-time", timestamp(t.began), "--end-time", timestamp(time.Now().Add(time.Minute)),
			"--dimensions", "Name=Service,Value="+name, "Name=Namespace,Value=default", "Name=Partition,Value=default", "Name=Datacenter,Value=dc1"))
		sum := 0.0
		for _, point := range out.Datapoints {
			sum += point.Sum
		}
		return expect(sum >= logged, "it has %v of %v", sum, logged)
	})
}

func timestamp(at time.Time) string { return at.UTC().Format(time.RFC3339) }

func arm64(t *trial) {
	const name = "arm"
	app := application(serve(name), printFact("machine", "uname -m"))
	t.start(definition{containers: []object{app}, mesh: name, flags: []string{"-arch=arm64"}}).wantFact("machine", "aarch64")
	t.startCaller(meshCaller(client(meshURL(name)), "-arch=arm64", "-proxy=envoy")).awaitResponse(meshURL(name), hello(name))
}
