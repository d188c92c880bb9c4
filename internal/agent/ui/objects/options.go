package objects

import (
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// maxOptions is the maximum number of check boxes of a field. With more objects, their names have to be typed.
const maxOptions = 500

// withOptions offers the names of existing objects for a field. Selected names come first. Without permission for the
// list, or with too many objects, the field is unchanged.
func withOptions(f field, names []string, err error) field {
	selected := strings.Split(f.Value, "\n")
	for _, name := range selected {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name) // of another scope, or deleted
		}
	}
	if err != nil || len(names) == 0 || len(names) > maxOptions {
		return f
	}
	slices.Sort(names)
	slices.SortStableFunc(names, func(a, b string) int {
		return rankOf(slices.Contains(selected, a)) - rankOf(slices.Contains(selected, b))
	})
	f.Options, f.Lines, f.Note = names, 0, ""
	return f
}

func rankOf(selected bool) int {
	if selected {
		return 0
	}
	return 1
}

func policyNames(r *frame.Request) ([]string, error) {
	all, _, err := r.Client.ACL().PolicyList(nil)
	return namesOf(all, func(p *api.ACLPolicyListEntry) string { return p.Name }), err
}

func roleNames(r *frame.Request) ([]string, error) {
	all, _, err := r.Client.ACL().RoleList(nil)
	return namesOf(all, func(p *api.ACLRole) string { return p.Name }), err
}

func namesOf[T any](all []T, name func(T) string) []string {
	names := make([]string, len(all))
	for i, one := range all {
		names[i] = name(one)
	}
	return names
}
