// Package loginapi holds the operations and routes of logins, auth methods and binding rules.
package loginapi

import (
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
)

// API serves the routes of logins, auth methods and binding rules.
type API struct {
	AuthMethods  *AuthMethods
	BindingRules *BindingRules
	Logins       *Logins
}

// Subject returns the routes with their texts and metrics.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: slices.Concat(a.authMethodRoutes(), a.bindingRuleRoutes(), a.loginRoutes()),
		Missing: map[string]string{
			"auth_method":  "Missing auth method name",
			"binding_rule": "Missing binding rule ID",
			"login":        "Missing login ID",
		},
		Metrics: map[string]string{
			"acl.login":               "acl.login",
			"acl.logout":              "acl.logout",
			"acl.auth_method.set":     "acl.authmethod.upsert acl.apply",
			"acl.auth_method.delete":  "acl.authmethod.delete acl.apply",
			"acl.binding_rule.create": "acl.bindingrule.upsert acl.apply",
			"acl.binding_rule.update": "acl.bindingrule.upsert acl.apply",
			"acl.binding_rule.delete": "acl.bindingrule.delete acl.apply",
		},
	}
}
