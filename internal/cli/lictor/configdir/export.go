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
	"github.com/lictor/lictor/internal/model/servicesfile"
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
replaces the file otherwise. It writes nothing that DIR/services.yaml yields, and never changes that file.`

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
	contents, err := s.existingFiles(dir)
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

	// Intentions for * decide what services.yaml yields, so the rest has to be compared with their new files.
	isWildcard := func(e *entry) bool { return e.Name == tenancy.Wildcard }
	var count exportCount
	if err := s.exportAll(contents, dir, stored, isWildcard, opts, &count); err != nil {
		return err
	}
	if count.written > 0 && contents.Services != nil {
		if contents, err = s.existingFiles(dir); err != nil {
			return err
		}
	}
	if err := s.exportAll(contents, dir, stored, func(e *entry) bool { return !isWildcard(e) }, opts, &count); err != nil {
		return err
	}
	command.Fprintf(env.Out, "Files in %s: %d written, %d unchanged.\n", dir, count.written, count.kept)
	return nil
}

type exportCount struct{ written, kept int }

// exportAll exports the stored entries of one part, and notes the files of that part that the servers lack.
func (s *servers) exportAll(c *meshdir.Contents, dir string, stored []*entry, inPart func(*entry) bool, opts exportOptions,
	count *exportCount,
) error {
	files, ownFiles := byID(c.Entries), byID(c.Written)
	for _, e := range stored {
		described, old := files[e.id()], ownFiles[e.id()]
		delete(files, e.id())
		switch {
		case !s.selected(e) || !inPart(e):
		case described != nil && new(plan).equal(e, described) && (old == nil || !e.lostOwner(old)):
			if old != nil {
				count.kept++
			}
		case e.lacksSecret() || e.hasSecret() && !opts.secrets:
			command.Fprintf(s.env.Err, "Note: skipped %s: it contains a private key, which needs -secrets and a token with mesh:write\n", e)
		default:
			changed, err := s.exportEntry(c, dir, e, old, opts.format)
			if err != nil {
				return err
			}
			if changed {
				count.written++
			}
		}
	}
	for _, e := range files {
		if s.selected(e) && inPart(e) {
			command.Fprintf(s.env.Err, "Note: %s, defined in %s, does not exist on the servers\n", e, e.file)
		}
	}
	return nil
}

// exportEntry writes what services.yaml does not yield of e, and reports whether it has written a file. old is the entry's own file, or
// nil. It never edits services.yaml, which has the team's comments.
func (s *servers) exportEntry(c *meshdir.Contents, dir string, e, old *entry, format string) (bool, error) {
	rest, differs, err := remainder(c, e)
	if err != nil {
		command.Fprintf(s.env.Err, "Note: skipped %s, which contradicts %s\n", e, err)
		return false, nil
	}
	if differs {
		command.Fprintf(s.env.Err, "Note: %s lacks something of %s, which the next lictor apply adds\n", e, c.Services.Path)
	}
	switch {
	case rest == nil && old == nil:
		return false, nil
	case rest == nil:
		command.Fprintf(s.env.Out, "Deleted %s: the servers have nothing of it beyond %s.\n", old.file.Path, c.Services.Path)
		return false, os.Remove(old.file.Path)
	case differs && old != nil && new(plan).equal(rest, old):
		return false, nil
	}
	return true, s.writeFile(dir, rest, old, format)
}

func (e *entry) hasSecret() bool { return e.Redacted() != e.Entry }

// existingFiles returns the contents of dir, or of the directory above it that has a services.yaml.
func (s *servers) existingFiles(dir string) (*meshdir.Contents, error) {
	root := meshdir.Root(dir)
	if _, err := os.Stat(root); errors.Is(err, fs.ErrNotExist) {
		return &meshdir.Contents{}, nil
	}
	d, err := meshdir.Open(root, io.Discard)
	if err != nil {
		return nil, err
	}
	return d.Read(s.flags, s.token)
}

func byID(entries []*meshdir.Entry) map[entryID]*entry {
	all := map[entryID]*entry{}
	for _, e := range fromFiles(entries) {
		all[e.id()] = e
	}
	return all
}

// remainder returns what a file has to add to services.yaml for a stored entry, or nil. differs reports whether both together are still
// not that entry. The error is a contradiction between them.
func remainder(c *meshdir.Contents, stored *entry) (rest *entry, differs bool, _ error) {
	if c.Services == nil {
		return stored, false, nil
	}
	written := slices.DeleteFunc(c.Wildcards(), func(w servicesfile.Written) bool { return meshdir.IDOf(w.Entry) == stored.id() })
	if e := c.Services.Remainder(stored.Entry, c.Scope, written); e != nil {
		rest = &entry{Entry: e, disowned: stored.disowned}
		written = append(written, servicesfile.Written{Entry: e, Path: "the servers' entry"})
	}
	x, err := c.Services.Expand(c.Scope, written)
	if err != nil {
		return nil, true, err
	}
	i := slices.IndexFunc(x.Entries, func(d *servicesfile.Described) bool { return meshdir.IDOf(d.Entry) == stored.id() })
	return rest, i >= 0 && !new(plan).equal(stored, &entry{Entry: x.Entries[i].Entry}), nil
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
