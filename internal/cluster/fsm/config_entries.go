package fsm

import (
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/accessvalidate"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	register(commands{
		100: ConfigEntrySet{},
		101: ConfigEntryDelete{},
		102: IntentionSet{},
		103: IntentionDelete{},
	})
}

// ConfigEntrySet creates or replaces an entry, which must be normalised (configentry.Entry.Normalize). With Compare the
// stored entry must have the ModifyIndex IfIndex, 0 if there is none.
type ConfigEntrySet struct {
	Entry   configentry.Entry
	Compare bool
	IfIndex uint64
	// ClearMode lets service-intentions without a Mode replace the mode enforce, even if they then inherit audit mode.
	ClearMode bool        `codec:",omitempty"`
	Author    *acl.Author `codec:",omitempty"` // does not affect the state
}

// Apply implements Command. If the comparison fails and the content differs from the stored entry, Apply returns
// ErrChanged. It returns errs.Invalid if the scope does not exist or the mesh entry forbids the content.
func (c ConfigEntrySet) Apply(tx *state.Tx) error {
	e := c.Entry
	old, _, err := tx.ConfigEntry(nil, e.Kind, e.Scope, e.Name)
	if err != nil {
		return err
	}
	if err := checkEntryScope(tx, e.Scope); err != nil {
		return err
	}
	if e.Kind == configentry.KindServiceIntentions {
		keepLegacy(&e, old)
	}
	if e.Kind == configentry.KindServiceIntentions && !c.ClearMode {
		if err := keepEnforce(tx, &e, old); err != nil {
			return err
		}
	}
	if c.Compare && indexOf(old) != c.IfIndex && (old == nil || old.Hash() != e.Hash()) {
		return ErrChanged
	}
	if err := checkPermissive(tx, &e); err != nil {
		return err
	}
	if err := checkGroups(tx, &e); err != nil {
		return err
	}
	tx.NoteAuthor(c.Author, e.Kind, e.Scope, e.Name)
	return tx.PutConfigEntry(e)
}

func (c ConfigEntrySet) precheck(tx *state.Tx) error {
	if err := c.check(tx, tx); err != nil {
		return err
	}
	return checkChains(tx, &c.Entry, &c.Entry)
}

// check is precheck without discovery chains. after has the other changes of a ConfigEntryTxn.
func (c ConfigEntrySet) check(tx, after *state.Tx) error {
	if err := accessvalidate.Entry(&c.Entry); err != nil {
		return err
	}
	if err := checkProvidersExist(after, c.Entry.Scope, c.Entry.JWTProviders()); err != nil {
		return err
	}
	return checkEntryName(tx, &c.Entry)
}

func indexOf(e *configentry.Entry) uint64 {
	if e == nil {
		return 0
	}
	return e.ModifyIndex
}

// checkEntryScope is CheckScope with support for the namespace wildcard, which stands for all namespaces of a
// partition.
func checkEntryScope(tx *state.Tx, s tenancy.Scope) error {
	if s.Namespace == tenancy.Wildcard {
		s = s.PartitionRoot()
	}
	return tx.CheckScope(s)
}

// checkPermissive rejects permissive mutual TLS, which accepts connections without TLS, unless allowed in the mesh
// entry.
func checkPermissive(tx *state.Tx, e *configentry.Entry) error {
	if !e.AllowsPlaintext() {
		return nil
	}
	mesh, _, err := tx.ConfigEntry(nil, configentry.KindMesh, e.Scope, configentry.MeshName)
	if err == nil && (mesh == nil || !mesh.Mesh.AllowEnablingPermissiveMutualTLS) {
		err = errs.New(errs.Invalid, `MutualTLSMode cannot be "permissive": set AllowEnablingPermissiveMutualTLS in the mesh config entry first`)
	}
	return err
}

// keepLegacy copies the legacy fields (ID, Meta, times) of sources from old to the same sources in e, and clears these
// fields in all new sources: only IntentionSet assigns an ID. Sources of old without legacy fields are removed first to
// keep the search short, since later log entries wait meanwhile.
func keepLegacy(e, old *configentry.Entry) {
	old = withLegacy(old)
	for i := range e.ServiceIntentions.Sources {
		s := &e.ServiceIntentions.Sources[i]
		s.LegacyID, s.LegacyMeta, s.LegacyCreated, s.LegacyUpdated = "", nil, nil, nil
		if was := old.Source(s.Service()); was != nil {
			s.LegacyID, s.LegacyMeta, s.LegacyCreated, s.LegacyUpdated = was.LegacyID, was.LegacyMeta, was.LegacyCreated, was.LegacyUpdated
		}
	}
}

// withLegacy returns an entry that contains only the sources of e with legacy fields, nil if e is nil.
func withLegacy(e *configentry.Entry) *configentry.Entry {
	if e == nil {
		return nil
	}
	made := &configentry.ServiceIntentions{}
	for _, s := range e.ServiceIntentions.Sources {
		if s.LegacyID != "" || s.LegacyMeta != nil || s.LegacyCreated != nil || s.LegacyUpdated != nil {
			made.Sources = append(made.Sources, s)
		}
	}
	return &configentry.Entry{ServiceIntentions: made}
}

// ConfigEntryDelete removes an entry if present; with Compare, only if it has the ModifyIndex IfIndex.
type ConfigEntryDelete struct {
	Kind    configentry.Kind
	Scope   tenancy.Scope
	Name    string
	Compare bool
	IfIndex uint64
	Author  *acl.Author `codec:",omitempty"`
}

func (c ConfigEntryDelete) precheck(tx *state.Tx) error {
	if c.Kind == configentry.KindJWTProvider {
		return checkProviderUnused(tx, c.Scope, c.Name)
	}
	return checkChains(tx, &configentry.Entry{Kind: c.Kind, Name: c.Name, Scope: c.Scope}, nil)
}

// Apply implements Command and returns ErrChanged if the comparison fails.
func (c ConfigEntryDelete) Apply(tx *state.Tx) error {
	old, _, err := tx.ConfigEntry(nil, c.Kind, c.Scope, c.Name)
	if err != nil {
		return err
	}
	if c.Compare && (old == nil || old.ModifyIndex != c.IfIndex) {
		return ErrChanged
	}
	if c.Kind == configentry.KindSamenessGroup && old != nil {
		if err := checkGroupUnused(tx, c.Scope, c.Name); err != nil {
			return err
		}
	}
	tx.NoteAuthor(c.Author, c.Kind, c.Scope, c.Name)
	return tx.DeleteConfigEntry(c.Kind, c.Scope, c.Name)
}

// IntentionSet creates or replaces a source in the service-intentions of a destination, and creates the entry if
// necessary. The source for the same callers is replaced, or with IfID the source with this ID. Source must be
// normalised, which makes it equal to its stored form. A new source has an unused ID, or "".
type IntentionSet struct {
	Destination configentry.Service
	Source      configentry.Source
	Create      bool   // fail if the source exists
	IfID        string // ID of the replaced source, or ""
	Now         time.Time
	Author      *acl.Author `codec:",omitempty"`
}

// Apply implements Command and returns errs.Invalid if the source exists already, is not valid, or has an unknown
// scope, and ErrChanged if the destination has no source with the ID IfID.
func (c IntentionSet) Apply(tx *state.Tx) error {
	d := c.Destination
	old, _, err := tx.ConfigEntry(nil, configentry.KindServiceIntentions, d.Scope, d.Name)
	if err != nil {
		return err
	}
	if err := checkEntryScope(tx, d.Scope); err != nil {
		return err
	}
	s := c.Source
	was := old.Source(s.Service())
	if c.IfID != "" {
		if was = old.SourceByID(c.IfID); was == nil {
			return ErrChanged
		}
	}
	duplicate := c.Create && was != nil
	if c.Create {
		was = nil
	}
	switch {
	case was != nil:
		s.LegacyID, s.LegacyCreated, s.LegacyUpdated = was.LegacyID, was.LegacyCreated, was.LegacyUpdated
		if c.IfID == "" {
			s.LegacyMeta = was.LegacyMeta
		}
	case s.LegacyID != "":
		s.LegacyCreated = &c.Now
	}
	e := old.WithSource(d, s, was)
	if err := e.Normalize(); err != nil {
		if duplicate {
			return fmt.Errorf("%w: this intention already exists; to change it, use consul intention create -replace "+
				"or PUT /v1/connect/intentions/exact", err)
		}
		return err
	}
	if err := checkGroups(tx, e); err != nil {
		return err
	}
	if s.LegacyID != "" && (old == nil || old.Hash() != e.Hash()) {
		at := e.Source(s.Service())
		if at == nil { // the proposed source was not in its stored form
			at = e.SourceByID(s.LegacyID)
		}
		at.LegacyUpdated = &c.Now
	}
	tx.NoteAuthor(c.Author, e.Kind, d.Scope, d.Name)
	return tx.PutConfigEntry(*e)
}

// IntentionDelete removes a source from the service-intentions of a destination; the entry is deleted if nothing
// remains. With IfID the source must have this ID.
type IntentionDelete struct {
	Destination configentry.Service
	Source      configentry.Service
	IfID        string
	Author      *acl.Author `codec:",omitempty"`
	KeepJWT     bool        `codec:",omitempty"` // an entry remains for its JWT requirement alone
}

// Apply implements Command. Deleting a missing source is no error.
func (c IntentionDelete) Apply(tx *state.Tx) error {
	d := c.Destination
	old, _, err := tx.ConfigEntry(nil, configentry.KindServiceIntentions, d.Scope, d.Name)
	was := old.Source(c.Source)
	if err != nil || was == nil || c.IfID != "" && was.LegacyID != c.IfID {
		return err
	}
	tx.NoteAuthor(c.Author, old.Kind, d.Scope, d.Name)
	e := old.WithoutSource(c.Source)
	if e == nil || hasOnlyJWT(e) && !c.KeepJWT {
		return tx.DeleteConfigEntry(configentry.KindServiceIntentions, d.Scope, d.Name)
	}
	return tx.PutConfigEntry(*e)
}

// hasOnlyJWT reports whether e is a service-intentions entry with nothing but a JWT requirement. Commands without KeepJWT, as in the
// logs of earlier releases, delete it.
func hasOnlyJWT(e *configentry.Entry) bool {
	x := e.ServiceIntentions
	return x != nil && x.JWT != nil && len(x.Sources) == 0 && x.Mode == ""
}
