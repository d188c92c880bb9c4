package oidc

import (
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// The binding rules of nomad setup consul distinguish tokens of services and tasks by the presence of a claim.
func TestIdentity_MissingClaim(t *testing.T) {
	s := &settings{ClaimMappings: map[string]string{"nomad_service": "nomad_service", "nomad_namespace": "nomad_namespace"}}
	claims := &jwt.Claims{All: map[string]any{"nomad_namespace": "default"}}
	id, err := s.identity(claims)
	if err != nil {
		t.Fatal(err)
	}
	rules := []*authmethod.BindingRule{
		{BindType: "service", BindName: "${value.nomad_service}", Selector: `"nomad_service" in value`},
		{BindType: "role", BindName: "nomad-tasks-${value.nomad_namespace}", Selector: `"nomad_service" not in value`},
	}
	bound, err := authmethod.NewRules(&authmethod.Method{}, rules, id, nil).Bind(id, nil)
	if err != nil || len(bound.Services) != 0 || !slices.Equal(bound.Roles, []string{"nomad-tasks-default"}) {
		t.Errorf("a task gets %+v, %v", bound, err)
	}
	claims.All["nomad_service"] = "web"
	if id, err = s.identity(claims); err != nil {
		t.Fatal(err)
	}
	bound, err = authmethod.NewRules(&authmethod.Method{}, rules, id, nil).Bind(id, nil)
	if err != nil || len(bound.Roles) != 0 || !slices.Equal(bound.Services, []string{"web"}) {
		t.Errorf("a service gets %+v, %v", bound, err)
	}
}

// Claims with the same value for several users are not used.
func TestIdentity_SelectorForOneUser(t *testing.T) {
	claims := &jwt.Claims{Subject: "a1", All: map[string]any{"sub": "a1", "email": "alice@example.com", "department": "eng", "groups": []any{"eng", "ops"}}}
	for _, c := range []struct {
		mapped map[string]string
		want   string
		others bool // several users can have the same value
	}{
		{map[string]string{"department": "dept", "email": "mail", "sub": "id"}, `value.id == "a1"`, false},
		{map[string]string{"department": "dept", "email": "mail"}, `value.mail == "alice@example.com"`, true},
		{map[string]string{"department": "dept"}, `"eng" in list.groups and "ops" in list.groups and value.dept == "eng"`, true},
	} {
		id, err := (&settings{ClaimMappings: c.mapped, ListClaimMappings: map[string]string{"groups": "groups"}}).identity(claims)
		if err != nil {
			t.Fatal(err)
		}
		if got, others := id.ExactSelector(); got != c.want || others != "" != c.others {
			t.Errorf("%v: %s, and %q", c.mapped, got, others)
		}
	}
}
