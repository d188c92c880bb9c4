package importconsul

import (
	"slices"
	"testing"
)

func TestMerge_TaskRolesCountAsRoles(t *testing.T) {
	method := &object{ref: ref{kind: kindAuthMethod, id: "m"}}
	o := (&part{in: "Config", name: "TaskRoles", value: map[string]any{}}).object(method, digest{})
	got := grantsByMethod(map[ref]*object{o.ref: o}, func(*object) bool { return true })[method.ref].roles
	if want := []string{"the tagged and listed roles"}; !slices.Equal(got, want) {
		t.Errorf("grantsByMethod() has the roles %q, want %q", got, want)
	}
}
