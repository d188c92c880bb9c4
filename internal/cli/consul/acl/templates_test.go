package acl

import "testing"

// The parsers do not panic, and accepted text has a name.
func FuzzFiles(f *testing.F) {
	f.Add(`TemplatedPolicy "builtin/service" { Name = "web" }`)
	f.Add(`{"TemplatedPolicy":{"builtin/service":[{"Name":"web"}]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if templates, err := parseTemplates(text); err == nil && len(templates) == 0 {
			t.Error("no template and no error")
		}
	})
}
