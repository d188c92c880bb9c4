package leave

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const maxFileBytes = 4 << 20

// entries is what the operator's files show of the calls in the mesh.
type entries struct {
	intentions []*configentry.Entry
	routing    []*configentry.Entry // routers, splitters and resolvers
	names      []configentry.Name
}

func readEntries(dirs []string) (*entries, error) {
	var all entries
	for _, dir := range dirs {
		if _, err := os.ReadDir(dir); err != nil {
			return nil, err
		}
		err := fs.WalkDir(os.DirFS(dir), ".", func(path string, file fs.DirEntry, err error) error {
			hidden := path != "." && strings.HasPrefix(filepath.Base(path), ".")
			switch extension := strings.ToLower(filepath.Ext(path)); {
			case err != nil:
				return err
			case hidden && file.IsDir():
				return fs.SkipDir
			case hidden, file.IsDir(), extension != ".hcl" && extension != ".json":
				return nil
			}
			return all.add(filepath.Join(dir, path))
		})
		if err != nil {
			return nil, err
		}
	}
	return &all, nil
}

func (all *entries) add(path string) error {
	text, err := lictor.ReadBounded(path, maxFileBytes)
	if err != nil {
		return err
	}
	parsed, err := config.EntryText(text)
	if err != nil {
		return fmt.Errorf("%s is not a config entry: %w", path, err)
	}
	switch e := parsed.Entry; {
	case e.ServiceIntentions != nil:
		all.intentions = append(all.intentions, e)
	case e.ServiceRouter != nil, e.ServiceSplitter != nil, e.ServiceResolver != nil:
		all.routing = append(all.routing, e)
	case e.ProxyDefaults != nil:
		all.names = append(all.names, e.ProxyDefaults.Names...)
	}
	return nil
}

// isNamed reports whether a name and a namespace of a file can mean a service. A file without a namespace gets it from a flag or a token.
func (s *service) isNamed(name, namespace string) bool {
	own := s.mesh.Service
	inNamespace := namespace == "" || namespace == "*" || strings.EqualFold(namespace, cmp.Or(own.Namespace, "default"))
	return inNamespace && (name == "*" || strings.EqualFold(name, own.Name))
}

// namesOf returns the names that lead to a service.
func (all *entries) namesOf(s *service) []configentry.Name {
	return slices.DeleteFunc(slices.Clone(all.names), func(n configentry.Name) bool { return !s.isNamed(n.Service, n.Namespace) })
}

// mayCall reports whether the old tasks of caller can have calls to those of called. In doubt they can. Names do not rule a call out,
// since a route can lead from a name to any service.
func (all *entries) mayCall(caller, called *service) bool {
	settings := caller.mesh
	hasProxyForCalls := len(settings.Names.Ports) > 0 || len(settings.Proxy.Upstreams) > 0 || settings.Transparent()
	isUpstream := slices.ContainsFunc(settings.Proxy.Upstreams, func(u ecsconfig.Upstream) bool {
		return called.isNamed(u.DestinationName, u.DestinationNamespace)
	})
	serves := called.mesh.Service.Port != 0
	return caller != called && hasProxyForCalls && serves && (isUpstream || all.mayAllow(caller, called))
}

// mayAllow returns false only if called has enforced intentions of its own, and none of them or of the wildcards allows caller.
func (all *entries) mayAllow(caller, called *service) bool {
	enforced := false
	for _, e := range all.intentions {
		if !called.isNamed(e.Name, e.Namespace) {
			continue
		}
		allows := slices.ContainsFunc(e.ServiceIntentions.Sources, func(source configentry.Source) bool {
			return caller.isNamed(source.Name, source.Namespace) && !strings.EqualFold(string(source.Action), "deny")
		})
		if allows || strings.EqualFold(string(e.ServiceIntentions.Mode), string(configentry.Audit)) {
			return true
		}
		enforced = enforced || e.Name != "*"
	}
	return !enforced
}
