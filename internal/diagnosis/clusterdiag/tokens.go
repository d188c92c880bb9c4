package clusterdiag

import (
	"cmp"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
)

// TokenNotice is the remaining validity at which a token is reported.
const TokenNotice = 7 * 24 * time.Hour

func expiringTokens(facts *Facts) (found []finding.Finding) {
	for i := range facts.Tokens {
		t := &facts.Tokens[i]
		subject := finding.Subject{About: finding.AboutToken, Name: t.AccessorID, Scope: t.Scope}
		f := finding.New(finding.TokenExpires, subject, finding.Values{
			"id": catalog.ShortID(t.AccessorID), "description": cmp.Or(t.Description, "no description"), "time": timestamp(*t.ExpirationTime),
		})
		f.Command = successorCommand(t)
		f.Last = t.ExpirationTime.UTC()
		found = append(found, f)
	}
	return found
}

// successorCommand returns the command for a token with the grants and the lifetime of t, or "" if no flags express them.
// A clone would not help, since it keeps the time of the expiry.
func successorCommand(t *acl.Token) string {
	grants, complete := grantFlags(t)
	if !complete || len(grants) == 0 || t.CreateTime.IsZero() {
		return ""
	}
	lifetime := t.ExpirationTime.Sub(t.CreateTime).Round(time.Second)
	words := []string{"consul", "acl", "token", "create", "-partition", t.Partition, "-namespace", t.Namespace}
	words = append(words, "-expires-ttl", lifetime.String())
	if t.Name != "" {
		words = append(words, "-name", t.Name)
	}
	if t.Description != "" {
		words = append(words, "-description", t.Description)
	}
	if t.Local {
		words = append(words, "-local")
	}
	return shellquote.Command(append(words, grants...)...)
}

// grantFlags names policies and roles by their IDs, since a name can pass to another one before the command is run.
func grantFlags(t *acl.Token) (flags []string, complete bool) {
	for _, link := range t.Policies {
		flags = append(flags, "-policy-id", link.ID)
	}
	for _, link := range t.Roles {
		flags = append(flags, "-role-id", link.ID)
	}
	for _, s := range t.ServiceIdentities {
		identity := s.ServiceName
		if len(s.Datacenters) > 0 {
			identity += ":" + strings.Join(s.Datacenters, ",")
		}
		flags = append(flags, "-service-identity", identity)
	}
	for _, n := range t.NodeIdentities {
		flags = append(flags, "-node-identity", n.NodeName+":"+n.Datacenter)
	}
	for i, p := range t.TemplatedPolicies {
		if i > 0 || len(p.Datacenters) > 0 { // the flags take one, for all datacenters
			return nil, false
		}
		flags = append(flags, "-templated-policy", p.TemplateName)
		if p.TemplateVariables != nil && p.TemplateVariables.Name != "" {
			flags = append(flags, "-var", "name:"+p.TemplateVariables.Name)
		}
	}
	return flags, true
}
