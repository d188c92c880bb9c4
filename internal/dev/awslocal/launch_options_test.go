package awslocal

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestLaunchOptions_AcceptedOrNamed(t *testing.T) {
	s := newShop(t, Options{})
	const (
		common = `"taskDefinition": "shop", "platformVersion": "LATEST", "enableECSManagedTags": true, "placementConstraints": [],
			"capacityProviderStrategy": [{"capacityProvider": "FARGATE", "weight": 1}]`
		create = common + `, "serviceName": "shop", "desiredCount": 0, "schedulingStrategy": "REPLICA", "clientToken": "a",
			"tags": [{"key": "team", "value": "a"}], "serviceRegistries": [], "availabilityZoneRebalancing": "ENABLED"`
		update = `"service": "shop", `
	)
	for _, step := range []struct{ action, fields, want string }{
		{"CreateService", create, "runs without availabilityZoneRebalancing"},
		{"CreateService", create, `"propagateTags":"NONE"`},
		{"UpdateService", update + common + `, "propagateTags": "SERVICE"`, `"propagateTags":"SERVICE"`},
		{"UpdateService", update + `"deploymentController": {"type": "ECS"}`, `"platformVersion":"LATEST"`},
		{"DescribeServices", `"services": ["shop"], "include": ["TAGS"]`, `"key":"team"`},
		{"RunTask", common, `"key":"aws:ecs:clusterName"`},
		{"RunTask", common + `, "launchType": "EC2"`, "cannot both"},
		{"RunTask", common + `, "referenceId": "a"`, `local AWS does not support the field \"referenceId\"`},
		{"CreateService", common + `, "serviceName": "b", "schedulingStrategy": "DAEMON"`, "local AWS does not support schedulingStrategy"},
		{"UpdateService", update + `"serviceRegistries": [{}]`, "local AWS does not support serviceRegistries"},
		{"UpdateService", update + `"gatewayConnectors": [{"portName": "none"}]`, "portName(none) does not refer"},
		{"UpdateService", update + `"gatewayConnectors": [{"portName": "a"}, {"portName": "b"}]`, "at most one"},
		{"UpdateService", update + `"vpcLatticeConfigurations": [{"portName": "none"}]`, "portName(none) does not refer"},
		{"UpdateService", update + `"deploymentConfiguration": {"alarms": {"enable": true}}`, "local AWS does not support alarms"},
	} {
		got := askJSON(t, s.Server, demoKey, "ecs", step.action, json.RawMessage("{"+step.fields+"}"), nil)
		if !strings.Contains(got.body, step.want) {
			t.Errorf("%s {%s} = %s, want %s", step.action, step.fields, got.body, step.want)
		}
	}

	tags := make(chan map[string]string, 1)
	s.OnRunTask(func(r RunRequest) (string, error) {
		task, err := s.StartTask(TaskSpec{Role: "web", Region: r.Region, Group: r.Group, StartedBy: r.StartedBy, Tags: r.Tags})
		if err != nil {
			t.Error(err)
		}
		tags <- r.Tags
		return task.ID, err
	})
	if got := askJSON(t, s.Server, demoKey, "ecs", "UpdateService", json.RawMessage("{"+update+`"desiredCount": 1}`), nil); got.status != 200 {
		t.Fatal(got.body)
	}
	if got, want := fmt.Sprint(<-tags), "map[aws:ecs:clusterName:default aws:ecs:serviceName:shop team:a]"; got != want {
		t.Errorf("tags of the task = %s, want %s", got, want)
	}
}
