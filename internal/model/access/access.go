// Package access derives from a cluster's ACL objects who can obtain which permissions, and which of them lictor setup and the
// controllers would not have granted. Its results depend only on the Facts.
package access

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Facts are the stored objects of whole partitions at one moment. They are read-only.
type Facts struct {
	Datacenter   string
	DefaultAllow bool // the default policy
	Namespaces   []*tenancy.Namespace
	Policies     []*acl.Policy // the built-in ones may be missing
	Roles        []*acl.Role
	Methods      []*authmethod.Method
	Rules        []*authmethod.BindingRule
	Tokens       []*acl.Token // without expired ones
	Tasks        []taskrole.RunningTask
	Queries      []Query                 // the prepared queries that hold a token
	IAMEntities  []*authmethod.IAMEntity // the last responses of IAM about those who have logged in
	ProxyKinds   map[string]string       // of the registered proxies, by the ID of their task

	TrustDomain  string
	ControlPlane bool         // a server belongs to the module control-plane
	Controllers  []Controller // those with a current report
	ECSClusters  []ECSCluster // those with a node in the catalog
}

// Result is what follows from Facts.
type Result struct {
	Entries []Entry           // of logins, and then of prepared queries and of tokens that no login would issue
	Drift   []finding.Finding // objects that grant what setup would not
	Queries []finding.Finding // what anybody can read by prepared queries
	Stale   []finding.Finding // tokens of logins with more than a new login would get

	// The fields below leave out the default policy.
	Tasks      []finding.Finding      // what tasks can write beyond their needs
	Privileges []Privilege            // for the task roles that only AWS knows
	TaskRoles  []string               // the ARNs of the roles that auth methods for tasks name, or have lately admitted
	Tokens     map[string]TokenAccess // by accessor
}

// Entry is the access that some principals obtain by a login, or that some tokens have. A name in angle brackets, such as
// <session_name>, is a value of the principal. A login fails if that results in an invalid name.
type Entry struct {
	Method        string       `json:",omitempty"` // the auth method; absent for tokens
	Who           []string     // IAM ARNs, of which a pattern excludes listed roles; issuers; tokens; or the users of prepared queries
	If            []Condition  `json:",omitempty"` // what selects this namespace
	Lifetime      string       `json:",omitempty"` // of a login's token with all renewals, or `unlimited`
	Links         []string     // roles, policies and identities; without any, a login needs one of Cases
	Permissions   []Permission // with the namespace's defaults; the last one that matches decides
	Cases         []Case       `json:",omitempty"` // several give at most their sum: a rule of one can override another
	tenancy.Scope              // of the token
}

// Case is the effect of binding rules that depend on values which only a login shows.
type Case struct {
	If          []Condition  // all have to hold
	Denied      bool         `json:",omitempty"` // the login fails
	Links       []string     // in addition to those of the entry
	Permissions []Permission // they follow those of the entry
}

// Condition restricts the values of a principal, by a selector or by the result of a template.
type Condition struct {
	Selector string `json:",omitempty"` // of a rule
	Not      bool   `json:",omitempty"` // the selector does not match
	Template string `json:",omitempty"` // a name with values of the principal
	Value    string `json:",omitempty"` // what Template results in, in any case
}

// String returns the condition for people.
func (c Condition) String() string {
	switch {
	case c.Template != "":
		return fmt.Sprintf("%s is %q", c.Template, c.Value)
	case c.Not:
		return "not (" + c.Selector + ")"
	}
	return "(" + c.Selector + ")"
}

// DescribeConditions returns conditions that all have to hold, for people.
func DescribeConditions(all []Condition) string {
	texts := make([]string, len(all))
	for i, c := range all {
		texts[i] = c.String()
	}
	return strings.Join(texts, " and ")
}

// Derive returns the access and the drift. It fails if a stored object cannot be parsed.
func Derive(f Facts) (Result, error) {
	d := newDeriver(f)
	var result Result
	var methods []*method
	var logins []*login
	for _, stored := range f.Methods {
		m, err := d.newMethod(stored)
		if err != nil {
			return Result{}, fmt.Errorf("auth method %s: %w", qualified(stored.Scope, stored.Name), err)
		}
		methods = append(methods, m)
		own := d.logins(m, m.principals()...)
		logins = append(logins, own...)
		result.Drift = append(result.Drift, d.methodDrift(m, own)...)
	}
	result.Drift = append(result.Drift, d.defaultsDrift()...)

	for _, l := range logins {
		result.Entries = append(result.Entries, d.loginEntry(l))
	}
	tokens, stale := d.tokens(logins)
	queries, open := d.queries()
	result.Entries = merge(slices.Concat(result.Entries, queries, tokens))
	result.Queries = open
	result.Stale = stale

	if d.DefaultAllow { // which has a finding of its own, and would hide what the rules grant
		d.DefaultAllow = false
		clear(d.compiled)
	}
	d.queryTasks(methods, logins, &result)
	result.Tokens = d.tokenAccess()
	return result, d.err
}

// merge joins the entries that differ only in Who.
func merge(entries []Entry) (merged []Entry) {
	positions := map[string]int{}
	for _, e := range entries {
		key := fmt.Sprint(e.Method, e.Scope, e.If, e.Lifetime, e.Links, e.Permissions, e.Cases)
		if i, found := positions[key]; found {
			merged[i].Who = append(merged[i].Who, e.Who...)
			continue
		}
		positions[key] = len(merged)
		merged = append(merged, e)
	}
	return merged
}

func (d *deriver) loginEntry(l *login) Entry {
	e := Entry{
		Method: l.method.String(), Who: []string{l.principal.who}, If: l.conditions, Scope: l.scope, Links: names(l.links),
		Lifetime: "unlimited",
	}
	if l.method.lifetime > 0 && !l.principal.weaker {
		e.Lifetime = l.method.lifetime.Round(time.Second).String()
	}
	base := noRights
	if len(l.links) > 0 {
		base = d.tokenRights(l.scope, l.links)
	}
	e.Permissions = d.difference(noRights, base)
	for _, c := range l.cases {
		next := Case{If: c.conditions, Denied: c.denied, Links: names(c.links), Permissions: []Permission{}}
		if !c.denied {
			next.Permissions = d.difference(base, d.tokenRights(l.scope, union(l.links, c.links)))
		}
		e.Cases = append(e.Cases, next)
	}
	return e
}

// qualified returns a name with the parts of its scope that are not the default.
func qualified(scope tenancy.Scope, name string) string {
	return configentry.Service{Name: name, Scope: scope}.String()
}
