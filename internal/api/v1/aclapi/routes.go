// Package aclapi has the operations and routes of the ACL system and of tenancy: tokens, policies, roles, templated
// policies, partitions and namespaces.
package aclapi

import (
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
)

// API serves the routes of tokens, policies, roles, templated policies and tenancy.
type API struct {
	Tokens     *Tokens
	Policies   *Policies
	Roles      *Roles
	Templates  *Templates
	Partitions *Partitions
	Namespaces *Namespaces
	Authorizes *Authorizes
	Bootstraps *Bootstraps
	Uses       *Uses
}

// Subject returns the routes of the ACL system and of tenancy.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: slices.Concat(a.tokenRoutes(), a.policyRoutes(), a.roleRoutes(), a.templateRoutes(), a.aclRoutes(), a.explainRoutes(), a.usesRoutes(), a.tenancyRoutes()),
		Missing: map[string]string{
			"accessor":      "Missing token AccessorID",
			"policy_id":     "Missing policy ID",
			"policy_name":   "Missing policy Name",
			"role_id":       "Missing role ID",
			"role_name":     "Missing role Name",
			"template_name": "Missing templated policy Name",
			"namespace":     "Missing namespace name",
			"partition":     "Missing partition name",
		},
		Metrics: map[string]string{
			"acl.token.create":  "acl.token.upsert acl.apply",
			"acl.token.update":  "acl.token.upsert acl.apply",
			"acl.token.clone":   "acl.token.clone acl.apply",
			"acl.token.delete":  "acl.token.delete acl.apply",
			"acl.policy.create": "acl.policy.upsert acl.apply",
			"acl.policy.update": "acl.policy.upsert acl.apply",
			"acl.policy.delete": "acl.policy.delete acl.apply",
			"acl.role.create":   "acl.role.upsert acl.apply",
			"acl.role.update":   "acl.role.upsert acl.apply",
			"acl.role.delete":   "acl.role.delete acl.apply",
		},
	}
}
