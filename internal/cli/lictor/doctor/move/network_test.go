package move

import (
	"encoding/json"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
)

// EC2 can return the interface of a new task only in the last response. The other members of its groups were then not requested.
func TestNetwork_LateInterface(t *testing.T) {
	const described = `{"taskArn": "task/new", "attachments": [{"details": [{"name": "networkInterfaceId", "value": "eni-1"}]}]}`
	var task inspect.Task
	if err := json.Unmarshal([]byte(described), &task); err != nil {
		t.Fatal(err)
	}
	proxy := &api.AgentService{Meta: map[string]string{"task-id": "new"}, Proxy: &api.AgentServiceConnectProxyConfig{LocalServicePort: 80}}
	service := facts.ImportedService{Tasks: []*inspect.Task{&task}, Proxies: []*api.ServiceEntry{{Service: proxy}}}
	f := &facts.Facts{Move: facts.Of(facts.Move{Services: []facts.ImportedService{service}}, nil)}
	f.ECS.Definitions = map[string]facts.Read[*inspect.Definition]{task.TaskDefinitionARN: facts.Of(&inspect.Definition{}, nil)}

	var complete inspect.Network
	complete.Add(inspect.NetworkInterface{ID: "eni-1", Groups: []string{"sg-1"}})
	complete.SetGroup(inspect.SecurityGroup{ID: "sg-1"})
	f.Network.Members = facts.Of(complete, nil)
	for late, first := range map[bool]inspect.Network{false: complete, true: {}} {
		f.Network.EC2 = facts.Of(first, nil)
		m := newState(f)
		if err := m.unreadGroups(m.services[0]); (err != nil) != late {
			t.Errorf("with late = %t, unreadGroups() = %v, want an error only for a late interface", late, err)
		}
	}
}
