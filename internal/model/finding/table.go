package finding

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Code identifies a kind of finding. Programs match it, so a released code is never renamed or reused.
type Code string

// Permission is what a token needs to see a finding.
type Permission string

// The permissions. Each value is also its text in the reference.
const (
	ReadCalls    Permission = "`service:read` on both services, and `intention:read` on the called one"
	ReadZone     Permission = "`service:read` and `intention:read` on the affected services"
	ReadInstance Permission = "`node:read` on the node, and `service:read` on the service"
	ReadService  Permission = "`service:read` on the service"
	ReadEntry    Permission = "the permission to read the config entry"
	ReadACL      Permission = "`acl:read`"
	ReadPeering  Permission = "`peering:read`"
	ReadOperator Permission = "`operator:read`"
	ReadImported Permission = "the permission to read the object that is not copied"
	Public       Permission = "none"
	Local        Permission = "none: `lictor doctor` finds it with your own credentials"
)

// Definition is a row of the table. Its texts have placeholders such as {name}, which New replaces.
type Definition struct {
	Code     Code
	Group    string   // the heading in the reference, and the kind in GET /v1/operator/attention
	Severity Severity // the highest; a rule lowers an error to a warning if few calls are affected
	Cause    string   // see Finding.Cause

	Headline, What, Remedy string
	Command                string // its words are quoted for a shell

	// Threshold is when the finding appears and ends, in sentences for the reference. A code that testdata/commonest.md explains has
	// that there.
	Threshold string

	Permission Permission
	Delay      time.Duration // see Finding.Delay
	Symptom    bool          // the cause is probably elsewhere, so other findings come first
	Past       bool          // the finding outlasts its events; Finding.Last has the latest, if they can recur
	Unknown    bool          // the finding reports that evidence is missing, and not that calls fail
	Precedes   bool          // it comes before all others of its severity, whose remedies may do harm while it lasts

	ExplainedBy []Relation // its possible causes; see Group
	Explains    []Relation // its possible effects, for a cause that their rows do not list
	Plural      string     // the headline if several tasks or callers of a service have this finding, which are then one problem
}

// table is complete once the package's variables are initialized. Its rows are in the files codes_*.go.
var table = map[Code]*Definition{}

// define adds a row to the table, so that one declaration has both the row and the name by which rules refer to it.
func define(d Definition) Code {
	if table[d.Code] != nil {
		panic("finding: two rows for the code " + d.Code)
	}
	table[d.Code] = &d
	return d.Code
}

// Definition returns the row of a code, which is read-only. It is empty for the code of a later release.
func (c Code) Definition() *Definition {
	if d := table[c]; d != nil {
		return d
	}
	return &Definition{Code: c}
}

// Definitions returns all rows, by group and code.
func Definitions() []*Definition {
	return slices.SortedFunc(maps.Values(table), func(a, b *Definition) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Code, b.Code))
	})
}

// Reference returns the place of a code in the manual, or "" without a code.
func (c Code) Reference() string {
	if c == "" {
		return ""
	}
	return "docs/reference/findings.md#" + string(c)
}

var placeholder = regexp.MustCompile(`\{[a-z][a-z_]*\}`)

// Part is a piece of a text of a Definition: its own words, and then a placeholder unless the text ends.
type Part struct{ Text, Placeholder string }

// Parts splits a text of a Definition for readers. Placeholders are named in words.
func Parts(template string) (parts []Part) {
	end := 0
	for _, match := range placeholder.FindAllStringIndex(template, -1) {
		name := strings.TrimPrefix(template[match[0]+1:match[1]-1], "quoted_")
		parts = append(parts, Part{template[end:match[0]], strings.ReplaceAll(name, "_", " ")})
		end = match[1]
	}
	return append(parts, Part{Text: template[end:]})
}

// Meaning returns the text that describes a code: the details, since related codes share a headline, unless they are mostly values.
func (d *Definition) Meaning() string {
	if words := strings.Fields(placeholder.ReplaceAllString(d.What, "")); len(words) < 4 && d.Headline != "" {
		return d.Headline
	}
	return d.What
}

// expand replaces placeholders in one pass, so that those in a user's text stay text.
func expand(template string, subject Subject, values Values) string {
	return placeholder.ReplaceAllStringFunc(template, func(match string) string {
		name := match[1 : len(match)-1]
		if value, ok := values[name]; ok {
			return fmt.Sprint(value)
		}
		if name == "name" {
			return subject.Name
		}
		return match
	})
}
