package acl

import (
	"strings"
	"testing"
)

func FuzzIdentities(f *testing.F) {
	for _, seed := range []string{"web", "web:dc1,dc2", "n1:dc1", ":", "a:b:c", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, arg string) {
		if ids, err := serviceIdentities([]string{arg}); err == nil {
			text := ids[0].ServiceName
			if ids[0].Datacenters != nil {
				text += ":" + strings.Join(ids[0].Datacenters, ",")
			}
			if text != arg {
				t.Errorf("service identity %q became %q", arg, text)
			}
		}
		if ids, err := nodeIdentities([]string{arg}); err == nil && ids[0].NodeName+":"+ids[0].Datacenter != arg {
			t.Errorf("node identity %q became %+v", arg, ids[0])
		}
	})
}
