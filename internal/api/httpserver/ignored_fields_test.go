//go:build ci || release

package httpserver_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/tier"
)

// oddValues are what clients send for unset or read-only fields, and a value of each JSON type.
var oddValues = []string{`"0001-01-01T00:00:00"`, `"/Date(0)/"`, `""`, `null`, `-1.5`, `false`, `[0]`, `{"seconds":0}`}

const (
	oddIndexes   = `"CreateIndex":?,"ModifyIndex":?`
	oddIntention = oddIndexes + `,"CreatedAt":?,"updated_at":?,"Hash":?,"Precedence":?,"DefaultAddr":?,"DefaultPort":?`
	oddToken     = oddIndexes + `,"CreateTime":?,"Hash":?,"Principal":?,"ExpandedPolicies":?,"ExpandedRoles":?,"ResolvedByAgent":?,
		"NamespaceDefaultPolicyIDs":?,"NamespaceDefaultRoleIDs":?,"AgentACLDefaultPolicy":?,"AgentACLDownPolicy":?`
	oddDeletion = oddIndexes + `,"DeletedAt":?,"deleted_at":?`
	oddService  = `"CreateIndex":?,"ContentHash":?,"Datacenter":?,"PeerName":?`
	oddCheck    = `"CreateIndex":?,"ServiceName":?,"ServiceTags":?,"PeerName":?,"Definition":{"SessionName":?}`
	oddEntry    = `{"Kind":"service-intentions","Name":"api",` + oddIndexes + `,"Hash":?,"Sources":[{"Name":"db","Action":"allow",
		"Description":!,"Precedence":?,"LegacyID":?,"LegacyMeta":?,"LegacyCreateTime":?,"LegacyUpdateTime":?}]}`
	oddGateway = `{"Kind":"api-gateway","Name":"gw","Meta":!,"Status":?,"Listeners":[{"Name":"l","Port":80,"Protocol":"http"}]}`
	oddMethod  = `"Type":"aws-iam","Config":{"Password":"x"},"MaxTokenTTL":!,` + oddIndexes
	oddRule    = `"AuthMethod":"m","BindType":"service","BindName":"x","Selector":!,` + oddIndexes
)

// bodiesWithIgnoredFields has ? as the value of a field that the route ignores, ! for one that it uses, and # in a new name.
var bodiesWithIgnoredFields = map[string][]string{
	"POST /v1/connect/intentions": {`{"SourceName":"s#","DestinationName":"web","Action":"allow","Meta":!,` + oddIntention + `}`},
	"PUT /v1/connect/intentions/exact": {`{"Action":"allow","Permissions":!,"ID":?,"SourceName":?,"SourceNS":?,"DestinationName":?,
		"DestinationNS":?,"DestinationPartition":?,` + oddIntention + `}`},
	"PUT /v1/connect/intentions/{intention}": {`{"SourceName":"db","DestinationName":"web","Action":"deny","SourceNS":!,"ID":?,` +
		oddIntention + `}`},
	"PUT /v1/config":     {oddEntry, oddGateway},
	"PUT /v1/config-txn": {`[{"Verb":"set","Index":!,"Entry":` + oddEntry + `}]`, `[{"Verb":"set","Entry":` + oddGateway + `}]`},

	"PUT /v1/acl/token":            {`{"ExpirationTime":!,` + oddToken + `}`},
	"PUT /v1/acl/token/{accessor}": {`{"ExpirationTime":!,"AuthMethodNamespace":?,` + oddToken + `}`},
	"PUT /v1/acl/token/{accessor}/clone": {`{"Description":!,"AccessorID":?,"SecretID":?,"Policies":?,"Roles":?,"ServiceIdentities":?,
		"NodeIdentities":?,"TemplatedPolicies":?,"Local":?,"AuthMethod":?,"ExpirationTime":?,"ExpirationTTL":?,` + oddToken + `}`},
	"PUT /v1/acl/policy":                      {`{"Name":"p#","Rules":!,"Hash":?,` + oddIndexes + `}`},
	"PUT /v1/acl/policy/{policy_id}":          {`{"Name":"p","Rules":!,"Hash":?,` + oddIndexes + `}`},
	"POST /v1/acl/policy-preview/{policy_id}": {`{"Rules":!,"ID":?,"Name":?,"Description":?,"Hash":?,` + oddIndexes + `}`},
	"PUT /v1/acl/role":                        {`{"Name":"r#","Policies":!,"Hash":?,` + oddIndexes + `}`},
	"PUT /v1/acl/role/{role_id}":              {`{"Name":"r","Policies":!,"Hash":?,` + oddIndexes + `}`},
	"PUT /v1/acl/auth-method":                 {`{"Name":"m#",` + oddMethod + `}`},
	"PUT /v1/acl/auth-method/{auth_method}":   {`{` + oddMethod + `}`},
	"PUT /v1/acl/binding-rule":                {`{` + oddRule + `}`},
	"PUT /v1/acl/binding-rule/{binding_rule}": {`{` + oddRule + `}`},
	"PUT /v1/partition":                       {`{"Name":"p#","Description":!,` + oddDeletion + `}`},
	"PUT /v1/partition/{partition}":           {`{"Description":!,` + oddDeletion + `}`},
	"PUT /v1/namespace":                       {`{"Name":"n#","Meta":!,` + oddDeletion + `}`},
	"PUT /v1/namespace/{namespace}":           {`{"ACLs":{"PolicyDefaults":[{"Name":"p","Type":?}],"RoleDefaults":!},` + oddDeletion + `}`},

	"PUT /v1/catalog/register": {`{"Node":"web1","Address":"10.0.0.1","WriteRequest":?,
		"Service":{"Service":"web","Port":!,"ModifyIndex":?,` + oddService + `},
		"Check":{"CheckID":"a","ServiceID":"web","ModifyIndex":?,` + oddCheck + `},
		"Checks":[{"CheckID":"b"},{"CheckID":"c","ModifyIndex":?,` + oddCheck + `}]}`},
	"PUT /v1/catalog/deregister": {`{"Node":"web1","CheckID":!,"Address":?,"WriteRequest":?}`},
	"PUT /v1/txn": {
		`[{"Node":{"Verb":"set","Node":{"Node":"web1","Address":"10.0.0.1","ModifyIndex":!,"CreateIndex":?,"PeerName":?}}}]`,
		`[{"Service":{"Verb":"set","Node":"web1","Service":{"Service":"web","ModifyIndex":!,` + oddService + `}}}]`,
		`[{"Check":{"Verb":"set","Check":{"Node":"web1","CheckID":"a","ModifyIndex":!,` + oddCheck + `}}}]`,
		`[{"Session":{"Verb":"delete","Session":{"ID":"<session>","Namespace":!,"LockDelay":?,"TTL":?,"Checks":?,` + oddIndexes + `}}}]`,
	},
	"PUT /v1/session/create":         {`{"Node":"web1","Checks":[],"LockDelay":!,"ID":?,` + oddIndexes + `}`},
	"POST /v1/query":                 {`{"Name":"q#","Service":{"Service":"web"},"DNS":!,` + oddIndexes + `}`},
	"PUT /v1/query/{query}":          {`{"Name":"q1","Service":{"Service":"web"},"DNS":!,"ID":?,` + oddIndexes + `}`},
	"PUT /v1/agent/service/register": {`{"Name":"web","Port":!,"Token":?,"Check":{"TTL":"1h","Shell":?},"Checks":[{"TTL":"1h","Shell":?}]}`},
	"PUT /v1/agent/check/register":   {`{"Name":"c","TTL":"1h","Timeout":!,"Shell":?}`},

	"POST /v1/peering/token":                   {`{"PeerName":"dc2","Meta":!,"Token":?}`},
	"POST /v1/peering/establish":               {`{"PeerName":"dc2","Meta":!,"Token":?}`},
	"PUT /v1/connect/ca/configuration":         {`{"Provider":"consul","Config":!,` + oddIndexes + `}`},
	"PUT /v1/operator/autopilot/configuration": {`{"LastContactThreshold":!,` + oddIndexes + `}`},
}

// usesWholeBody has the operations that read a body and ignore no part of it.
var usesWholeBody = []string{
	"acl.authorize", "acl.bootstrap", "acl.explain", "acl.login", "acl.login.auth_url", "acl.login.explain", "acl.template.preview",
	"agent.check.update", "agent.connect.authorize", "agent.connect.calls", "agent.connect.proxy.ack", "agent.token.set",
	"connect.ca.rotation.change", "connect.revocation.person", "connect.revocation.service", "connect.revocation.task",
	"connect.silence.set",
	"controller.addresses.report", "controller.deployments.report", "controller.load_balancers.report", "controller.namespace.create",
	"controller.node.create", "controller.services.report", "controller.sidecars.report", "controller.targets.report",
	"controller.task.delete", "coordinate.update", "discovery_chain.read",
	"intention.mode.write", "keyring.install", "keyring.remove", "keyring.use", "operator.audit_hash", "operator.backup.report",
	"operator.controller_status.set", "operator.import_status.set", "snapshot.plan", "snapshot.restore",
}

// send sends a body of bodiesWithIgnoredFields.
func (c *fixture) send(row *httpserver.Route, query, body, ignored, used string) *httptest.ResponseRecorder {
	body = strings.NewReplacer("?", ignored, "!", used, "#", strconv.FormatUint(c.Raft.Index, 10)).Replace(c.objects.Replace(body))
	return c.Call(row.Method, c.path.Replace(row.Path+"?"+query), body, routestest.AsManagement)
}

func TestRoutes_IgnoredFields(t *testing.T) {
	tier.In(t, "ci:long")
	for row, e := range expected(t) {
		if row.Method == http.MethodGet || strings.HasPrefix(row.Path, "/internal/") {
			continue
		}
		t.Run(row.Method+" "+row.Path, func(t *testing.T) {
			c := newFixture(t, "")
			bodies := bodiesWithIgnoredFields[row.Method+" "+row.Path]
			if len(bodies) == 0 {
				rec := c.send(row, e.query, "{", "", "")
				if rec.Code == http.StatusBadRequest && !slices.Contains(usesWholeBody, row.Operation) {
					t.Errorf("%s reads a body, and is neither in bodiesWithIgnoredFields nor in usesWholeBody", row.Operation)
				}
			}
			for _, body := range bodies {
				c.checkIgnoredFields(row, e.query, body)
				c.checkStrictFields(row, e.query, body)
			}
		})
	}
}

func (c *fixture) checkIgnoredFields(row *httpserver.Route, query, body string) {
	// The fixture has no CA and no other cluster, so some routes fail after they have decoded the body.
	want := c.send(row, query, body, "null", "null")
	if want.Code != http.StatusOK && !strings.Contains(row.Path, "/ca/") && !strings.Contains(row.Path, "/peering/") {
		c.T.Errorf("%s with null = %d %s, want 200", body, want.Code, want.Body)
	}
	for _, value := range oddValues {
		got := c.send(row, query, body, value, "null")
		if got.Code != want.Code || got.Code != http.StatusOK && got.Body.String() != want.Body.String() {
			c.T.Errorf("%s with %s = %d %s, want %d", body, value, got.Code, got.Body, want.Code)
		}
	}
}

func (c *fixture) checkStrictFields(row *httpserver.Route, query, body string) {
	start := strings.LastIndex(body[:strings.Index(body, `":?`)], `"`)
	firstKey := body[start:strings.Index(body, "?")]
	for _, tc := range []struct{ name, body, used, want string }{
		{name: "a wrong value in a used field", body: body, used: `[[true]]`},
		{name: "an unknown key", body: body, used: `null,"Unheard":null`},
		{name: "a repeated key", body: strings.Replace(body, "?", "?,"+firstKey+"?", 1), used: "null", want: "duplicate key"},
		{name: "a key in two spellings", body: strings.Replace(body, "?", "?,"+strings.ToUpper(firstKey)+"?", 1), used: "null"},
		{name: "data after the value", body: body + "{}", used: "null", want: "after the value"},
	} {
		got := c.send(row, query, tc.body, oddValues[0], tc.used)
		if got.Code != http.StatusBadRequest || !strings.Contains(got.Body.String(), tc.want) {
			c.T.Errorf("%s with %s = %d %s, want 400 with %q", body, tc.name, got.Code, got.Body, tc.want)
		}
	}
}

// A client changes an object by sending back what it has read.
func TestRoutes_WriteWhatWasRead(t *testing.T) {
	tier.In(t, "ci:long")
	c := newFixture(t, "")
	c.Must("PUT", c.path.Replace("/v1/acl/token/{accessor}"), `{"Policies":[{"Name":"p"}],"Roles":[{"Name":"r"}]}`, nil)
	for _, path := range []string{
		"/v1/acl/token/{accessor}?expanded=true", "/v1/acl/policy/{policy_id}", "/v1/acl/role/{role_id}", "/v1/acl/auth-method/m",
		"/v1/acl/binding-rule/{binding_rule}", "/v1/namespace/team", "/v1/partition/pay", "/v1/connect/intentions/{intention}",
		"/v1/connect/intentions/exact?" + exactEnds, "/v1/operator/autopilot/configuration",
	} {
		read := c.Call("GET", c.path.Replace(path), "", routestest.AsManagement).Body.String()
		if got := c.Call("PUT", c.path.Replace(path), read, routestest.AsManagement); got.Code != http.StatusOK {
			t.Errorf("PUT %s with %s = %d %s, want 200", path, read, got.Code, got.Body)
		}
	}
}

// The entry keeps the stored LegacyMeta, so the limits of metadata do not apply to that of a request.
func TestRoutes_IgnoredLegacyMeta(t *testing.T) {
	tier.In(t, "ci:long")
	meta := `{"` + strings.Repeat("k", 200) + `":""}`
	entry := `{"Kind":"service-intentions","Name":"web","Sources":[{"Name":"db","Action":"allow","LegacyMeta":` + meta + `}]}`
	routestest.NewWorld(t).Must("PUT", "/v1/config", entry, nil)
}
