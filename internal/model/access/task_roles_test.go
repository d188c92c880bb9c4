package access

import (
	"fmt"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// trustingTagsAndPath returns two methods for tasks with the same trust, and a third that trusts only the path. The method "m" binds the
// service in a role's tag, and the method with the name second binds the service db for the role cart.
func trustingTagsAndPath(second string) Facts {
	path := []string{roles + "tasks/*"}
	config := listing(nil)
	config["BoundIAMPrincipalARNs"] = path
	config["TaskRoles"] = object{"a": object{"Cluster": "prod", "Accounts": []string{"arn:aws:iam::123456789012:root"}}}
	f := factsOf(typeIAM, config, rule("service", tagValue(taskrole.TagServiceName), ""))
	f.Methods = append(f.Methods,
		&authmethod.Method{Name: "clients", Type: typeIAM, Scope: tenancy.Default, Config: config},
		&authmethod.Method{Name: "path", Type: typeIAM, Scope: tenancy.Default, Config: object{"BoundIAMPrincipalARNs": path}})

	db := rule("service", "db", `entity_name == "cart"`)
	db.AuthMethod = second
	db.Scope = tenancy.Default
	f.Rules = append(f.Rules, &db)
	return f
}

func TestDerive_RuleForOneRoleOfPattern(t *testing.T) {
	response := func(arn, cluster string) []*authmethod.IAMEntity {
		return []*authmethod.IAMEntity{{ARN: roles + arn, Tags: map[string]string{taskrole.TagServiceName: "cart", taskrole.TagCluster: cluster}}}
	}
	token := []*acl.Token{{
		AuthMethod: "m", Scope: tenancy.Default, Principal: "task (cart)", ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "cart"}},
	}}
	for _, tc := range []struct {
		name, method string
		responses    []*authmethod.IAMEntity
		tokens       []*acl.Token
		listed       bool
		reported     bool
	}{
		{name: "trusted by its path", method: "clients", responses: response("tasks/cart", ""), reported: true},
		{name: "trusted by its tags", method: "clients", responses: response("cart", "prod"), reported: true},
		{name: "a token without a response of IAM", method: "clients", tokens: token, reported: true},
		{name: "a token without a response of IAM, and a rule for the path", method: "path", tokens: token, reported: true},
		{name: "tagged for another cluster", method: "clients", responses: response("cart", "test")},
		{name: "known to have another path", method: "path", responses: response("cart", "prod"), tokens: token},
		{name: "a token by the list", method: "path", tokens: token, listed: true},
		{name: "not known as a task's role", method: "clients"},
	} {
		f := trustingTagsAndPath(tc.method)
		f.IAMEntities = tc.responses
		f.Tokens = tc.tokens
		if tc.listed {
			f.Methods[0].Config["TaskRoles"].(object)["b"] = object{"Roles": map[string][]string{roles + "cart": {"cart"}}}
		}
		var want []string
		if tc.reported {
			want = []string{"task-role-writes-too-much cart"}
		}

		result, err := Derive(f)
		var got []string
		for _, found := range result.Tasks {
			got = append(got, fmt.Sprint(found.Code, " ", found.Name))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: Derive() = %q, %v, want %q", tc.name, got, err, want)
		}
	}
}
