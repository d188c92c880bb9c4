package leave

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/model/configentry"
)

const maxFileBytes = 4 << 20

// entries is what the operator's files show of the calls in the mesh.
type entries struct {
	rules []*configentry.Entry // intentions, routers, splitters and resolvers
	names []configentry.Name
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
	case e.ServiceIntentions != nil, e.ServiceRouter != nil, e.ServiceSplitter != nil, e.ServiceResolver != nil:
		all.rules = append(all.rules, e)
	case e.ProxyDefaults != nil:
		_ = e.Normalize() // only for the letter case; the servers validate entries
		all.names = append(all.names, e.ProxyDefaults.Names...)
	}
	return nil
}

// namesOf returns the names that lead to a service.
func (all *entries) namesOf(s *service) []configentry.Name {
	return filter(all.names, func(n configentry.Name) bool { return s.isAmong(n.Destination("")) })
}
