// Package configdir implements lictor apply and lictor export, which keep config entries equal to a directory of files.
package configdir

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/cli/meshdir"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// ownerKey is the key in Meta for the owner of an entry that apply has written. It is no part of files and differences.
const ownerKey = configentry.OwnerKey

// entry is a normalized config entry of a file or of the servers.
type entry struct {
	*configentry.Entry
	owner    string // of a stored entry
	disowned bool   // Meta has the owner "": somebody has removed the owner, which a file can confirm with the same value
	shared   bool   // of a file: the stored entry keeps its owner; see markShared
	index    uint64 // ModifyIndex of a stored entry
	marked   bool   // services.yaml contributes to the entry, or did when it was stored

	file *meshdir.File // nil for a stored entry

	converted []string // of a file; see configentry.Write
}

type entryID = meshdir.ID

// fromFiles returns the entries of a directory.
func fromFiles(files []*meshdir.Entry) []*entry {
	entries := make([]*entry, len(files))
	for i, f := range files {
		e := &entry{Entry: new(*f.Entry), file: f.File, converted: f.Converted}
		e.Meta = maps.Clone(e.Meta)
		e.takeOwner()
		e.marked, entries[i] = f.File.InServices(), e
	}
	return entries
}

func (e *entry) id() entryID { return meshdir.IDOf(e.Entry) }

func (e *entry) String() string { return meshdir.Title(e.Entry) }

// lacksSecret reports whether the servers have removed the secret of e, since the token may not write it.
func (e *entry) lacksSecret() bool {
	if p := e.JWTProvider; p != nil && p.JSONWebKeySet != nil && p.JSONWebKeySet.Local != nil {
		return *p.JSONWebKeySet.Local == configentry.LocalJWKS{}
	}
	return e.InlineCertificate != nil && e.InlineCertificate.PrivateKey == ""
}

// takeOwner moves the owner out of Meta.
func (e *entry) takeOwner() {
	owner, set := e.Meta[ownerKey]
	e.owner, e.marked = servicesfile.Owner(owner)
	e.disowned = set && owner == ""
	delete(e.Meta, ownerKey)
}

// lostOwner reports whether the stored entry e had an owner, and has none now although its file does not say so.
func (e *entry) lostOwner(file *entry) bool { return e.disowned && !file.disowned }

// storedOwner returns the value of ownerKey for e with an owner.
func (e *entry) storedOwner(owner string) string {
	if e.marked {
		return servicesfile.MarkedOwner(owner)
	}
	return owner
}

// ownedBy returns the entry as it is written, with this value of ownerKey.
func (e *entry) ownedBy(owner string) *configentry.Entry {
	out := *e.Entry
	out.Meta = map[string]string{ownerKey: owner}
	maps.Copy(out.Meta, e.Meta)
	return &out
}

// dependencyOrder has each kind after the kinds that it can refer to. Other kinds follow.
var dependencyOrder = []configentry.Kind{
	configentry.KindMesh, configentry.KindProxyDefaults, configentry.KindSamenessGroup, configentry.KindJWTProvider,
	configentry.KindInlineCertificate, configentry.KindFileSystemCertificate, configentry.KindServiceDefaults,
	configentry.KindServiceResolver, configentry.KindServiceSplitter, configentry.KindServiceRouter, configentry.KindServiceIntentions,
}

func compareEntries(a, b *entry) int {
	rank := func(e *entry) int {
		if i := slices.Index(dependencyOrder, e.Kind); i >= 0 {
			return i
		}
		return len(dependencyOrder)
	}
	if a.Kind != b.Kind {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Kind, b.Kind))
	}
	return a.Destination().Compare(b.Destination())
}
