package e2e

import (
	"maps"
	"slices"
	"strings"
)

// modeModel is what an operator has asked for. Services are NAMESPACE/NAME, possibly with wildcards.
type modeModel struct {
	defaultAllow bool
	entries      map[string]*modelEntry // by destination
	files        map[string]*modelEntry // of lictor apply
}

type modelEntry struct {
	allows map[string]bool // by source
	mode   string
	owned  bool
}

// widening returns a service and the wildcards that cover it, the narrowest first.
func widening(service string) []string {
	namespace, _, _ := strings.Cut(service, "/")
	return []string{service, namespace + "/*", "*/*"}
}

// rule returns the intention that decides about a call, "" for the default, and its decision.
func (m *modeModel) rule(source, destination string) (from, to string, allowed bool) {
	for _, to := range widening(destination) {
		for _, from := range widening(source) {
			if e := m.entries[to]; e != nil {
				if allowed, found := e.allows[from]; found {
					return from, to, allowed
				}
			}
		}
	}
	return "", "", m.defaultAllow
}

func (m *modeModel) audits(destination string) bool {
	for _, to := range widening(destination) {
		if e := m.entries[to]; e != nil && e.mode != "" {
			return e.mode == "audit"
		}
	}
	return false
}

func (m *modeModel) allows(source, destination string) bool {
	from, to, allowed := m.rule(source, destination)
	isExact := from == source && to == destination
	return allowed || m.audits(destination) && !isExact
}

// change applies a change to an entry, which exists only while it has a source or a mode.
func (m *modeModel) change(destination string, change func(*modelEntry)) {
	e := m.entries[destination]
	if e == nil {
		e = &modelEntry{allows: map[string]bool{}}
	}
	if change(e); len(e.allows) > 0 || e.mode != "" {
		m.entries[destination] = e
	} else {
		delete(m.entries, destination)
	}
}

func (m *modeModel) setMode(destination, mode string) {
	for covered, e := range m.entries {
		if mode == "enforce" && e.mode == "audit" && slices.Contains(widening(covered), destination) {
			m.change(covered, func(e *modelEntry) { e.mode = "" })
		}
	}
	m.change(destination, func(e *modelEntry) { e.mode = mode })
}

func (m *modeModel) apply(prune bool) {
	maps.DeleteFunc(m.entries, func(_ string, e *modelEntry) bool { return prune && e.owned })
	for destination, file := range m.files {
		m.entries[destination] = &modelEntry{allows: maps.Clone(file.allows), mode: file.mode, owned: true}
	}
}

// openedByApply returns the destinations for which apply needs -force: they are explicitly enforced, and would inherit audit mode
// because their files have no mode or are pruned.
func (m *modeModel) openedByApply(prune bool) (opened []string) {
	after := modeModel{entries: maps.Clone(m.entries), files: m.files}
	after.apply(prune)
	for destination, stored := range m.entries {
		next := after.entries[destination]
		if stored.mode == "enforce" && (next == nil || next.mode == "") && after.audits(destination) {
			opened = append(opened, destination)
		}
	}
	return opened
}
