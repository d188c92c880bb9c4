package configdir

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

type exportOptions struct {
	conn    apiconn.Conn
	format  string
	secrets bool
}

const exportDetails = `From outside the VPC, run lictor connect first. To export only a part, set -partition or -namespace.

Each entry goes to DIR/KIND/NAME.hcl. Entries outside the default partition and namespace go below
DIR/PARTITION/NAMESPACE/. The command keeps an existing file if it has the same meaning as the entry, and
replaces the file otherwise.`

// Export returns lictor export.
func Export() *command.Command {
	var opts exportOptions
	return &command.Command{
		Name: "export", Args: "DIR", Short: "Save the mesh's configuration as files for lictor apply",
		Long: `It writes one file for each config entry that you may read, such as the routes or the allowed callers of a
service. Use it to put the configuration under version control.`,
		Usual:   []string{"format"},
		Details: exportDetails,
		Flags: func(fs *flag.FlagSet) {
			opts.conn.Client(fs)
			opts.conn.Tenancy(fs)
			fs.StringVar(&opts.format, "format", "hcl", "The `format` of new files: hcl or json")
			fs.BoolVar(&opts.secrets, "secrets", false, "Also export the entries that contain private keys")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) != 1 {
				return command.UsageErrorf("exactly one DIR is required")
			}
			if opts.format = strings.ToLower(opts.format); opts.format != "hcl" && opts.format != "json" {
				return fmt.Errorf("-format must be hcl or json, not %q", opts.format)
			}
			return export(ctx, env, args[0], opts)
		},
	}
}

func export(ctx context.Context, env *command.Env, dir string, opts exportOptions) error {
	s, err := connect(ctx, env, opts.conn)
	if err != nil {
		return err
	}
	files, err := s.existingFiles(dir)
	if err != nil {
		return unchanged(err)
	}
	partitions, unlisted, err := s.partitions(ctx)
	if err != nil {
		return err
	}
	stored, filtered, err := s.entries(ctx, partitions)
	if err != nil {
		return err
	}
	if unlisted {
		fmt.Fprintln(env.Err, "Note: the export covers only the default partition, because the token cannot list others; "+
			"pass -partition, or use a token with operator:read")
	}
	if filtered {
		fmt.Fprintln(env.Err, "Note: some entries were not exported, because the token cannot read them")
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	written, kept := 0, 0
	for _, e := range stored {
		old := files[e.id()]
		delete(files, e.id())
		switch {
		case !s.selected(e):
		case old != nil && new(plan).equal(e, old) && !e.lostOwner(old):
			kept++
		case e.lacksSecret() || e.hasSecret() && !opts.secrets:
			command.Fprintf(env.Err, "Note: skipped %s: it contains a private key, which needs -secrets and a token with mesh:write\n", e)
		default:
			if err := s.writeFile(dir, e, old, opts.format); err != nil {
				return err
			}
			written++
		}
	}
	for _, e := range files {
		if s.selected(e) {
			command.Fprintf(env.Err, "Note: %s, defined in %s, does not exist on the servers\n", e, e.file.Path)
		}
	}
	command.Fprintf(env.Out, "Files in %s: %d written, %d unchanged.\n", dir, written, kept)
	return nil
}

func (e *entry) hasSecret() bool { return e.Redacted() != e.Entry }

func (s *servers) existingFiles(dir string) (map[entryID]*entry, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	d, err := meshdir.Open(dir, io.Discard)
	if err != nil {
		return nil, err
	}
	contents, err := d.Read(s.flags, s.token)
	files := map[entryID]*entry{}
	for _, e := range fromFiles(contents.Written) {
		files[e.id()] = e
	}
	return files, err
}

// writeFile replaces the file of old by e, or creates a file if old is nil.
func (s *servers) writeFile(dir string, e, old *entry, format string) error {
	if e.disowned { // else the plan would restore the owner
		e = &entry{Entry: e.ownedBy("")}
	}
	object := lictor.EntryObject(e.Entry)
	if s.token != tenancy.Default { // its scope would replace a default that is left out
		object.Set("Partition", e.Partition)
		object.Set("Namespace", e.Namespace)
	}
	path := ""
	if old != nil {
		if path, format = old.file.Path, "hcl"; strings.EqualFold(filepath.Ext(path), ".json") {
			format = "json"
		}
	}
	text := lictor.HCL(object)
	if format == "json" || !parsesAs(text, e) { // HCL has no null, which Config can have in a list
		var buffer bytes.Buffer
		encoder := json.NewEncoder(&buffer)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		if err := encoder.Encode(plain(object)); err != nil {
			return err
		}
		text, format = buffer.Bytes(), "json"
	}
	path = cmp.Or(path, newPath(dir, e, format))
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	mode := fs.FileMode(0o644)
	if e.hasSecret() {
		mode = 0o600
	}
	return atomicfile.Write(path, mode, false, bytes.NewReader(text))
}

func parsesAs(text []byte, e *entry) bool {
	object, err := strict.HCL(text)
	if err != nil {
		return false
	}
	parsed, err := configentry.Decode(strict.Plain(object).(map[string]any))
	if err != nil {
		return false
	}
	parsed.Scope = e.Scope
	return parsed.Normalize() == nil && reflect.DeepEqual(lictor.EntryObject(parsed), lictor.EntryObject(e.Entry))
}

// newPath returns a path that no file has yet.
func newPath(dir string, e *entry, format string) string {
	parts := []string{string(e.Kind), e.Name}
	if !e.IsDefault() {
		parts = slices.Insert(parts, 0, e.Partition, e.Namespace)
	}
	for _, part := range parts {
		dir = filepath.Join(dir, fileName(part))
	}
	path := dir + "." + format
	for n := 2; ; n++ {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s-%d.%s", dir, n, format)
	}
}

// fileName returns a name that all file systems accept, and that is not hidden.
func fileName(name string) string {
	if name == tenancy.Wildcard {
		return "_all"
	}
	name = url.QueryEscape(name)
	if name[0] == '.' {
		name = "_" + name
	}
	return name[:min(len(name), 200)]
}
