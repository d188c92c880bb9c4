// Package meshdir reads a directory of config entries, with its services.yaml. Every command that works on such a directory uses it.
package meshdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

const maxDepth = 16 // of directories; ends a cycle of symbolic links

// Dir is a directory whose entries are not read yet, since their scope depends on the token.
type Dir struct {
	Paths    []string           // of its entries
	Services *servicesfile.File // nil without one
}

// Open lists the files at or below path, and reads its services.yaml. It writes a note about each file that it ignores.
func Open(path string, notes io.Writer) (*Dir, error) {
	paths, err := list(path, 0, notes)
	if err != nil {
		return nil, err
	}
	d := &Dir{Paths: paths}
	if len(paths) != 1 || paths[0] != path { // not a single file
		d.Services, err = ReadServices(path)
	}
	return d, err
}

// IsEmpty reports whether d describes nothing.
func (d *Dir) IsEmpty() bool { return len(d.Paths) == 0 && d.Services == nil }

// ReadServices returns the services.yaml of dir, nil if it has none.
func ReadServices(dir string) (*servicesfile.File, error) {
	path := filepath.Join(dir, servicesfile.Name)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	text, err := readLimited(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return servicesfile.Parse(path, text)
}

// Root returns the nearest directory at or above dir that has a services.yaml, or else dir. One above dir counts only if it is valid,
// since other programs have files of that name too.
func Root(dir string) string {
	if f, err := ReadServices(dir); f != nil || err != nil {
		return dir
	}
	for parent := dir; ; {
		current, err := filepath.Abs(parent)
		if err != nil || current == filepath.Dir(current) {
			return dir
		}
		parent = filepath.Join(parent, "..")
		if f, _ := ReadServices(parent); f != nil {
			return parent
		}
	}
}

// list returns the HCL and JSON files at or below path, without hidden ones. It follows symbolic links: with -prune, a
// file that is overlooked deletes its entry.
func list(path string, depth int, notes io.Writer) ([]string, error) {
	info, err := os.Stat(path)
	extension := strings.ToLower(filepath.Ext(path))
	switch {
	case err != nil:
		return nil, err
	case depth > maxDepth:
		return nil, fmt.Errorf("%s: more than %d levels of directories", path, maxDepth)
	case !info.IsDir() && looksLikeServices(path):
		return nil, checkPlace(path, depth)
	case info.Mode().IsRegular() && (depth == 0 || IsEntryFile(path)):
		return []string{path}, nil
	case !info.IsDir():
		if extension != ".md" && extension != "" {
			command.Fprintf(notes, "Note: %s is ignored: only %s, .hcl and .json files are read\n", path, servicesfile.Name)
		}
		return nil, nil
	}
	children, err := os.ReadDir(path)
	var all []string
	for _, child := range children {
		if IsSkipped(child.Name()) {
			continue
		}
		found, err := list(filepath.Join(path, child.Name()), depth+1, notes)
		if err != nil {
			return nil, err
		}
		if all = append(all, found...); len(all) > configentry.MaxTxnOps {
			return nil,
				fmt.Errorf("%s: more than %d files; split the directory and apply each part with its own -owner", path, configentry.MaxTxnOps)
		}
	}
	return all, err
}

func looksLikeServices(path string) bool {
	name := strings.ToLower(strings.TrimSuffix(filepath.Base(path), ".txt"))
	return name == servicesfile.Name || name == "services.yml"
}

// checkPlace returns an error for a services.yaml that would be read without its directory's entries, or be overlooked beside them.
func checkPlace(path string, depth int) error {
	switch {
	case filepath.Base(path) != servicesfile.Name:
		return fmt.Errorf("%s would be overlooked: name it %s", path, servicesfile.Name)
	case depth != 1:
		return fmt.Errorf("%s counts only together with its own directory: pass %s", path, filepath.Dir(path))
	}
	return nil
}

// IsEntryFile reports whether a file in a directory holds a config entry.
func IsEntryFile(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return extension == ".hcl" || extension == ".json"
}

// IsSkipped reports whether a file or directory with this name is hidden, or is left by an archiver.
func IsSkipped(name string) bool { return strings.HasPrefix(name, ".") || name == "__MACOSX" }
