package frame

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Explanation is the permission that a denied request needs, and a policy that grants no more than that.
type Explanation struct {
	Permission string // such as service:read; "" for other errors
	Policy
}

// deniedPermission returns the permission that an API error names.
func deniedPermission(err error) (p acl.Permission, named bool) {
	word, access, _ := strings.Cut(reason.MetadataOf(err)[reason.Permission], ":")
	resource, known := acl.ParseResource(word)
	for _, level := range []acl.Access{acl.Read, acl.List, acl.Write} {
		if known && access == level.String() {
			return acl.Permission{Resource: resource, Access: level}, true
		}
	}
	return p, false
}

// explain returns what the request needs that has failed with err.
func (r *Request) explain(err error) Explanation {
	p, named := deniedPermission(err)
	if !named {
		return Explanation{}
	}
	// Forms read these objects before they write them.
	submitted := r.Method == http.MethodPost
	if submitted && slices.Contains([]acl.Resource{acl.ACL, acl.Intention, acl.Key}, p.Resource) {
		p.Access = acl.Write
	}

	// The API names the permission operator, which also controls the servers and the CA. A rule for the one namespace suffices.
	namespace := tenancy.Fold(cmp.Or(r.Get("id"), strings.TrimSpace(r.PostForm.Get("name"))))
	if p.Resource == acl.Operator && r.PagePath() == "namespace" && tenancy.ValidateNamespace(namespace) == nil {
		if submitted {
			p.Access = acl.Write
		}
		rule := scopedRules{r.ScopeOf(tenancy.DefaultName), namedRule("namespace", namespace, p.Access)}
		return Explanation{"namespace:" + p.Access.String(), newPolicy(r.tokenScope(), rule)}
	}

	metadata := reason.MetadataOf(err)
	scope := Service(metadata[reason.Partition], metadata[reason.Namespace], "").Scope
	rule := scopedRules{acl.Home(scope, p), Rule(p, metadata[reason.Name])}
	return Explanation{p.String(), newPolicy(r.tokenScope(), rule)}
}

// Rule returns the rule that grants a permission on an object, or without a name on all of its kind.
func Rule(p acl.Permission, name string) string {
	switch {
	case p.Resource == acl.Intention:
		block := "service " + acl.Quote(name)
		if name == "" || name == tenancy.Wildcard {
			block = `service_prefix ""`
		}
		return fmt.Sprintf("%s {\n  policy = \"read\"\n  intentions = %q\n}", block, p.Access)
	case !p.Resource.HasNames():
		return fmt.Sprintf("%s = %q", p.Resource, p.Access)
	case name == "" || p.Access == acl.List:
		return namedRule(p.Resource.String()+"_prefix", name, p.Access)
	}
	return namedRule(p.Resource.String(), name, p.Access)
}

func namedRule(word, name string, access acl.Access) string {
	return fmt.Sprintf("%s %s {\n  policy = %q\n}", word, acl.Quote(name), access)
}

// NamePermission adds the missing permission to a 403 error that does not name one. The name is a service name, with or without
// partition and namespace.
func (r *Request) NamePermission(err error, permission acl.Permission, name string) error {
	if err == nil {
		return nil
	}
	code, text := parseError(err)
	if _, named := deniedPermission(err); code != http.StatusForbidden || named || reason.TokenUnknown(err) {
		return err
	}
	s := r.ParseService(name)
	metadata := reason.Metadata{
		reason.Permission: permission.String(), reason.Name: s.Name, reason.Partition: s.Partition, reason.Namespace: s.Namespace,
	}
	return reason.WithMetadata(reason.PermissionMissing, metadata,
		Denied(fmt.Sprintf("%s: your token lacks permission '%s' on %q", text, permission, s.Name)))
}
