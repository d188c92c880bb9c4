package acl

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// place is where in the nesting of blocks a rule stands.
type place struct {
	level
	partition selector
	namespace selector
}

type level uint8

const (
	atTop level = 1 << iota
	inPartition
	inNamespace
)

func (p place) String() string {
	switch p.level {
	case inPartition:
		return p.partition.describe("partition")
	case inNamespace:
		return p.namespace.describe("namespace")
	}
	return "the top level"
}

// grammar has the properties of a keyword: its resource, whether it has a label and a _prefix form, and the allowed
// blocks.
type grammar struct {
	resource Resource
	labelled bool
	allowed  level
}

const anywhere = atTop | inPartition | inNamespace

// keywords are the words without _prefix.
var keywords = map[string]grammar{
	"acl":        {ACL, false, anywhere},
	"agent":      {Agent, true, anywhere},
	"caller":     {CallerName, true, anywhere},
	"controller": {Controller, true, atTop | inPartition},
	"event":      {Event, true, anywhere},
	"identity":   {Identity, true, anywhere},
	"key":        {Key, true, anywhere},
	"keyring":    {Keyring, false, anywhere},
	"mesh":       {Mesh, false, atTop | inPartition},
	"namespace":  {namespaceObject, true, atTop | inPartition},
	"node":       {Node, true, anywhere},
	"operator":   {Operator, false, anywhere},
	"partition":  {partitionObject, true, atTop},
	"peering":    {Peering, false, atTop | inPartition},
	"query":      {Query, true, anywhere},
	"revocation": {Revocation, false, anywhere},
	"routing":    {Routing, false, anywhere},
	"secrets":    {Secrets, false, atTop},
	"service":    {Service, true, anywhere},
	"session":    {Session, true, anywhere},
}

// reader turns the entries of a document into rules.
type reader struct {
	rules []rule
}

// seenKeys has the entries of an object by keyword and label.
type seenKeys map[[2]string]seenEntry

type seenEntry struct {
	at    position
	value value
}

// repeated records an entry, and reports whether an identical one came before. A different one with the same word and
// label is an error, since parsers disagree on which one counts.
func (r *reader) repeated(seen seenKeys, at position, word, label, shown string, v value) (bool, error) {
	k := [2]string{word, label}
	first, found := seen[k]
	switch {
	case !found:
		seen[k] = seenEntry{at, v}
	case first.value.canonical() != v.canonical():
		return false, syntaxError(at, "%s is already set at %d:%d", shown, first.at.line, first.at.col)
	}
	return found, nil
}

// content returns everything after the keyword of an entry as one value.
func (it item) content() value {
	return value{kind: objectValue, items: []item{{keys: it.keys[1:], value: it.value}}}
}

// canonical returns the same text for values that differ only in layout, in the order of entries, or in the case of
// attributes and dispositions.
func (v value) canonical() string {
	if v.kind != objectValue {
		return fmt.Sprintf("%d%q", v.kind, strings.ToLower(v.text))
	}
	entries := make([]string, len(v.items))
	for i, it := range v.items {
		for _, k := range it.keys {
			if it.value.kind != objectValue { // an attribute, not a label
				k.text = strings.ToLower(k.text)
			}
			entries[i] += strconv.Quote(k.text)
		}
		entries[i] += "=" + it.value.canonical()
	}
	slices.Sort(entries)
	return "{" + strings.Join(entries, ",") + "}"
}

// body reads the entries of the document or of a partition or namespace block.
func (r *reader) body(items []item, in place) error {
	seen := seenKeys{}
	for _, it := range items {
		word := strings.ToLower(it.keys[0].text)
		if word == "policy" && in.level != atTop {
			continue // handled by attributes
		}
		name, prefixed := strings.CutSuffix(word, "_prefix")
		g, known := keywords[name]
		if !known || prefixed && !g.labelled {
			return syntaxError(it.keys[0].at, "unknown resource %q in %s%s", it.keys[0].text, in, strict.Suggest(name, slices.Sorted(maps.Keys(keywords))...))
		}
		if g.allowed&in.level == 0 {
			return errs.Errorf(errs.Invalid, "Invalid Policy rules: At %d:%d: %s rules are not allowed in %s",
				it.keys[0].at.line, it.keys[0].at.col, word, in)
		}
		if it.assigned || !g.labelled {
			if skip, err := r.repeated(seen, it.keys[0].at, word, "=", word, it.content()); err != nil {
				return err
			} else if skip {
				continue
			}
		}
		base := rule{at: it.keys[0].at, keyword: word, partition: in.partition, namespace: in.namespace, resource: g.resource, prefix: prefixed || !g.labelled}
		if !g.labelled {
			if err := r.unlabelled(it, base); err != nil {
				return err
			}
			continue
		}
		if err := r.labelled(it, base, in, seen); err != nil {
			return err
		}
	}
	return nil
}

// unlabelled reads word = "disposition". An empty disposition says nothing.
func (r *reader) unlabelled(it item, base rule) error {
	if len(it.keys) > 1 {
		return syntaxError(it.keys[1].at, "%s does not accept a label", base.keyword)
	}
	text, err := it.value.str("root." + base.keyword)
	if err != nil || text == "" && !base.resource.narrow() { // an empty narrow rule is an error, as in 0.7.0
		return err
	}
	base.access = disposition(text, false)
	if base.resource == Secrets && base.access != Deny {
		return errs.Errorf(errs.Invalid, "Invalid secrets policy: %q (at %d:%d): use deny, or remove the rule", text, base.at.line, base.at.col)
	}
	if base.access == Unset {
		return errs.Errorf(errs.Invalid, "Invalid %s policy: %q (at %d:%d): use read, write or deny", base.keyword, text,
			base.at.line, base.at.col)
	}
	return r.add(base)
}

// labelled reads word "label" {…} and word = { "label" = {…} … }.
func (r *reader) labelled(it item, base rule, in place, seen seenKeys) error {
	entries := []item{{keys: it.keys[1:], value: it.value}}
	if len(it.keys) == 1 {
		entries = it.value.items
	}
	if len(it.keys) == 1 && (it.value.kind != objectValue || len(entries) == 0 && base.resource.narrow()) {
		return syntaxError(it.value.at, "%s needs a label and a block: %s \"…\" { … }", base.keyword, base.keyword)
	}
	for _, e := range entries {
		if len(e.keys) != 1 {
			return syntaxError(e.keys[1].at, "%s accepts only one label (the quoted name): %s \"…\" { … }", base.keyword, base.keyword)
		}
		if e.value.kind != objectValue {
			return syntaxError(e.keys[0].at, "%s needs a label and a block: %s \"…\" { … }", base.keyword, base.keyword)
		}
		one := base
		one.label = e.keys[0].text
		if len(it.keys) == 1 {
			one.at = e.keys[0].at
		}
		if one.resource == partitionObject || one.resource == namespaceObject {
			one.label = strings.ToLower(one.label)
		}
		if skip, err := r.repeated(seen, one.at, one.keyword, "/"+one.label, one.title(), e.value); err != nil {
			return err
		} else if skip {
			continue
		}
		if err := r.block(e.value.items, one, in); err != nil {
			return err
		}
	}
	return nil
}

// title names a labelled rule in errors.
func (r *rule) title() string { return r.keyword + ` "` + r.label + `"` }

// block reads the content of a labeled rule.
func (r *reader) block(items []item, one rule, in place) error {
	switch one.resource {
	case partitionObject:
		in.level, in.partition = inPartition, selector{exactly, one.label}
		switch {
		case one.prefix:
			in.partition.how = withPrefix
		case one.label == "": // an empty name is the policy's own partition or namespace
			in.partition = selector{how: own}
		}
		one.partition = in.partition
	case namespaceObject:
		in.level, in.namespace = inNamespace, selector{exactly, one.label}
		if one.prefix {
			in.namespace.how = withPrefix
		}
		one.namespace = in.namespace
	default:
		if err := r.attributes(&one, items); err != nil {
			return err
		}
		return r.add(one)
	}
	if err := one.checkTenant(); err != nil {
		return err
	}
	if err := r.attributes(&one, items); err != nil {
		return err
	}
	// The block's own policy speaks about the partition or namespace as a whole.
	one.label, one.prefix = "", true
	if err := r.add(one); err != nil {
		return err
	}
	return r.body(items, in)
}

// checkTenant rejects a label that is no valid name of a partition or namespace.
func (r *rule) checkTenant() error {
	name := r.label
	if name == "" && r.resource == partitionObject {
		return nil
	}
	if r.prefix {
		name += "x" // a prefix is valid if a longer name is
		if r.label == "" {
			return nil
		}
	}
	check := tenancy.ValidateNamespace
	if r.resource == partitionObject {
		check = tenancy.ValidatePartition
	}
	if check(name) != nil {
		return syntaxError(r.at, "%s is not a valid name; use %s_prefix \"\" to match all names", r.title(),
			strings.TrimSuffix(r.keyword, "_prefix"))
	}
	return nil
}

// attributes reads policy, intentions and sentinel. In the block of a partition or namespace, body reads all other
// entries.
func (r *reader) attributes(block *rule, items []item) error {
	container := block.resource == partitionObject || block.resource == namespaceObject
	seen := seenKeys{}
	for _, it := range items {
		word, at := strings.ToLower(it.keys[0].text), it.keys[0].at
		isPolicy := word == "policy"
		isIntentions := word == "intentions" && (block.resource == Service || block.resource == Identity)
		isSentinel := word == "sentinel" && (block.resource == Key || block.resource == Node || block.resource == Service)
		if container && !isPolicy {
			continue
		}
		if !isPolicy && !isIntentions && !isSentinel {
			return syntaxError(at, "unknown attribute %q in %s%s", it.keys[0].text, block.title(),
				strict.Suggest(word, "policy", "intentions", "sentinel"))
		}
		if _, err := r.repeated(seen, at, word, "", block.title()+": "+word, it.value); err != nil {
			return err
		}
		if len(it.keys) > 1 {
			return syntaxError(it.keys[1].at, "%s does not accept a label", word)
		}
		var err error
		switch {
		case isPolicy:
			block.access, err = block.disposition(it, block.keyword)
		case isIntentions:
			block.intentions, err = block.disposition(it, block.keyword+" intentions")
		default:
			err = r.checkSentinel(it.value)
		}
		if err != nil {
			return err
		}
	}
	if block.access == Unset && !container {
		return errs.Errorf(errs.Invalid, "Invalid %s policy: %s lacks policy = \"…\" (at %d:%d)", block.keyword, block.title(),
			block.at.line, block.at.col)
	}
	return nil
}

// disposition returns the access in an attribute of a labeled rule.
func (r *rule) disposition(it item, kind string) (Access, error) {
	text, err := it.value.str(r.title() + "." + it.keys[0].text)
	if err != nil {
		return Unset, err
	}
	a := disposition(text, r.resource == Key && kind == r.keyword)
	if a == Unset {
		return Unset, errs.Errorf(errs.Invalid, "Invalid %s policy: %s has the unsupported value %q (at %d:%d): use read, write or deny",
			kind, r.title(), text, it.value.at.line, it.value.at.col)
	}
	return a, nil
}

// disposition returns the access for a word in any case, Unset for an unknown word.
func disposition(word string, list bool) Access {
	switch strings.ToLower(word) {
	case "deny":
		return Deny
	case "read":
		return Read
	case "list":
		if list {
			return List
		}
	case "write":
		return Write
	}
	return Unset
}

// checkSentinel validates a sentinel block, which has no effect.
func (r *reader) checkSentinel(v value) error {
	if v.kind != objectValue {
		return syntaxError(v.at, "sentinel needs a block: sentinel { … }")
	}
	seen := seenKeys{}
	for _, it := range v.items {
		word, at := strings.ToLower(it.keys[0].text), it.keys[0].at
		if word != "code" && word != "enforcementlevel" {
			return syntaxError(at, "unknown attribute %q in sentinel", it.keys[0].text)
		}
		if _, err := r.repeated(seen, at, word, "", "sentinel: "+word, it.value); err != nil {
			return err
		}
		if _, err := it.value.str("sentinel." + word); err != nil || len(it.keys) > 1 {
			return syntaxError(at, "sentinel: %s must be a string", word)
		}
	}
	return nil
}

// str returns the string value of v; path is for the error.
func (v value) str(path string) (string, error) {
	const block = `%s: unknown type for string *ast.ObjectList (expected a string, got a block): write = "…" instead of { … }`
	switch {
	case v.kind == stringValue:
		return v.text, nil
	case v.kind == objectValue && len(v.items) > 0:
		return "", syntaxError(v.items[0].keys[0].at, block, path)
	case v.kind == objectValue:
		return "", syntaxError(v.at, block, path)
	}
	return "", syntaxError(v.at, "%s: expected a string got: %s", path, v.text)
}

func (r *reader) add(one rule) error {
	if len(r.rules) >= MaxRules {
		return errs.Errorf(errs.Invalid, "Failed to parse ACL rules: At %d:%d: more than %d rules", one.at.line, one.at.col, MaxRules)
	}
	r.rules = append(r.rules, one)
	return nil
}
