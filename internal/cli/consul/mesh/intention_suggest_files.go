package mesh

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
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
	"github.com/lictor/lictor/internal/cli/meshdir"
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
	contents, err := readDirectory(dir, scope)
	if err != nil {
		return err
	}
	files := intentionFiles(contents)
	var extended []string
	for _, e := range s.Entries {
		to := e.Added[0].Destination
		text, err := omitCalls(contents, e.Entry, files[to].entry)
		if err != nil {
			return err
		}
		if text == nil {
			command.Fprintf(warnings, "Note: %s already has the suggested callers of %s: apply it\n", contents.Services.Path, to.String())
			continue
		}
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
			unlisted := hasUnobserved(added, e.Added)
			if len(added) > 0 && !unlisted {
				extended = append(extended, path)
			}
			if unlisted {
				command.Fprintf(warnings, "Warning: %s exists; review the intentions that are added to it: %s\n", path, summaries(added))
			}
		} else if rest := parseIntentions(text, fileScope{}); contents.Services != nil && rest != nil {
			if added := meshintention.All(rest); hasUnobserved(added, e.Added) { // such as a call that was deleted, but not applied yet
				command.Fprintf(warnings, "Warning: %s is new; review the intentions that are added to it: %s\n", path, summaries(added))
			}
		}
		adviseCalls(warnings, contents, e.Added)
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

// readDirectory returns the contents of dir, or of the directory above it that has a services.yaml. Without that file it skips invalid
// entries, since the suggestion does not depend on them.
func readDirectory(dir string, scope fileScope) (*meshdir.Contents, error) {
	d, err := meshdir.Open(meshdir.Root(dir), io.Discard)
	if err != nil {
		return nil, err
	}
	contents, err := d.Read(scope.flags, scope.token)
	if d.Services == nil {
		return contents, nil
	}
	return contents, err
}

// intentionFiles returns the written service-intentions, by their destination in lower case.
func intentionFiles(c *meshdir.Contents) map[configentry.Service]intentionFile {
	found := map[configentry.Service]intentionFile{}
	for _, e := range c.Written {
		if e.ServiceIntentions != nil {
			found[e.Destination().Folded()] = intentionFile{e.File.Path, e.Entry}
		}
	}
	return found
}

// omitCalls returns the text of a suggested entry without the sources that services.yaml yields, unless its own file has them too. own
// can be nil. The text is nil if nothing is left.
func omitCalls(c *meshdir.Contents, suggested map[string]any, own *configentry.Entry) ([]byte, error) {
	text, err := entryText(suggested)
	complete := parseIntentions(text, fileScope{})
	if err != nil || c.Services == nil || complete == nil {
		return text, err
	}
	rest := c.Services.Remainder(complete, c.Scope, c.Wildcards())
	if rest == nil {
		return nil, nil
	}
	rest = new(rest.WithoutWritten())
	rest.ServiceIntentions = new(*rest.ServiceIntentions)
	kept := rest.ServiceIntentions.Sources
	rest.ServiceIntentions.Sources = slices.DeleteFunc(slices.Clone(complete.ServiceIntentions.Sources), func(s configentry.Source) bool {
		isKept := slices.ContainsFunc(kept, func(k configentry.Source) bool { return reflect.DeepEqual(k, s) })
		return !isKept && (own == nil || own.Source(s.Service()) == nil)
	})

	var object map[string]any
	if text, err = json.Marshal(rest); err == nil {
		err = json.Unmarshal(text, &object)
	}
	if err != nil {
		return nil, err
	}
	return entryText(object)
}

// adviseCalls names the suggested calls that one word in services.yaml would describe. Only then does the caller get their ports.
func adviseCalls(w io.Writer, c *meshdir.Contents, calls []observed.Call) {
	for _, call := range calls {
		if c.Services == nil || call.Source.Scope != c.Scope || call.Source.Peer != "" || call.Destination.Scope != c.Scope {
			continue
		}
		from, to := c.Services.Service(call.Source.Name), c.Services.Service(call.Destination.Name)
		if from != nil && to != nil && to.Protocol != "" && !slices.Contains(from.Calls, to.Name) {
			command.Fprintf(w, "Note: %s:%d: in place of the written source, add %s to the calls of %s, which also gives it the ports\n",
				c.Services.Path, from.Line, to.Name, from.Name)
		}
	}
}

// hasUnobserved reports whether some of the added intentions are not for these calls. The summary has the observed callers, but not the
// stored intentions that the files lack.
func hasUnobserved(added []meshintention.Intention, calls []observed.Call) bool {
	return slices.ContainsFunc(added, func(i meshintention.Intention) bool {
		return !slices.ContainsFunc(calls, func(c observed.Call) bool { return c.Source == i.Source() })
	})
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
