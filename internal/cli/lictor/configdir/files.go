package configdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	maxFileBytes = 4 << 20
	maxDepth     = 16 // of directories; ends a cycle of symbolic links
)

// file is the text of an entry.
type file struct {
	path    string
	text    []byte
	sources []int // the position in the text of each source of service-intentions, which Normalize sorts
}

// listFiles returns the HCL and JSON files at or below path, without hidden ones. It follows symbolic links: with -prune, a
// file that is overlooked deletes its entry.
func listFiles(env *command.Env, path string, depth int) ([]string, error) {
	info, err := os.Stat(path)
	extension := strings.ToLower(filepath.Ext(path))
	switch {
	case err != nil:
		return nil, err
	case depth > maxDepth:
		return nil, fmt.Errorf("%s: more than %d levels of directories", path, maxDepth)
	case info.Mode().IsRegular() && (depth == 0 || isEntryFile(path)):
		return []string{path}, nil
	case !info.IsDir():
		if extension != ".md" && extension != "" {
			command.Fprintf(env.Err, "Note: %s is ignored: only .hcl and .json files are read\n", path)
		}
		return nil, nil
	}
	children, err := os.ReadDir(path)
	var all []string
	for _, child := range children {
		if isSkipped(child.Name()) {
			continue
		}
		found, err := listFiles(env, filepath.Join(path, child.Name()), depth+1)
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

func isEntryFile(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return extension == ".hcl" || extension == ".json"
}

// isSkipped reports whether a file or directory with this name is hidden, or is left by an archiver.
func isSkipped(name string) bool { return strings.HasPrefix(name, ".") || name == "__MACOSX" }

// readEntries returns the entries of files, or the errors of all invalid ones.
func readEntries(paths []string, flags, token tenancy.Scope) ([]*entry, error) {
	var entries []*entry
	var problems []error
	seen := map[entryID]*entry{}
	for _, path := range paths {
		f := &file{path: path}
		e, err := f.read(flags, token)
		switch {
		case err != nil:
			problems = append(problems, f.errorAt(err.Error()))
		case seen[e.id()] != nil:
			problems = append(problems, fmt.Errorf("%s: %s is already defined in %s", f.position("Name"), e, seen[e.id()].file.position("Name")))
		default:
			seen[e.id()], entries = e, append(entries, e)
		}
	}
	return entries, errors.Join(problems...)
}

func (f *file) read(flags, token tenancy.Scope) (*entry, error) {
	info, err := os.Stat(f.path)
	if err == nil && info.Size() > maxFileBytes {
		err = fmt.Errorf("the file is larger than %d bytes", maxFileBytes)
	}
	if err == nil {
		f.text, err = os.ReadFile(f.path)
	}
	if pathErr := (*fs.PathError)(nil); errors.As(err, &pathErr) {
		err = pathErr.Err
	}
	if err == nil {
		f.text, err = textfile.Decode(f.text)
	}
	if err != nil {
		return nil, err
	}
	parsed, err := config.EntryText(f.text)
	if err != nil {
		return nil, err
	}
	e := &entry{Entry: parsed.Entry, file: f, converted: parsed.Converted}
	e.takeOwner()
	if err := errors.Join(lictor.CompleteScope(e.Entry, flags, token), e.CheckPatternCost()); err != nil {
		return nil, err
	}
	if e.ServiceIntentions == nil {
		return e, e.Normalize()
	}
	sources := e.ServiceIntentions.Sources
	for i := range sources {
		sources[i].LegacyID = strconv.Itoa(i) // a file cannot set it
	}
	err = e.Normalize()
	for i := range sources {
		written, _ := strconv.Atoi(sources[i].LegacyID)
		f.sources, sources[i].LegacyID = append(f.sources, written), ""
	}
	return e, err
}

var sourceIndex = regexp.MustCompile(`\bSources\[\d+\]`)

// inTextOrder changes the indexes of sorted sources in a message to those of the file.
func (f *file) inTextOrder(message string) string {
	return sourceIndex.ReplaceAllStringFunc(message, func(match string) string {
		if i, err := strconv.Atoi(strings.Trim(match, "Sources[]")); err == nil && i < len(f.sources) {
			return fmt.Sprintf("Sources[%d]", f.sources[i])
		}
		return match
	})
}
