package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

func TestController_DeregistersStoppedTasks(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(r *http.Request, _ string) (int, any) {
		of := func(id, task string) any { return map[string]any{"ID": id, "Meta": map[string]string{"task-id": task}} }
		switch ns := r.URL.Query().Get("ns"); {
		case r.URL.Path == "/v1/namespaces":
			return 200, []any{map[string]any{"Name": "default"}, map[string]any{"Name": "empty"}}
		case r.URL.Path == "/v1/catalog/node-services/"+clusterARN && ns == "default":
			return 200, map[string]any{"Services": []any{of("runs", "t1"), of("gone", "t2"), of("by hand", "")}}
		case strings.HasPrefix(r.URL.Path, "/v1/catalog/node-services/"):
			return 200, "null"
		case r.URL.Path == "/v1/acl/tokens":
			return 200, []any{}
		}
		return 200, true
	}
	config := w.Config(w.DataplaneConfig(""))
	consul, err := serverlink.ServerClient(config, "")
	if err != nil {
		t.Fatal(err)
	}
	c := &controller{Env: taskenv.Env{Log: w.Logger(), Config: config}, consul: consul, tasks: runningTasks{"t1"}, clusterARN: clusterARN}
	if err := c.reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := slices.DeleteFunc(w.RequestList(), func(request string) bool { return strings.HasPrefix(request, "GET") })
	if len(got) != 1 || !strings.HasPrefix(got[0], "PUT /v1/catalog/deregister") || !strings.Contains(got[0], `"ServiceID":"gone"`) || !strings.Contains(got[0], `"Namespace":"default"`) {
		t.Errorf("got %q", got)
	}
}

// A token gets its permissions from the binding rules at login. Accounts may log in only after all rules exist.
func TestController_RulesBeforeTrustedAccounts(t *testing.T) {
	const services, other = aclsetup.DefaultServiceMethod, "arn:aws:iam::999999999999:role/*"
	method := func(arns ...string) map[string]any {
		return map[string]any{"Name": services, "Type": "aws-iam", "Config": map[string]any{"BoundIAMPrincipalARNs": arns, "EnableIAMEntityDetails": true}}
	}
	service := map[string]any{"ID": "1", "AuthMethod": services, "BindType": "service", "BindName": "${entity_tags.consul.hashicorp.com.service-name}"}
	for name, c := range map[string]struct {
		agents bool
		method map[string]any
		rules  []map[string]any
		want   int // number of rules at the end
	}{
		"the first controller":                   {want: 5},
		"the first one, of tasks with agents":    {agents: true, want: 2},
		"beside another account":                 {method: method(other), rules: []map[string]any{service}, want: 5},
		"after one that ended in the middle":     {method: method("arn:aws:iam::000000000000:role/nobody"), rules: []map[string]any{{"ID": "2", "AuthMethod": services, "BindType": "role", "BindName": gatewayRole("mesh-gateway")}}, want: 5},
		"where an operator has rules of his own": {method: method(other), rules: []map[string]any{{"ID": "1", "AuthMethod": services, "BindType": "role", "BindName": "ours"}}, want: 5},
	} {
		t.Run(name, func(t *testing.T) {
			w := tasktest.New(t)
			methods, rules, trusted := map[string]map[string]any{}, c.rules, 0
			named := map[string]map[string]any{} // policies and roles
			if c.method != nil {
				methods[services] = c.method
			}
			w.Answer = func(r *http.Request, body string) (int, any) {
				var sent map[string]any
				_ = json.Unmarshal([]byte(body), &sent)
				of, isMethod := strings.CutPrefix(r.URL.Path, "/v1/acl/auth-method/")
				switch {
				case r.Method == http.MethodPut && strings.HasPrefix(r.URL.Path, "/v1/acl/auth-method"):
					if strings.Contains(body, "123456789012") {
						if trusted++; len(rules) != c.want {
							t.Errorf("%s trusts the account with %d rules: %s", sent["Name"], len(rules), body)
						}
					}
					methods[sent["Name"].(string)] = sent
				case r.Method == http.MethodPut && (strings.HasPrefix(r.URL.Path, "/v1/acl/policy") || strings.HasPrefix(r.URL.Path, "/v1/acl/role")):
					sent["ID"] = sent["Name"]
					named[sent["Name"].(string)] = sent
				case named[path.Base(r.URL.Path)] != nil:
					return 200, named[path.Base(r.URL.Path)]
				case r.Method == http.MethodPut && strings.HasPrefix(r.URL.Path, "/v1/acl/binding-rule/"):
					rules[len(rules)-1] = sent
				case r.Method == http.MethodPut && r.URL.Path == "/v1/acl/binding-rule":
					sent["ID"] = fmt.Sprint("rule-", len(rules))
					rules = append(rules, sent)
					if m := methods[services]; m != nil { // an operator changes the method at the same time
						m["Config"].(map[string]any)["WebIdentityIssuers"] = []any{"ours"}
					}
				case r.URL.Path == "/v1/acl/binding-rules":
					return 200, slices.DeleteFunc(slices.Clone(rules), func(rule map[string]any) bool { return rule["AuthMethod"] != r.URL.Query().Get("authmethod") })
				case r.URL.Path == "/v1/acl/policies":
					return 200, []any{}
				case isMethod && methods[of] != nil:
					return 200, methods[of]
				case r.Method == http.MethodGet && (isMethod || strings.HasPrefix(r.URL.Path, "/v1/acl/role/") || strings.HasPrefix(r.URL.Path, "/v1/acl/policy/")):
					return 404, "ACL not found"
				case strings.HasPrefix(r.URL.Path, "/v1/acl/token/"):
					return 200, map[string]any{"AccessorID": "anonymous"}
				}
				return 200, map[string]any{}
			}
			consul, err := serverlink.NewClient(api.DefaultConfig())
			if err != nil {
				t.Fatal(err)
			}
			in := taskenv.Env{Log: w.Logger(), Config: w.Config(w.DataplaneConfig("")), Task: &taskmeta.Task{}}
			if c.agents {
				in.Config = nil
			}
			if err := (&controller{Env: in, consul: consul, clusterARN: clusterARN}).setUp(t.Context()); err != nil {
				t.Fatal(err)
			}
			text := fmt.Sprint(methods)
			if trusted == 0 || !strings.Contains(text, "ours") || strings.Contains(text, "nobody") || c.method != nil && strings.Contains(fmt.Sprint(c.method), other) != strings.Contains(text, other) {
				t.Errorf("in the end: %s", text)
			}
		})
	}
}

func root() *command.Command {
	return &command.Command{Name: "consul-ecs", Sub: []*command.Command{ACLCommand(), Command()}}
}
