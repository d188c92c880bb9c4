package configdir

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// sharedOwner is the owner of all directories that name none, so its entries are never pruned.
const sharedOwner = "default"

// resolveOwner sets the owner from services.yaml, or from the owner file at or above path, if there is one. d is at path. With -prune
// it checks that path is a whole directory.
func (o *applyOptions) resolveOwner(path string, d *meshdir.Dir) error {
	if d.Services != nil {
		return o.takeOwnerOf(d)
	}
	dir, err := realPath(path)
	if err != nil {
		return err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		dir = filepath.Dir(dir)
	}

	root, owner, err := findOwner(dir)
	switch {
	case err != nil:
		return err
	case owner == "":
	case hasServices(root):
		return fmt.Errorf("%s is only a part of %s, whose %s adds to its entries: apply that directory", path, root, servicesfile.Name)
	case command.IsSet(o.flags, "owner") && o.owner != owner:
		return fmt.Errorf("%s has the owner %q, but -owner is %q: leave out -owner", filepath.Join(root, lictor.OwnerFile), owner, o.owner)
	case o.prune && root != dir:
		return fmt.Errorf("%s is only a part of the directory of the owner %q, so -prune would delete the rest: apply %s, or leave out -prune",
			path, owner, root)
	default:
		o.owner, o.ownerInFile = owner, true
	}
	return checkOwnersBelow(path, d.Paths, o.owner)
}

// takeOwnerOf sets the owner from the services.yaml of d.
func (o *applyOptions) takeOwnerOf(d *meshdir.Dir) error {
	f, dir := d.Services, filepath.Dir(d.Services.Path)
	beside, err := lictor.ReadOwner(dir)
	switch {
	case err != nil:
		return err
	case command.IsSet(o.flags, "owner") && o.owner != f.Owner:
		return fmt.Errorf("%s:%d: the owner is %q, but -owner is %q: leave out -owner", f.Path, f.OwnerLine, f.Owner, o.owner)
	case beside != "" && beside != f.Owner:
		return fmt.Errorf("%s:%d: the owner is %q, but %q in %s: write that owner here", f.Path, f.OwnerLine, f.Owner, beside,
			filepath.Join(dir, lictor.OwnerFile))
	}
	o.owner, o.ownerInFile = f.Owner, true
	return checkOwnersBelow(dir, d.Paths, o.owner)
}

// hasServices reports whether dir has a valid services.yaml. Other programs have files of that name too.
func hasServices(dir string) bool {
	f, _ := meshdir.ReadServices(dir)
	return f != nil
}

// realPath returns the absolute path without symbolic links, whose parents are those of the file itself.
func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil { // it fails for /dev/stdin with a here-document
		return resolved, nil
	}
	return path, nil
}

// findOwner returns the nearest directory at or above dir that names its owner, and that owner. Both are "" if there is none.
func findOwner(dir string) (root, owner string, err error) {
	for ; ; dir = filepath.Dir(dir) {
		if f, _ := meshdir.ReadServices(dir); f != nil {
			return dir, f.Owner, nil
		}
		if owner, err := lictor.ReadOwner(dir); err != nil || owner != "" {
			return dir, owner, err
		}
		if dir == filepath.Dir(dir) {
			return "", "", nil
		}
	}
}

// checkOwnersBelow returns an error if a file is in a subdirectory of path that has another owner.
func checkOwnersBelow(path string, files []string, owner string) error {
	checked := map[string]bool{filepath.Clean(path): true, filepath.Dir(filepath.Clean(path)): true}
	for _, file := range files {
		for dir := filepath.Dir(file); !checked[dir]; dir = filepath.Dir(dir) {
			checked[dir] = true
			other, err := lictor.ReadOwner(dir)
			if err != nil {
				return err
			}
			if other != "" && other != owner {
				return fmt.Errorf("%s has the owner %q, not %q: apply that directory separately, or delete that file and pass -adopt",
					filepath.Join(dir, lictor.OwnerFile), other, owner)
			}
		}
	}
	return nil
}

// partOfDirectory describes a deletion whose entry still has a file in a directory above dir. Otherwise it returns "". Without an
// owner file, only that shows where the owner's directory begins.
//
// A parent counts only if it could be applied as a whole. That excludes one with other JSON or HCL files, and one with directories for
// several clusters, which repeat their entries.
func (s *servers) partOfDirectory(dir string, p *plan) string {
	deleted := map[entryID]bool{}
	for _, step := range p.steps {
		if step.verb == configentry.VerbDelete {
			deleted[step.stored.id()] = true
		}
	}
	current, err := realPath(dir)
	if err != nil || len(deleted) == 0 {
		return ""
	}

	for ; !isTop(current); current = filepath.Dir(current) {
		parent := filepath.Dir(current)
		entries, ok := s.onlyEntries(parent)
		if !ok {
			break
		}
		if i := slices.IndexFunc(entries, func(e *entry) bool { return deleted[e.id()] }); i >= 0 {
			return fmt.Sprintf("the directory is only a part of %s, so -prune deletes %s, which has the file %s",
				parent, entries[i], entries[i].file.Path)
		}
	}
	return ""
}

// isTop reports whether the parent of dir cannot belong to the same configuration: dir is a repository, or is directly in the home
// or root directory.
func isTop(dir string) bool {
	parent := filepath.Dir(dir)
	home, _ := os.UserHomeDir()
	_, err := os.Lstat(filepath.Join(dir, ".git"))
	return err == nil || parent == home || parent == filepath.Dir(parent)
}

// onlyEntries returns the entries below dir, if all its HCL and JSON files are distinct entries. Nobody has named dir, which can be
// large, so the search ends at the first other file.
func (s *servers) onlyEntries(dir string) (entries []*entry, ok bool) {
	seen, visited := map[entryID]bool{}, 0
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		visited++
		switch skipped := path != dir && meshdir.IsSkipped(filepath.Base(path)); {
		case err != nil:
			return err
		case visited > 2*configentry.MaxTxnOps:
			return errors.New("too many files")
		case skipped && d.IsDir():
			return fs.SkipDir
		case skipped || !d.Type().IsRegular() || !meshdir.IsEntryFile(path):
			return nil
		}
		read, err := meshdir.ReadEntry(path, s.flags, s.token)
		if err != nil {
			return err
		}
		e := fromFiles([]*meshdir.Entry{read})[0]
		if seen[e.id()] {
			return errors.New("an entry has two files")
		}
		seen[e.id()], entries = true, append(entries, e)
		return nil
	})
	return entries, err == nil
}

// refuseSharedOwner returns the error for -prune with sharedOwner. It has the command that gives the entries of files a new owner.
func (s *servers) refuseSharedOwner(ctx context.Context, dir string, files *meshdir.Dir, opts applyOptions) error {
	refusal := fmt.Errorf("-prune needs an owner other than %q, which all directories without an owner share", sharedOwner)
	if files.IsEmpty() {
		return unchanged(refusal, fmt.Errorf("%s has no .hcl or .json files: pass the -owner whose entries you want to delete", dir))
	}
	p, err := s.plan(ctx, files, planOptions{owner: sharedOwner, adopt: true, prune: true})
	if err != nil {
		return unchanged(refusal, err)
	}

	var unfiled []string
	foreign, differs := map[string][]string{}, false // the names of entries by their owner
	for _, step := range p.changes() {
		if step.wanted == nil {
			unfiled = append(unfiled, step.stored.String())
			continue
		}
		differs = differs || step.stored == nil || !p.equal(step.stored, step.wanted)
		if step.stored != nil && step.stored.owner != "" && step.stored.owner != sharedOwner && !step.wanted.shared {
			foreign[step.stored.owner] = append(foreign[step.stored.owner], step.stored.String())
		}
	}

	lines := []string{refusal.Error() + "."}
	for _, owner := range slices.Sorted(maps.Keys(foreign)) {
		lines = append(lines, fmt.Sprintf("These entries have the owner %q: %s. If that is this directory's owner, pass %s. "+
			"If another directory manages them, delete their files here first, or the command below takes them over.",
			owner, plural.List(foreign[owner], maxNamed), shellquote.Command("-owner", owner)))
	}
	if differs {
		lines = append(lines, "Some files differ from the servers. The command below applies those changes too, so read its plan.")
	}
	confirmed := opts.yes && !opts.planOnly && !differs && len(foreign) == 0
	lines = append(lines, adoptionSteps(s.env, dir, opts.flags, confirmed)...)
	if len(unfiled) > 0 {
		lines = append(lines, fmt.Sprintf("These entries of %q have no file here, and stay in effect: %s. "+
			"Delete those that were this directory's with consul config delete.", sharedOwner, plural.List(unfiled, maxNamed)))
	}
	return unchanged(errors.New(strings.Join(lines, "\n")))
}

// adoptionSteps returns the lines that give dir a new owner. The command repeats the flags that neither delete nor override a refusal.
func adoptionSteps(env *command.Env, dir string, flags *flag.FlagSet, confirmed bool) []string {
	owner := lictor.NewOwner("mesh")
	omitted := []string{"prune", "plan", "force", "adopt", "owner", "token"} // a token does not belong in a pipeline's log
	if !confirmed {
		omitted = append(omitted, "yes")
	}
	words := slices.Concat([]string{"lictor", "apply", "-adopt", "-owner", owner}, lictor.FlagWords(flags, omitted...))
	adopt := env.Getenv(lictor.ConnectVariable) + " " + shellquote.Command(append(words, shellquote.Positional(dir)...)...)

	lines := []string{"Adopt the directory's entries with an owner of its own. This deletes nothing:", "  " + strings.TrimSpace(adopt)}
	if command.IsSet(flags, "token") {
		lines = append(lines, "Add your -token to that command.")
	}
	return append(lines, "Then pass that -owner to every lictor apply, or keep it in the directory, and commit the file:",
		"  echo "+owner+" > "+shellquote.Command(filepath.Join(dir, lictor.OwnerFile)))
}
