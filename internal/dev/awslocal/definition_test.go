package awslocal

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

func TestTaskDefinition_RegisteredAndDescribed(t *testing.T) {
	s := start(t, Demo(), Options{})
	for revision := 1; revision <= 2; revision++ {
		var out struct{ TaskDefinition struct{ Revision int } }
		body := strings.ReplaceAll(definition, "512", map[int]string{1: "512", 2: "1024"}[revision])
		d, err := taskdef.Parse([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		if askJSON(t, s, demoKey, "ecs", "RegisterTaskDefinition", d.Document, &out); out.TaskDefinition.Revision != revision {
			t.Errorf("got revision %d, want %d", out.TaskDefinition.Revision, revision)
		}
	}
	for ref, memory := range map[string]string{
		"shop": "1024", "shop:1": "512", "arn:aws:ecs:us-west-2:123456789012:task-definition/shop:2": "1024",
	} {
		var out struct {
			TaskDefinition struct{ Memory, Status, RegisteredBy string }
			Tags           []taskdef.KeyValue
		}
		askJSON(t, s, demoKey, "ecs", "DescribeTaskDefinition", map[string]any{"taskDefinition": ref, "include": []string{"TAGS"}}, &out)
		if d := out.TaskDefinition; d.Memory != memory || d.Status != "ACTIVE" || len(out.Tags) != 1 {
			t.Errorf("%s: got %+v", ref, out)
		}
	}
	for _, ref := range []string{"", "other", "shop:0", "shop:3", "shop:x"} {
		refused(t, askJSON(t, s, demoKey, "ecs", "DescribeTaskDefinition", map[string]any{"taskDefinition": ref}, nil), "ClientException")
	}
	refused(t, askJSON(t, s, demoKey, "ecs", "RegisterTaskDefinition", map[string]any{"family": "f"}, nil), "ClientException")
}
