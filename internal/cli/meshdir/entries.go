package meshdir

import (
	"errors"
	"fmt"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Entry is a normalized config entry of a directory.
type Entry struct {
	*configentry.Entry
	File      *File
	Converted []string // see configentry.Write
}

// ID identifies an entry among those of all partitions.
type ID struct {
	Scope tenancy.Scope
	Key   string
}

// IDOf returns the ID of a normalized entry.
func IDOf(e *configentry.Entry) ID { return ID{e.Scope, e.Key()} }

// Title returns the kind and the name of an entry, with the parts of its scope that are not the default.
func Title(e *configentry.Entry) string {
	if !Namespaced(e.Kind) && e.Partition != tenancy.DefaultName {
		return string(e.Kind) + " " + e.Partition + "/" + e.Name
	}
	return string(e.Kind) + " " + e.Destination().String()
}

// Namespaced reports whether entries of a kind belong to a namespace, not to a whole partition.
func Namespaced(kind configentry.Kind) bool {
	return kind.ScopeFor(tenancy.Scope{Namespace: tenancy.Wildcard}).Namespace == tenancy.Wildcard
}

// Contents is what a directory describes.
type Contents struct {
	Entries []*Entry // as lictor apply writes them: those of services.yaml, merged with the written ones
	Written []*Entry // as their files have them

	// The rest is set only with a services.yaml.
	Services   *servicesfile.File
	Scope      tenancy.Scope           // of its services
	Uncalled   []*servicesfile.Service // see servicesfile.Expansion
	Overridden []string                // see servicesfile.Expansion
}

// Read returns the entries of d, or the errors of all invalid files. An entry without a scope gets that of the flags, or else the token's.
func (d *Dir) Read(flags, token tenancy.Scope) (*Contents, error) {
	c := &Contents{Services: d.Services}
	var problems []error
	seen := map[ID]*Entry{}
	for _, path := range d.Paths {
		e, err := ReadEntry(path, flags, token)
		if err != nil {
			problems = append(problems, err)
		} else if first := seen[IDOf(e.Entry)]; first != nil {
			problems = append(problems, fmt.Errorf("%s: %s is already defined in %s", e.File.Position("Name"), Title(e.Entry),
				first.File.Position("Name")))
		} else {
			seen[IDOf(e.Entry)], c.Written = e, append(c.Written, e)
		}
	}
	if c.Entries = c.Written; len(problems) > 0 || d.Services == nil {
		return c, errors.Join(problems...)
	}
	return c, c.expand(seen, flags, token)
}

// Wildcards returns the written intentions for all services of a namespace or a partition. They can override a call.
func (c *Contents) Wildcards() (all []servicesfile.Written) {
	for _, e := range c.Written {
		if e.ServiceIntentions != nil && e.Name == tenancy.Wildcard {
			all = append(all, servicesfile.Written{Entry: e.Entry, Path: e.File.Path})
		}
	}
	return all
}

// expand sets the entries from services.yaml and the written ones, which it takes out of unmerged.
func (c *Contents) expand(unmerged map[ID]*Entry, flags, token tenancy.Scope) error {
	sample := &configentry.Entry{Kind: configentry.KindServiceDefaults}
	if err := lictor.CompleteScope(sample, flags, token); err != nil {
		return fmt.Errorf("%s: %w", c.Services.Path, err)
	}
	written := make([]servicesfile.Written, len(c.Written))
	for i, e := range c.Written {
		written[i] = servicesfile.Written{Entry: e.Entry, Path: e.File.Path}
	}
	x, err := c.Services.Expand(sample.Scope, written)
	if err != nil {
		return err
	}

	c.Scope, c.Uncalled, c.Overridden, c.Entries = sample.Scope, x.Uncalled, x.Overridden, nil
	for _, described := range x.Entries {
		e := &Entry{Entry: described.Entry, File: &File{Path: c.Services.Path}}
		if w := unmerged[IDOf(e.Entry)]; w != nil {
			e.File, e.Converted = w.File.mergedInto(described), w.Converted
			delete(unmerged, IDOf(e.Entry))
		}
		e.File.servicesPath, e.File.described = c.Services.Path, described
		c.Entries = append(c.Entries, e)
	}
	for _, e := range c.Written {
		if unmerged[IDOf(e.Entry)] != nil {
			c.Entries = append(c.Entries, e)
		}
	}
	return nil
}
