package leave

import (
	"cmp"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const maxFileBytes = 4 << 20

// entries is what the operator's files show of the calls in the mesh.
type entries struct {
	rules []*configentry.Entry // intentions, routers, splitters and resolvers
	names []configentry.Name
	// implied has the host names that a service has only because services.yaml lists it.
	implied map[string]bool
}

func openDirs(paths []string) (dirs []*meshdir.Dir, _ error) {
	for _, path := range paths {
		if _, err := os.ReadDir(path); err != nil {
			return nil, err
		}
		d, err := meshdir.Open(path, io.Discard)
		if err != nil {
			return nil, err
		}
		dirs = append(dirs, d)
	}
	return dirs, nil
}

// readEntries reads directories for the services that leave, or for none.
func readEntries(dirs []*meshdir.Dir, services []*service) (*entries, error) {
	all := &entries{implied: map[string]bool{}}
	for _, d := range dirs {
		for i, scope := range scopesFor(d, services) {
			c, err := d.Read(scope, tenancy.Default)
			if err != nil {
				return nil, err
			}
			all.addRules(c)
			if i == 0 {
				all.addNames(c)
			}
		}
	}
	return all, nil
}

// scopesFor returns where a directory may have been applied: its files can get their scope from a flag or a token. A services.yaml
// describes one namespace, which is that with most of its services.
func scopesFor(d *meshdir.Dir, services []*service) []tenancy.Scope {
	counts := map[tenancy.Scope]int{}
	for _, s := range services {
		if d.Services == nil || d.Services.Service(s.id().Name) != nil {
			counts[s.id().Scope]++
		}
	}
	scopes := slices.SortedFunc(maps.Keys(counts), func(a, b tenancy.Scope) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Partition, b.Partition))
	})
	switch {
	case len(scopes) == 0:
		return []tenancy.Scope{tenancy.Default}
	case d.Services != nil:
		return scopes[:1]
	}
	return scopes
}

func (all *entries) addRules(c *meshdir.Contents) {
	for _, e := range c.Entries {
		if e.ServiceIntentions != nil || e.ServiceRouter != nil || e.ServiceSplitter != nil || e.ServiceResolver != nil {
			all.rules = append(all.rules, e.Entry)
		}
	}
	for _, s := range c.Uncalled { // without an entry, any service would count as its caller
		all.rules = append(all.rules, &configentry.Entry{
			Kind: configentry.KindServiceIntentions, Name: s.Name, Scope: c.Scope, ServiceIntentions: &configentry.ServiceIntentions{},
		})
	}
}

func (all *entries) addNames(c *meshdir.Contents) {
	written := map[string]bool{}
	for _, e := range c.Written {
		if e.ProxyDefaults != nil {
			for _, n := range e.ProxyDefaults.Names {
				written[n.Name] = true
			}
		}
	}
	for _, e := range c.Entries {
		if e.ProxyDefaults != nil {
			for _, n := range e.ProxyDefaults.Names {
				all.names = append(all.names, n)
				all.implied[n.Name] = !written[n.Name] && n.Name == n.Service
			}
		}
	}
}

// namesOf returns the names that lead to a service.
func (all *entries) namesOf(s *service) []configentry.Name {
	return filter(all.names, func(n configentry.Name) bool { return s.isAmong(n.Destination("")) })
}

// hasStatedName reports whether the team has chosen a host name for the port of an entry.
func (all *entries) hasStatedName(n configentry.Name) bool {
	return slices.ContainsFunc(all.names, func(o configentry.Name) bool {
		return !all.implied[o.Name] && o.Destination("") == n.Destination("") && o.Port == n.Port
	})
}
