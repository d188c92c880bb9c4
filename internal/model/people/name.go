package people

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/model/acl"
)

// maxName is the length in bytes that OpenID Connect allows for a subject. IAM's names are shorter.
const maxName = 255

// NameOf returns who has logged in for a token, in lower case. It is "" for nil, for static tokens and for those of tasks.
func NameOf(t *acl.Token) string {
	if t == nil || t.AuthMethod == "" || t.ProvenTask != "" && t.AuthMethod != Method {
		return ""
	}
	principal := t.Principal
	if principal == "" && t.AuthMethod == Method { // a server was too old to store it
		principal, _, _ = strings.Cut(t.Description, " as ")
	}
	name, source := splitPrincipal(principal)
	if source == "" || source == "IAM role" { // a web identity token proves no session
		return ""
	}
	return strings.ToLower(name)
}

// splitPrincipal splits "NAME (SOURCE)". Any other text is a name alone.
func splitPrincipal(principal string) (name, source string) {
	i := strings.LastIndex(principal, " (")
	if i < 0 || !strings.HasSuffix(principal, ")") {
		return principal, ""
	}
	return principal[:i], principal[i+len(" (") : len(principal)-1]
}

// ParseName returns the result of NameOf for a name, a principal as in the audit log, or the ARN of a session or an IAM user.
func ParseName(text string) (string, error) {
	if len(SplitARNs(text)) > 1 {
		return "", errors.New("this is a list of ARNs: revoke each person separately")
	}
	name, _ := splitPrincipal(strings.TrimSpace(text))
	if e, err := ParseARN(name); err == nil {
		if e.Kind == "role" && e.Session == "" {
			return "", fmt.Errorf("%s is an IAM role and not a person: to end all of its logins, "+
				"remove it from admins, operators, viewers and call_as", name)
		}
		name, _ = splitPrincipal(e.Principal())
	}
	printable := utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
	if name == "" || len(name) > maxName || !printable || strings.Contains(name, "*") {
		return "", fmt.Errorf("%.80q is not the name of one person, such as alice@example.com", text)
	}
	return strings.ToLower(name), nil
}

// FixesName reports whether AWS alone decides the names of those who log in as e. The caller of AssumeRole chooses the name.
func (e Entity) FixesName() bool {
	return e.Kind == "user" || strings.HasPrefix(e.Name, "AWSReservedSSO_")
}
