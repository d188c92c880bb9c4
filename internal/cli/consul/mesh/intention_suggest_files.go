package mesh

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/textfile"
	meshintention "github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// fileScope has the scopes from which lictor apply completes a file without a partition or namespace.
type fileScope struct{ flags, token tenancy.Scope }

func readFileScope(ctx context.Context, env *command.Env, b *apiconn.Base) (scope fileScope, err error) {
	client, err := b.Config(env)
	if err != nil {
		return scope, err
	}
	scope.flags.Partition = client.Partition
	if client.Namespace != tenancy.Wildcard { // it only selects the calls of all namespaces
		scope.flags.Namespace = client.Namespace
	}
	if client.Token != "" {
		_, err = b.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: "/v1/acl/token/self"}, &scope.token)
		if status, _ := errors.AsType[api.StatusError](err); err != nil && status.Code != http.StatusUnauthorized { // ACLs are disabled
			return scope, fmt.Errorf("reading the token: %w", err)
		}
	}
	return scope, nil
}

// writeFiles writes each entry to its existing file below dir, or to a new one, and the names of the files to w.
func (s *suggestion) writeFiles(w, warnings io.Writer, dir string, scope fileScope) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	files := intentionFiles(dir, scope)
	var extended []string
	for _, e := range s.Entries {
		text, err := entryText(e.Entry)
		if err != nil {
			return err
		}
		to := e.Added[0].Destination
		if path, denial := s.overriddenDenial(files, e.Added); path != "" {
			command.Fprintf(warnings, "Warning: %s has %s, so the suggestion for %s is not written: apply that file, and suggest again\n",
				path, denial, to.String())
			continue
		}
		name := url.PathEscape(fmt.Sprintf("service-intentions.%s.%s.%s.json", to.Partition, to.Namespace, to.Name))
		path := cmp.Or(files[to].path, filepath.Join(dir, name))
		if old, err := os.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
			var added []meshintention.Intention
			if text, added = extendFile(old, text, scope); text == nil {
				command.Fprintf(warnings, "Warning: %s is not updated, because the suggestion would replace its rules, comments or layout: "+
					"add the callers of %s by hand, or remove the file\n", path, to.String())
				continue
			}
			// The summary has the observed callers, but not the stored intentions that the file lacks.
			unlisted := slices.ContainsFunc(added, func(i meshintention.Intention) bool {
				return !slices.ContainsFunc(e.Added, func(c observed.Call) bool { return c.Source == i.Source() })
			})
			if len(added) > 0 && !unlisted {
				extended = append(extended, path)
			}
			if unlisted {
				command.Fprintf(warnings, "Warning: %s exists; review the intentions that are added to it: %s\n", path, summaries(added))
			}
		}
		if err := atomicfile.Write(path, 0o644, false, bytes.NewReader(text)); err != nil {
			return err
		}
		command.Fprintf(w, "Wrote %s\n", path)
	}
	if len(extended) > 0 {
		command.Fprintf(warnings, "Warning: %s existed; review the callers that were added\n", strings.Join(extended, ", "))
	}
	return nil
}

func summaries(all []meshintention.Intention) string {
	var texts []string
	for _, i := range all {
		texts = append(texts, i.Summary())
	}
	return strings.Join(texts, ", ")
}

// overriddenDenial returns a file that denies one of the callers by name for a wildcard destination, and that intention.
func (s *suggestion) overriddenDenial(files map[configentry.Service]intentionFile, calls []observed.Call) (path, denial string) {
	for _, c := range calls {
		wider := c.Destination
		wider.Name = tenancy.Wildcard
		for _, wider.Namespace = range []string{c.Destination.Namespace, tenancy.Wildcard} {
			overrides := func(i meshintention.Intention) bool { // already, by its narrower destination
				return i.Source().Covers(c.Source) && i.Destination().Covers(c.Destination) && !i.Destination().Covers(wider)
			}
			if f := files[wider]; f.entry != nil && !slices.ContainsFunc(s.Wildcards, overrides) {
				if source := f.entry.Source(c.Source); source != nil && source.Action == configentry.Deny {
					return f.path, new(meshintention.Of(f.entry, source)).Summary()
				}
			}
		}
	}
	return "", ""
}

// extendFile returns the suggested entry in the format of the old text of its file, and the intentions that this adds. The text is nil
// if anything else would change.
func extendFile(old, suggested []byte, scope fileScope) (text []byte, added []meshintention.Intention) {
	was, next := parseIntentions(old, scope), parseIntentions(suggested, fileScope{})
	if was == nil || next == nil {
		return nil, nil
	}
	old, _ = textfile.Decode(old) // it was parsed
	if !bytes.HasPrefix(bytes.TrimSpace(old), []byte("{")) {
		written := parseIntentions(old, fileScope{})
		if written == nil || !bytes.Equal(old, lictor.HCL(lictor.EntryObject(written))) { // not as lictor export writes it
			return nil, nil
		}
		suggested = lictor.HCL(lictor.EntryObject(next))
	}
	next.ServiceIntentions.Sources = slices.DeleteFunc(next.ServiceIntentions.Sources, func(s configentry.Source) bool {
		missing := was.Source(s.Service()) == nil
		if missing {
			added = append(added, meshintention.Of(next, &s))
		}
		return missing
	})
	if !reflect.DeepEqual(lictor.EntryObject(was), lictor.EntryObject(next)) {
		return nil, nil
	}
	return suggested, added
}

type intentionFile struct {
	path  string
	entry *configentry.Entry
}

// intentionFiles returns the readable service-intentions below dir, by their destination in lower case.
func intentionFiles(dir string, scope fileScope) map[configentry.Service]intentionFile {
	found, files := map[configentry.Service]intentionFile{}, os.DirFS(dir)
	_ = fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		hidden, extension := path != "." && strings.HasPrefix(d.Name(), "."), strings.ToLower(filepath.Ext(path))
		if hidden && d.IsDir() {
			return fs.SkipDir
		}
		if err == nil && !hidden && (extension == ".hcl" || extension == ".json") {
			text, _ := fs.ReadFile(files, path)
			if e := parseIntentions(text, scope); e != nil {
				found[configentry.Service{Name: tenancy.Fold(e.Name), Scope: e.Scope}] = intentionFile{filepath.Join(dir, path), e}
			}
		}
		return nil
	})
	return found
}

// parseIntentions returns the normalized service-intentions in a file without their owner, nil for any other text.
func parseIntentions(text []byte, scope fileScope) *configentry.Entry {
	text, decodeErr := textfile.Decode(text)
	e, err := config.EntryText(text)
	if decodeErr != nil || err != nil || e.ServiceIntentions == nil {
		return nil
	}
	delete(e.Meta, configentry.OwnerKey)
	if lictor.CompleteScope(e.Entry, scope.flags, scope.token) != nil || e.Normalize() != nil {
		return nil
	}
	return e.Entry
}
