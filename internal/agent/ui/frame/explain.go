package frame

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Explanation is the permission that a denied request needs, and a policy rule that grants the permission.
type Explanation struct {
	Permission string // such as service:read; "" for other errors
	Rule       string // for a policy
	Namespace  string // of the policy; "" is the namespace of the token
}

// explain returns the permission that an API error names. With forWriting it is the permission to write an object of a form, even if
// reading it has failed.
func explain(err error, forWriting bool) Explanation {
	metadata := reason.MetadataOf(err)
	resource, access, found := strings.Cut(metadata[reason.Permission], ":")
	if !found {
		return Explanation{}
	}
	if forWriting && access == "read" && strings.Contains(" acl intention key operator ", " "+resource+" ") {
		access = "write"
	}
	name := metadata[reason.Name]
	if name != "" {
		name = strconv.Quote(name)
	}
	e := Explanation{Permission: resource + ":" + access, Namespace: metadata[reason.Namespace]}
	if strings.Contains(" agent event keyring mesh operator peering query ", " "+resource+" ") || e.Permission == "node:write" {
		e.Namespace = tenancy.DefaultName // no policy of another namespace can grant them
	}
	quoted := strconv.Quote(access)
	switch {
	case resource == "intention":
		e.Rule = service(name) + " {\n  policy = \"read\"\n  intentions = " + quoted + "\n}"
	case strings.Contains(" acl operator keyring mesh peering revocation routing ", " "+resource+" "):
		e.Rule = resource + " = " + quoted
	case name == "":
		e.Rule = resource + "_prefix \"\" {\n  policy = " + quoted + "\n}"
	default:
		e.Rule = resource + " " + name + " {\n  policy = " + quoted + "\n}"
	}
	return e
}

// NamePermission adds the missing permission to a 403 error that does not name one. The name is a service name, with or without
// partition and namespace.
func NamePermission(err error, permission, name string) error {
	if err == nil {
		return nil
	}
	code, text := parseError(err)
	if code != http.StatusForbidden || explain(err, false).Permission != "" || reason.TokenUnknown(err) {
		return err
	}
	name = name[strings.LastIndexByte(name, '/')+1:]
	return reason.WithMetadata(reason.PermissionMissing, reason.Metadata{reason.Permission: permission, reason.Name: name},
		Denied(fmt.Sprintf("%s: your token lacks permission '%s' on %q", text, permission, name)))
}

// ServiceRule returns the first line of a rule for a service, which may be the wildcard.
func ServiceRule(name string) string { return service(strconv.Quote(name)) }

// service returns the first line of a rule for the intentions of one service, or of all services.
func service(name string) string {
	if name == "" || name == `"*"` {
		return `service_prefix ""`
	}
	return "service " + name
}
