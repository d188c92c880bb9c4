package importecs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/configentry"
)

// addition is the change that -add makes to the directory of an earlier import.
type addition struct {
	*move
	updated *record
	files   map[string][]byte // to write, by path; at first those of a new directory
	changed []string          // the files of the user among them
}

// editor returns the new text of a file that the user may have edited. text is nil if the file does not exist.
type editor func(text []byte) ([]byte, error)

// addToDirectory writes the new services and names, and prints what follows.
func (m *move) addToDirectory(w io.Writer) error {
	if !slices.ContainsFunc(m.imported(), func(s *service) bool { return s.earlier == nil || len(s.newAliases()) > 0 }) {
		for _, line := range m.omissions() {
			command.Fprintf(w, "%s\n", line)
		}
		command.Fprintf(w, "Nothing to add to %s.\n", m.out)
		return nil
	}

	files, err := m.files()
	if err != nil {
		return err
	}
	a := &addition{move: m, updated: m.record(), files: files}
	editors := a.editors()
	for _, name := range unique(slices.Concat(slices.Collect(maps.Keys(files)), slices.Collect(maps.Keys(editors)))) {
		if err := a.edit(name, editors[name]); err != nil {
			return fmt.Errorf("%s: %w\nNothing was written", filepath.Join(m.out, name), err)
		}
	}
	if err := write(m.out, a.files); err != nil {
		return err
	}
	m.summarize(w)
	a.summarizeChanges(w)
	return nil
}

// editors returns how the existing files change, by path.
func (a *addition) editors() map[string]editor {
	editors := map[string]editor{nameTableFile: a.addNames, a.sharedFile(): a.mergeShared}
	if a.files[checkFile] != nil {
		editors[checkFile] = a.keepCheck
	}
	if a.files[rolesFile] != nil {
		editors[rolesFile] = a.addRoles
	}
	if a.files[rolesJSONFile] != nil {
		editors[rolesJSONFile] = a.addJSONRoles
	}
	for _, s := range a.imported() {
		if s.earlier != nil && len(s.newAliases()) > 0 {
			editors[entryFile(configentry.KindServiceDefaults, s.name)] = a.countNames(s)
		}
	}
	return editors
}

// edit replaces a generated file by the result of change, or removes it from the files to write. change is nil for a new file.
func (a *addition) edit(name string, change editor) error {
	if name == reportFile || name == recordFile {
		return nil
	}
	old, crlf, err := readExisting(a.out, name)
	if err != nil {
		return err
	}
	if change == nil {
		if old != nil && !bytes.Equal(old, a.files[name]) {
			return errors.New("the file exists, but is not from an import: move it away, and copy its content into the new file afterwards")
		}
		return nil
	}

	text, err := change(old)
	if err != nil {
		return err
	}
	if bytes.Equal(text, old) {
		delete(a.files, name)
		return nil
	}
	if crlf {
		text = bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))
	}
	a.files[name] = text
	a.changed = append(a.changed, name)
	return nil
}

// decodeFields reads the fields of target from a file that can have others.
func decodeFields(file *strict.Object, target any) error {
	if err := json.Unmarshal([]byte(jsonText(strict.Plain(file))), target); err != nil {
		return strict.TypeError(err)
	}
	return nil
}

// addNames appends the new names to the table, unless the user has added them.
func (a *addition) addNames(text []byte) ([]byte, error) {
	if text == nil { // a table of only the new names would remove the others
		return nil, errors.New("the file is missing: restore it, or copy the applied entry from lictor export. If it is in mesh/, take it " +
			"out until these services have moved: " + a.applyCommands().AdoptNames)
	}
	entry, err := strict.HCL(text)
	if err != nil {
		return nil, err
	}
	var table struct{ Names []recordedName }
	if err := decodeFields(entry, &table); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(entry.Keys, func(key string) bool { return strings.EqualFold(key, "Names") }) {
		text = slices.Concat(text, []byte("\nNames = [\n]\n")) // lictor export omits an empty table
	}

	for _, s := range a.imported() {
		for _, name := range s.newAliases() {
			if slices.Contains(table.Names, name.recorded()) {
				continue
			}
			if text, err = strict.AppendHCL(text, a.tableEntry(s, name), "Names"); err != nil {
				return nil, err
			}
		}
	}
	return text, nil
}

// countNames updates the number of names for which lictor doctor -move waits. If the user has merged the entry into another
// directory, or removed its Meta, the old number only makes the doctor wait for fewer.
func (a *addition) countNames(s *service) editor {
	count := strconv.Quote(strconv.Itoa(len(a.updated.service(s.ecs).Names)))
	return func(text []byte) ([]byte, error) {
		if !bytes.Contains(text, []byte(lictor.OriginNamesKey)) {
			return text, nil
		}
		return strict.ReplaceHCL(text, count, "Meta", lictor.OriginNamesKey)
	}
}

// mergeShared adds the roles of the new services to shared.*.
func (a *addition) mergeShared(text []byte) ([]byte, error) {
	base, err := render(a.sharedFile(), a.sharedView(a.earlier))
	wanted := a.files[a.sharedFile()]
	if err != nil || bytes.Equal(base, wanted) {
		return text, err
	}
	if text == nil {
		return wanted, nil
	}
	merged, err := mergeLines(string(base), string(wanted), string(text))
	if err != nil {
		return nil, fmt.Errorf("%w\nChange them so, or move the file away to get a new one", err)
	}
	return []byte(merged), nil
}

// keepCheck writes check.sh only into a directory that lacks it, such as one of version 0.5.
func (a *addition) keepCheck(text []byte) ([]byte, error) {
	if text == nil {
		return a.files[checkFile], nil
	}
	return text, nil
}

func (a *addition) addRoles(text []byte) ([]byte, error) {
	if text == nil {
		return a.files[rolesFile], nil
	}
	for _, s := range a.added() {
		file, err := strict.HCL(text)
		if err != nil {
			return nil, err
		}
		var listed struct{ Roles map[string][]string }
		if err := decodeFields(file, &listed); err != nil {
			return nil, err
		}

		name := a.loginName(s.name)
		if names, known := listed.Roles[s.role]; !known {
			text, err = strict.AppendHCL(text, jsonText(s.role)+" = "+jsonText([]string{name}), "roles")
		} else if !slices.Contains(names, name) {
			text, err = strict.AppendHCL(text, jsonText(name), "roles", s.role)
		}
		if err != nil {
			return nil, err
		}
	}
	return text, nil
}

func (a *addition) addJSONRoles(text []byte) ([]byte, error) {
	if text == nil {
		return a.files[rolesJSONFile], nil
	}
	var listed map[string][]string
	if err := json.Unmarshal(text, &listed); err != nil {
		return nil, strict.TypeError(err)
	}
	roles := map[string][]string{}
	maps.Copy(roles, listed)
	for _, s := range a.added() {
		if name := a.loginName(s.name); !slices.Contains(roles[s.role], name) {
			roles[s.role] = append(roles[s.role], name)
		}
	}
	return json.Marshal(roles)
}

// summarizeChanges prints what was added, and step 1 for it.
func (a *addition) summarizeChanges(w io.Writer) {
	var services, names []string
	for _, s := range a.imported() {
		if s.earlier == nil {
			services = append(services, s.label)
		}
		for _, name := range s.newAliases() {
			names = append(names, name.address())
		}
	}
	for _, line := range []struct {
		label string
		list  []string
	}{{"Added services", services}, {"Added names", names}, {"Changed files", a.changed}} {
		if len(line.list) > 0 {
			command.Fprintf(w, "%s: %s\n", line.label, join(line.list))
		}
	}
	if enforced := a.enforcedServices(); len(enforced) > 0 && len(services) > 0 {
		command.Fprintf(w, "Warning: not in audit mode: %s. A new service's calls to them can be denied once it has name_ports. "+
			"Before that, allow its calls or set Mode = \"audit\", in mesh/service-intentions.\n", join(enforced))
	}

	command.Fprintf(w, "Next, in %s:\n", a.out)
	if slices.Contains(a.changed, rolesFile) {
		fmt.Fprintln(w, "  add the new roles of roles.hcl to the servers' list: in the module or stack, or in the file of lictor setup")
	}
	if slices.Contains(a.changed, a.sharedFile()) && a.tool == pipeline {
		fmt.Fprintln(w, "  sh shared.sh")
	} else if slices.Contains(a.changed, a.sharedFile()) {
		fmt.Fprintln(w, "  deploy", a.sharedFile(), "again")
	}
	command.Fprintf(w, "  %s\n", a.applyCommands().Mesh)
	fmt.Fprintln(w, "  lictor doctor -move")
}

// enforcedServices returns the earlier services with names whose files no longer have audit mode.
func (a *addition) enforcedServices() (names []string) {
	for _, s := range a.earlier.Services {
		text, _, _ := readExisting(a.out, entryFile(configentry.KindServiceIntentions, s.Name)) // an unknown mode gets the warning too
		var intentions struct{ Mode configentry.Mode }
		entry, err := strict.File(text)
		audits := err == nil && decodeFields(entry, &intentions) == nil && intentions.Mode == configentry.Audit
		if !audits && len(s.Names) > 0 {
			names = append(names, s.Name)
		}
	}
	return names
}
