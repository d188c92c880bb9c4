package configentry

import (
	"cmp"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// ServiceIntentions controls which services may call a destination. `Name` is the destination service, or `*` for all services of
// the namespace; with the namespace `*`, for all services of the partition. Names are case-insensitive.
//
// The matching intention with the highest `Precedence` decides. Without one, the servers' `default_intention_policy` applies, else
// the ACL default policy, or allow if ACLs are disabled.
type ServiceIntentions struct {
	// The intentions, one for each caller: at most 4096, where a sameness group counts once for each member. Required unless `Mode` or
	// `JWT` is set.
	Sources []Source
	// A JSON web token (JWT) that every allowed request must have. Only Envoy verifies tokens; the built-in proxy and `tcp` services
	// deny calls that need one.
	JWT *JWTRequirement `json:",omitempty"`
	// `enforce`, or `audit` to let denied calls pass, and count and log them. `Action = "deny"` with an exact source and destination
	// holds in both. Default: the mode of the `*` entry of the namespace, then that of all namespaces, else `enforce`. A write without
	// the field keeps it, and `""` clears it.
	Mode Mode `json:",omitempty" codec:",omitempty"`
}

// Source is an intention: the callers, and an action or permissions.
type Source struct {
	// The calling service, which need not exist, or `*` for all. Partial wildcards are refused. Required.
	Name string
	// The peer cluster of the caller. Without it, the source matches only this cluster, even with the name `*`. Excludes `Partition`;
	// not a wildcard.
	Peer string `json:",omitempty"`
	// The caller's partition; not a wildcard. Default: that of the destination.
	Partition string `json:",omitempty"`
	// The caller's namespace, or `*` together with the name `*`. Default: that of the destination, or `default` with `Peer` or
	// `SamenessGroup`.
	Namespace string `json:",omitempty"`
	// Matches the caller in all members of this existing group. A source that names a partition or peer overrides it. Excludes `Peer`
	// and `Partition`.
	SamenessGroup string `json:",omitempty"`
	// `allow` or `deny`. Set either this or `Permissions`.
	Action Action `json:",omitempty"`
	// Rules for HTTP requests. The first match decides. A source with permissions denies all calls to a `tcp` service.
	Permissions []Permission `json:",omitempty"`
	// Read-only. 9, 8 and 7 if the destination is one service and the source is one service, a namespace, or all namespaces. 6, 5 and 4
	// if the destination is a namespace; 3, 2 and 1 if it is all namespaces.
	Precedence int
	// `consul`, the default and the only value.
	Type string
	// Free text of at most 512 bytes.
	Description string `json:",omitempty"`
	// Read-only: the ID that `POST /v1/connect/intentions` assigned. It stays when the entry is written again.
	LegacyID string `json:",omitempty"`
	// The metadata of an intention with an ID.
	LegacyMeta map[string]string `json:",omitempty"`
	// Read-only: when an intention with an ID was created.
	LegacyCreated *time.Time `json:"LegacyCreateTime,omitempty"`
	// Read-only: when an intention with an ID was last changed.
	LegacyUpdated *time.Time `json:"LegacyUpdateTime,omitempty"`
}

// Action is the action of an intention.
type Action string

// The actions.
const (
	Allow Action = "allow"
	Deny  Action = "deny"
)

// SourceConsul is the only type of a source: a service of the mesh.
const SourceConsul = "consul"

// Permission is the action for requests that match conditions.
type Permission struct {
	// `allow` or `deny`. Required.
	Action Action
	// Conditions on the request. `HTTP` or `JWT` is required.
	HTTP *HTTPPermission `json:",omitempty"`
	// Matches only requests with such a token; for others the next permission applies. A request that only a token would have allowed is
	// denied, even if the default is allow.
	JWT *JWTRequirement `json:",omitempty"`
}

// HTTPPermission matches requests by path, method and headers.
type HTTPPermission struct {
	// Matches exactly this path, after normalization. Set at most one of the three path fields.
	PathExact string `json:",omitempty"`
	// Matches paths with this prefix, which begins with a slash.
	PathPrefix string `json:",omitempty"`
	// Matches paths by an RE2 regular expression. Envoy compares bytes, so a character class with a non-ASCII letter matches all of
	// them.
	PathRegex string `json:",omitempty"`
	// Matches any of `CONNECT`, `DELETE`, `GET`, `HEAD`, `OPTIONS`, `PATCH`, `POST`, `PUT` and `TRACE`. Default: all.
	Methods []string `json:",omitempty"`
	// Conditions on headers. All must match.
	Header []HeaderPermission `json:",omitempty"`
}

// HeaderPermission matches requests by a header.
type HeaderPermission struct {
	// The name of the header. Required, with exactly one of `Present`, `Exact`, `Prefix`, `Suffix`, `Contains` and `Regex`.
	Name string
	// Matches if the header exists.
	Present bool `json:",omitempty"`
	// Matches exactly this value.
	Exact string `json:",omitempty"`
	// Matches values with this prefix.
	Prefix string `json:",omitempty"`
	// Matches values with this suffix.
	Suffix string `json:",omitempty"`
	// Matches values that contain this text.
	Contains string `json:",omitempty"`
	// Matches values by an RE2 regular expression.
	Regex string `json:",omitempty"`
	// Inverts the condition.
	Invert bool `json:",omitempty"`
	// Compares the value case-insensitively. Refused with `Present` and `Regex`.
	IgnoreCase bool `json:",omitempty"`
}

// MaxSources is how many sources an entry may have.
const MaxSources = 4096

func (x *ServiceIntentions) normalize(e *Entry) {
	x.Mode = Mode(strings.ToLower(string(x.Mode)))
	for i := range x.Sources {
		s := &x.Sources[i]
		s.normalize(e.Scope)
		s.Precedence = precedence(s.Namespace, s.Name, e.Namespace, e.Name)
	}
	slices.SortStableFunc(x.Sources, func(a, b Source) int {
		return cmp.Or(-cmp.Compare(a.Precedence, b.Precedence), cmp.Compare(a.id(), b.id()))
	})
}

// normalize fills in the scope of a source from the scope of the destination.
func (s *Source) normalize(destination tenancy.Scope) {
	s.Peer, s.Namespace, s.Partition = strings.ToLower(s.Peer), strings.ToLower(s.Namespace), strings.ToLower(s.Partition)
	if s.Type == "" {
		s.Type = SourceConsul
	}
	if s.Peer != "" || s.SamenessGroup != "" {
		s.Namespace = cmp.Or(s.Namespace, tenancy.DefaultName)
		return
	}
	s.Partition = cmp.Or(s.Partition, destination.Partition)
	s.Namespace = cmp.Or(s.Namespace, destination.Namespace)
	if s.Namespace == tenancy.Wildcard && s.Name != tenancy.Wildcard && destination.Namespace == tenancy.Wildcard {
		s.Namespace = tenancy.DefaultName
	}
}

// id is equal for two sources of an entry with the same callers.
func (s *Source) id() string {
	return strings.Join([]string{s.Peer, strings.ToLower(s.SamenessGroup), s.Partition, s.Namespace, strings.ToLower(s.Name)}, "/")
}

// exactPrecedence is that of an intention without a wildcard.
const exactPrecedence = 9

// precedence returns the API's precedence of an intention: an exact destination counts more than an exact source.
func precedence(sourceNS, source, destinationNS, destination string) int {
	return exactPrecedence - 3*wildcardLevel(destinationNS, destination) - wildcardLevel(sourceNS, source)
}

// wildcardLevel is 0 for a service, 1 for all of a namespace, 2 for all of all namespaces.
func wildcardLevel(namespace, name string) int {
	switch {
	case namespace == tenancy.Wildcard:
		return 2
	case name == tenancy.Wildcard:
		return 1
	}
	return 0
}

func (x *ServiceIntentions) check(e *Entry, wrong *problems) {
	if e.Name == "" {
		wrong.add("Name is required")
	}
	checkWildcards("Name", e.Name, wrong)
	if e.Namespace == tenancy.Wildcard && e.Name != tenancy.Wildcard {
		wrong.add("Namespace can be the wildcard '*' only if Name is also '*'")
	}
	if x.Mode != "" && x.Mode != Audit && x.Mode != Enforce {
		wrong.add("Mode must be set to 'audit' or 'enforce'")
	}
	switch {
	case x.isEmpty():
		wrong.add("At least one source is required.")
	case len(x.Sources) > MaxSources:
		wrong.add("Sources: more than %d sources: the entry has %d", MaxSources, len(x.Sources))
		return
	}
	seen := map[string]bool{}
	for i := range x.Sources {
		s := &x.Sources[i]
		s.check(fmt.Sprintf("Sources[%d]", i), wrong)
		if seen[s.id()] {
			wrong.add("Sources[%d] defines %q more than once", i, s.Name)
		}
		seen[s.id()] = true
	}
	x.JWT.check("JWT", wrong)
}

// checkWildcards reports names that cannot be part of an identity, and names with "*" as a part.
func checkWildcards(at, name string, wrong *problems) {
	if name != tenancy.Wildcard && strings.Contains(name, tenancy.Wildcard) {
		wrong.add("%s: wildcard character '*' cannot be used with partial values: use '*' alone, or an exact name", at)
	}
	if strings.ContainsFunc(name, func(c rune) bool { return c == '/' || c <= ' ' || c == 0x7f || c == '\ufffd' }) {
		wrong.add("%s: %q is not a valid service name: remove slashes, spaces and non-printable characters", at, name)
	}
}

func (s *Source) check(at string, wrong *problems) {
	if s.Name == "" {
		wrong.add("%s.Name is required", at)
	}
	if len(s.Name) > maxName {
		wrong.add("%s.Name must not be longer than %d bytes", at, maxName)
	}
	checkWildcards(at+".Name", s.Name, wrong)
	s.checkScope(at, wrong)
	if s.Type != SourceConsul {
		wrong.add("%s.Type must be set to 'consul'", at)
	}
	if len(s.Description) > maxMetaValue {
		wrong.add("%s.Description exceeds maximum length %d", at, maxMetaValue)
	}
	switch {
	case len(s.Permissions) > 0 && s.Action != "":
		wrong.add("%s.Action must be omitted if Permissions are specified", at)
	case len(s.Permissions) == 0 && s.Action != Allow && s.Action != Deny:
		wrong.add("%s.Action must be set to 'allow' or 'deny'", at)
	}
	for i := range s.Permissions {
		s.Permissions[i].check(fmt.Sprintf("%s.Permissions[%d]", at, i), wrong)
	}
	checkMeta(s.LegacyMeta, wrong)
}

func (s *Source) checkScope(at string, wrong *problems) {
	switch {
	case s.SamenessGroup != "" && (s.Peer != "" || s.Partition != ""):
		wrong.add("%s: SamenessGroup cannot be set with Peer or Partition", at)
	case s.SamenessGroup == tenancy.Wildcard:
		wrong.add("%s: SamenessGroup cannot be the wildcard '*'", at)
	case s.Peer != "" && s.Partition != "":
		wrong.add("%s: Peer and Partition cannot both be set", at)
	case s.Peer == tenancy.Wildcard || s.Partition == tenancy.Wildcard:
		wrong.add("%s: Peer and Partition cannot be the wildcard '*'", at)
	case s.Namespace == tenancy.Wildcard && s.Name != tenancy.Wildcard:
		wrong.add("%s.Namespace can be the wildcard '*' only if Name is also '*'", at)
	case s.Namespace != tenancy.Wildcard && tenancy.ValidateNamespace(s.Namespace) != nil:
		wrong.add("%s.Namespace: %v", at, tenancy.ValidateNamespace(s.Namespace))
	case s.Partition != "" && tenancy.ValidatePartition(s.Partition) != nil:
		wrong.add("%s.Partition: %v", at, tenancy.ValidatePartition(s.Partition))
	}
}

func (p *Permission) check(at string, wrong *problems) {
	if p.Action != Allow && p.Action != Deny {
		wrong.add("%s.Action must be set to 'allow' or 'deny'", at)
	}
	if p.HTTP == nil && p.JWT == nil {
		wrong.add("%s must have some HTTP or JWT matching criteria", at)
	}
	p.JWT.check(at+".JWT", wrong)
	if p.HTTP != nil {
		p.HTTP.check(at+".HTTP", wrong)
	}
}

// methods are the methods of RFC 9110 section 9 and RFC 5789.
var methods = []string{"CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE"}

func (h *HTTPPermission) check(at string, wrong *problems) {
	if count(h.PathExact, h.PathPrefix, h.PathRegex) > 1 {
		wrong.add("%s should only contain one of PathExact, PathPrefix, or PathRegex", at)
	}
	if h.PathExact != "" && h.PathExact[0] != '/' {
		wrong.add("%s.PathExact doesn't start with '/': %q", at, h.PathExact)
	}
	if h.PathPrefix != "" && h.PathPrefix[0] != '/' {
		wrong.add("%s.PathPrefix doesn't start with '/': %q", at, h.PathPrefix)
	}
	checkRegex(at+".PathRegex", h.PathRegex, wrong)
	seen := map[string]bool{}
	for _, m := range h.Methods {
		if !slices.Contains(methods, m) {
			wrong.add("%s.Methods contains an invalid method %q", at, m)
		}
		if seen[m] {
			wrong.add("%s.Methods contains %q more than once", at, m)
		}
		seen[m] = true
	}
	for i := range h.Header {
		h.Header[i].check(fmt.Sprintf("%s.Header[%d]", at, i), wrong)
	}
	if count(h.PathExact, h.PathPrefix, h.PathRegex)+len(h.Methods)+len(h.Header) == 0 {
		wrong.add("%s must have a path, a method or a header to match", at)
	}
}

func (h *HeaderPermission) check(at string, wrong *problems) {
	if h.Name == "" {
		wrong.add("%s missing required Name field", at)
	}
	given := count(h.Exact, h.Prefix, h.Suffix, h.Contains, h.Regex)
	if h.Present {
		given++
	}
	if given != 1 {
		wrong.add("%s should only contain one of Present, Exact, Prefix, Suffix, Contains, or Regex", at)
	}
	if h.IgnoreCase && (h.Present || h.Regex != "") {
		wrong.add("%s should set one of Exact, Prefix, Suffix, or Contains when using IgnoreCase", at)
	}
	checkRegex(at+".Regex", h.Regex, wrong)
}

// checkRegex reports patterns that Envoy's engine, RE2, does not support; Go's parser has the same syntax. The pattern
// is not compiled: a few bytes can expand to hundreds of megabytes, and every server checks entries when it applies a
// command.
func checkRegex(at, text string, wrong *problems) {
	if _, err := syntax.Parse(text, syntax.Perl); err != nil {
		wrong.add("%s is not a valid regular expression: %v", at, err)
	}
}

// count returns how many texts are not empty.
func count(texts ...string) int {
	n := 0
	for _, text := range texts {
		if text != "" {
			n++
		}
	}
	return n
}
