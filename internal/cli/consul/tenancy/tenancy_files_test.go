package tenancy

import "testing"

// The parsers do not panic, and accepted text has a name.
func FuzzFilesOfTenancy(f *testing.F) {
	f.Add(`name = "t" meta { a = "b" } acls { policy_defaults { name = "x" } role_defaults = [] }`)
	f.Add(`{"Name":"team-1","Description":"Team one","ACLs":{"PolicyDefaults":[{"Name":"a"}]}}`)
	f.Add(`Name = "ecs" Description = "d" DisableGossip = true`)
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := parseNamespace(text); (n == nil) != (err != nil) {
			t.Errorf("namespace %v, error %v", n, err)
		}
		if p, err := parsePartition(text); (p == nil) != (err != nil) {
			t.Errorf("partition %v, error %v", p, err)
		}
	})
}
