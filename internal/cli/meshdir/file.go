package meshdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const maxFileBytes = 4 << 20

// File is the text of an entry.
type File struct {
	Path    string // of services.yaml for an entry without a file of its own
	text    []byte
	sources []int // the position in the text of each source of service-intentions, which Normalize sorts
	lines   *lineIndex

	servicesPath string
	described    *servicesfile.Described
}

// InServices reports whether services.yaml contributes to the entry.
func (f *File) InServices() bool { return f.described != nil }

// String returns the paths of the files that contribute to the entry.
func (f *File) String() string {
	if f.InServices() && f.Path != f.servicesPath {
		return f.servicesPath + ", " + f.Path
	}
	return f.Path
}

// ReadEntry returns the entry of one file. The error has its path and line.
func ReadEntry(path string, flags, token tenancy.Scope) (*Entry, error) {
	f := &File{Path: path}
	e, err := f.read(flags, token)
	if err != nil {
		return nil, f.ErrorAt(err.Error())
	}
	return e, nil
}

// readLimited returns the bytes of a file. The error lacks its path.
func readLimited(path string) (text []byte, err error) {
	info, err := os.Stat(path)
	if err == nil && info.Size() > maxFileBytes {
		err = fmt.Errorf("the file is larger than %d bytes", maxFileBytes)
	}
	if err == nil {
		text, err = os.ReadFile(path)
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	return text, err
}

func (f *File) read(flags, token tenancy.Scope) (*Entry, error) {
	raw, err := readLimited(f.Path)
	if err == nil {
		f.text, err = textfile.Decode(raw)
	}
	if err != nil {
		return nil, err
	}
	parsed, err := config.EntryText(f.text)
	if err != nil {
		return nil, err
	}
	e := &Entry{Entry: parsed.Entry, File: f, Converted: parsed.Converted}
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

// mergedInto returns f as the text of an entry that has more sources. The written ones keep their order among these.
func (f *File) mergedInto(merged *servicesfile.Described) *File {
	out := &File{Path: f.Path, text: f.text}
	for written := f.sources; len(written) > 0; {
		if i := len(out.sources); merged.Lines[fmt.Sprintf("Sources[%d]", i)] != 0 {
			out.sources = append(out.sources, i)
		} else {
			out.sources, written = append(out.sources, written[0]), written[1:]
		}
	}
	return out
}

var sourceIndex = regexp.MustCompile(`\bSources\[\d+\]`)

// inTextOrder changes the indexes of sorted sources in a message to those of the file.
func (f *File) inTextOrder(message string) string {
	return sourceIndex.ReplaceAllStringFunc(message, func(match string) string {
		if i, err := strconv.Atoi(strings.Trim(match, "Sources[]")); err == nil && i < len(f.sources) {
			return fmt.Sprintf("Sources[%d]", f.sources[i])
		}
		return match
	})
}
