package setup

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	aclcli "github.com/lictor/lictor/internal/cli/consul/acl"
	"github.com/lictor/lictor/internal/cli/lictor/doctor"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/shellquote/shelltest"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	serviceMethod = aclsetup.DefaultServiceMethod
	clientMethod  = aclsetup.DefaultClientMethod
	reviewedID    = "reviewed.example"
	otherDomain   = "11111111-2222-4333-8444-555555555555.consul"
)

func reviewedFile() object {
	return object{
		"accounts": []string{awslocal.DemoAccount}, "cluster": "prod", "namespaces": true, "strict": true, "server_id": reviewedID,
		"roles": roleList{demoRoles + "web": {"web"}}, "controllers": []object{{"role": demoRoles + "controller", "cluster": ecsARN}},
		"viewers": []string{demoRoles + "Viewers"}, "operators": []string{demoRoles + "Operators"}, "admins": []string{demoRoles + "Admins"},
		"namespace_operators": roleList{demoRoles + "Shop": {"shop"}},
	}
}

// exec runs a command of lictor or consul acl, and returns its exit code and standard output.
func (s *site) exec(args ...string) (int, string) {
	var out bytes.Buffer
	s.lastStderr.Reset()
	stderr := io.MultiWriter(s.t.Output(), &s.lastStderr)
	root := &command.Command{Name: "test", Sub: append(aclcli.Commands(nil), Command(), doctor.Command())}
	code := command.Run(s.t.Context(), &command.Env{Out: &out, Err: stderr, Getenv: os.Getenv}, root, args)
	return code, out.String()
}

func (s *site) planOf(file object, flags ...string) (int, string) {
	text, err := json.Marshal(file)
	s.must(err)
	name := filepath.Join(s.t.TempDir(), "setup.json")
	s.must(os.WriteFile(name, text, 0o600))
	return s.exec(slices.Concat([]string{"setup", "-plan"}, flags, []string{name})...)
}

func (s *site) review() (report review.Report) {
	s.t.Helper()
	_, out := s.exec("doctor", "-security", "-format", "json")
	s.must(json.Unmarshal([]byte(out), &report))
	return report
}

func (s *site) put(path string, body object) {
	s.t.Helper()
	_, err := s.client.Raw().Write("/v1/"+path, body, new(any), nil)
	s.must(err)
}

func (s *site) storeQuery(query object) {
	s.t.Helper()
	text, err := json.Marshal(query)
	s.must(err)
	var definition api.PreparedQueryDefinition
	s.must(json.Unmarshal(text, &definition))
	_, _, err = s.client.PreparedQuery().Create(&definition, nil)
	s.must(err)
}

// edit replaces fields of the object at the path read.
func (s *site) edit(read, write string, change func(object)) {
	s.t.Helper()
	var stored object
	_, err := s.client.Raw().Query("/v1/"+read, &stored, nil)
	s.must(err)
	change(stored)
	id, _ := stored["ID"].(string)
	s.put(write+id, stored)
}

func (s *site) editMethod(name string, change func(m, config object)) {
	s.t.Helper()
	s.edit("acl/auth-method/"+name, "acl/auth-method/"+name, func(m object) { change(m, m["Config"].(object)) })
}

func named(name string) []object { return []object{{"Name": name}} }

func add(o object, key string, element any) {
	list, _ := o[key].([]any)
	o[key] = append(list, element)
}

func (s *site) wantNoDrift() {
	s.t.Helper()
	lines := s.review().Lines
	for id := range driftLines {
		if l := lines.Find(id); l.Status != review.Met {
			s.t.Errorf("%s is %s, want met: %+v", id, l.Status, l.Findings)
		}
	}
}

// reportRound sends the report of a controller with a token, "" for the management token.
func (s *site) reportRound(command, token string) {
	s.t.Helper()
	report := ecsstatus.Report{Cluster: ecsARN, Command: command}
	_, err := s.client.Raw().Write("/v1/operator/controller-status", report, nil, &api.WriteOptions{Token: token})
	s.must(err)
}

func TestReview_NoDriftAfterSetup(t *testing.T) {
	s := newPlaneSite(t, awslocal.Demo())
	for _, partition := range []string{"default", "east"} {
		file := reviewedFile()
		file["partition"], file["client_policy"], file["token_ttl"] = partition, anyNode, "24h"
		if partition == "east" {
			file["names"] = object{"client_method": "a", "service_method": "b", "client_policy": "c", "client_role": "d"}
		}
		s.setup(file, "-yes")
		s.setup(file, "-plan")
		s.must(aclsetup.LinkCrossNamespacePolicy(t.Context(), s.client, partition))
	}
	s.wantLogin("web", "default: web")
	s.wantLogin("api", "default: api")
	s.control(taskrole.Trust{Cluster: "prod"})
	s.wantNoDrift()
}

func TestReview_Commands(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	s.setup(reviewedFile(), "-yes")
	s.edit("acl/role/name/"+people.Viewer, "acl/role/", func(o object) { add(o, "Policies", object{"Name": "global-management"}) })
	s.put("acl/binding-rule", object{"AuthMethod": serviceMethod, "BindType": "service", "BindName": "api"})
	s.wantLogin("web", "default: api web")
	_, out := s.exec("doctor", "-security")
	for _, want := range []string{
		"role/Viewers\n    in default/default, lifetime 12h0m0s: role lictor-viewer\n      write acl",
		"role/web\n    in default/default, lifetime 96h0m0s: service api, service web\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the review lacks %q", want)
		}
	}

	s.setup(reviewedFile(), "-yes")
	flags := []string{"-plan"}
	for _, f := range s.review().Lines.Find(review.SetupDrift).Findings {
		if code, plan := s.planOf(reviewedFile(), flags...); code != 2 {
			t.Errorf("setup %v = %d, %s, want 2", flags, code, plan)
		}
		name, _, _ := strings.Cut(f.Subject, "@")
		for _, subject := range []string{name, name + "@00000000"} {
			code, _ := s.planOf(reviewedFile(), append(flags, "-accept=setup-drift:"+subject)...)
			if want := "pass -accept setup-drift:" + f.Subject; code != 2 || !strings.Contains(s.lastStderr.String(), want) {
				t.Errorf("setup -accept setup-drift:%s = %d, %s, want 2 and %q", subject, code, &s.lastStderr, want)
			}
		}
		flags = append(flags, "-accept=setup-drift:"+f.Subject)
	}
	s.setup(reviewedFile(), flags...)

	for _, id := range []review.ID{review.SetupDrift, review.LoginTokens} {
		findings := s.review().Lines.Find(id).Findings
		if len(findings) == 0 {
			t.Errorf("%s has no finding", id)
		}
		for _, f := range findings {
			if code, _ := s.exec(shelltest.Arguments(t, f.Command)...); code != 0 {
				t.Errorf("%s exits with %d", f.Command, code)
			}
		}
	}
	s.wantNoDrift()
	s.setup(reviewedFile(), "-plan")
}

// Each mistake is made after all earlier ones were accepted, so an acceptance must not cover the next change of its object.
func TestReview_Mistakes(t *testing.T) {
	tier.In(t, "ci:long")
	s, file := newSite(t, awslocal.Demo()), reviewedFile()
	s.put("namespace", object{"Name": "shop"})
	s.put("acl/policy", object{"Name": "keys", "Rules": `key_prefix "" { policy = "read" }`})
	s.setup(file, "-yes")
	s.wantNoDrift()

	puts := func(path string, body object) func() { return func() { s.put(path, body) } }
	binds := func(method, kind, name, selector string) func() {
		return puts("acl/binding-rule", object{"AuthMethod": method, "BindType": kind, "BindName": name, "Selector": selector})
	}
	attaches := func(role, key string, link object) func() {
		return func() { s.edit("acl/role/name/"+role, "acl/role/", func(o object) { add(o, key, link) }) }
	}
	rewrites := func(policy, old, text string) func() {
		return func() {
			s.edit("acl/policy/name/"+policy, "acl/policy/", func(o object) { o["Rules"] = strings.Replace(o["Rules"].(string), old, text, 1) })
		}
	}
	edits := func(method string, change func(m, config object)) func() {
		return func() { s.editMethod(method, change) }
	}
	trusts := func(method, arn string) func() {
		return edits(method, func(_, config object) { add(config, "BoundIAMPrincipalARNs", arn) })
	}
	stores := func(query object) func() { return func() { s.storeQuery(query) } }
	lists := func(owner, role string) func() {
		return edits(serviceMethod, func(_, config object) {
			config["TaskRoles"].(object)[owner] = object{"Roles": roleList{demoRoles + role: {role}}}
		})
	}
	const drift, gateway = review.SetupDrift, "consul-ecs-api-gateway-role"
	controller, tenYears := aclsetup.ControllerMethod(ecsARN), (87600 * time.Hour).String()

	var accepted []string
	for _, m := range []struct {
		line review.ID
		want string
		make func()
	}{
		{review.LoginTokens, "has policy keys, which", func() {
			s.wantLogin("web", "default: web")
			tokens, _, err := s.client.ACL().TokenListFiltered(api.ACLTokenFilterOptions{AuthMethod: serviceMethod}, nil)
			s.must(err)
			s.exec("acl", "token", "update", "-accessor-id", tokens[0].AccessorID, "-append-policy-name", "keys")
		}},
		{drift, "read secrets", rewrites(people.Viewer, `secrets = "deny"`, "")},
		{drift, "write session", rewrites(people.Operator, "", `session_prefix "" { policy = "write" } `)},
		{drift, "routing in default/*", rewrites("lictor-operator_default_shop", `namespace "shop"`, `namespace_prefix ""`)},
		{drift, "read key", attaches(people.Viewer, "Policies", object{"Name": "keys"})},
		{drift, "role/Viewers): write acl", attaches(people.Viewer, "Policies", object{"Name": "global-management"})},
		{drift, `write service "db"`, attaches(people.Operator, "ServiceIdentities", object{"ServiceName": "db"})},
		{drift, "write mesh", rewrites("consul-ecs-api-gateway-policy", `mesh = "read"`, `mesh = "write"`)},
		{drift, "keyring", attaches(gateway, "Policies", object{"Name": "builtin/global-read-only"})},
		{drift, `"db" in default/shop`, puts("acl/role", object{"Name": gateway, "Namespace": "shop", "TemplatedPolicies": []object{
			{"TemplateName": "builtin/workload-identity", "TemplateVariables": object{"name": "db"}},
		}})},
		{drift, "write acl", rewrites(controller, "", "acl = \"write\"\n")},
		{drift, "service api to every login", binds(serviceMethod, "service", "api", "")},
		{review.TaskTokens, `"db"`, binds(serviceMethod, "service", "db", `entity_name == "web"`)},
		{drift, "read key", binds(serviceMethod, "policy", "keys", "")},
		{drift, "write key", rewrites("keys", "read", "write")},
		{drift, "can name role consul-ecs", binds(serviceMethod, "role", "${entity_name}", "")},
		{drift, "role later", binds(serviceMethod, "role", "later", "")},
		{drift, "builtin/nomad-client", binds(clientMethod, "templated-policy", "builtin/nomad-client", "")},
		{drift, "role lictor-admin", binds(people.Method, "role", people.Admin, `session_name == "alice"`)},
		{drift, "role lictor-operator to every login (", binds(people.Method, "role", people.Operator, "")},
		{drift, "policy global-management", binds(controller, "policy", "global-management", "")},
		{drift, "user/bob", trusts(serviceMethod, "arn:aws:iam::"+awslocal.DemoAccount+":user/bob")},
		{drift, "999999999999", trusts(serviceMethod, "arn:aws:iam::999999999999:role/consul-ecs/*")},
		{drift, "role/ci", trusts(controller, demoRoles+"ci")},
		{drift, "role/Interns", edits(people.Method, func(_, config object) {
			config["People"].(object)["bob"] = roleList{demoRoles + "Interns": {people.Admin}}
		})},
		{drift, "role/debug", edits(serviceMethod, func(_, config object) {
			config["TaskRoles"].(object)["bob"] = object{"Roles": roleList{demoRoles + "debug": {"db"}}}
		})},
		{drift, "role/Guests", edits(people.Method, func(_, config object) {
			config["People"].(object)["control-plane"] = roleList{demoRoles + "Guests": {people.Admin}}
		})},
		{drift, "role/Temps", edits(people.Method, func(_, config object) {
			config["People"].(object)["controller of "+ecsARN] = roleList{demoRoles + "Temps": {people.Admin}}
		})},
		{drift, "role/one", lists("control-plane", "one")},
		{drift, "role/two", lists("controller of "+ecsARN+"-gone", "two")},
		{drift, "role/three", lists("acl-controller of "+ecsARN+"-gone", "three")},
		{drift, "role/four", puts("acl/auth-method", object{
			"Name": "lictor-controller-x", "Type": "aws-iam", "MaxTokenTTL": "1h", "Description": "Controller of " + ecsARN + ", listed by bob",
			"Config": object{"BoundIAMPrincipalARNs": []string{demoRoles + "four"}},
		})},
		{drift, `"staging.lictor"`, edits(serviceMethod, func(_, config object) { add(config, "OtherServerIDs", "staging.lictor") })},
		{drift, otherDomain, edits(clientMethod, func(_, config object) { config["OtherServerIDs"] = []string{otherDomain} })},
		{drift, "a prepared query with token", stores(object{
			"Name": "one", "Token": localserver.Management, "Service": object{"Service": "db"},
		})},
		{review.AnonymousToken, "2 prepared queries", stores(object{
			"Template": object{"Type": "name_prefix_match"}, "Token": localserver.Management, "Service": object{"Service": "${name.full}"},
		})},
		{review.AdminTokens, acl.ManagementDescription, func() {
			self, _, err := s.client.ACL().TokenReadSelf(nil)
			s.must(err)
			s.put("acl/token/"+self.AccessorID+"/clone", object{})
		}},
		{drift, "namespace rule", edits(serviceMethod, func(m, _ object) { add(m, "NamespaceRules", object{"BindNamespace": "shop"}) })},
		{drift, "decide who a caller is", edits(clientMethod, func(_, config object) { config["STSEndpoint"] = s.aws.URL() })},
		{drift, "720h", edits(people.Method, func(_, config object) { config["MaxTokenLifetime"] = "720h" })},
		{review.LoginExpiry, "3650 days", edits(serviceMethod, func(_, config object) { config["MaxTokenLifetime"] = tenYears })},
		{drift, "is not one of setup", puts("acl/auth-method", object{
			"Name": "test", "Type": "aws-iam", "Namespace": "shop", "Config": object{"BoundIAMPrincipalARNs": []string{demoRoles + "ci"}},
		})},
		{drift, "default/shop gets role lictor-operator", puts("namespace/shop", object{"ACLs": object{"RoleDefaults": named(people.Operator)}})},
		{drift, "without a token get policy keys", puts("acl/token/"+acl.AnonymousAccessor, object{"Policies": named("keys")})},
		{review.AdminTokens, "intention:write", puts("acl/token", object{"Roles": named(people.Operator), "ExpirationTTL": tenYears})},
		{review.TokenExpiry, "is valid until", puts("acl/token", object{"Policies": named("keys"), "ExpirationTTL": tenYears})},
		{review.TokenExpiry, "is valid until", rewrites("keys", "key_prefix", "service_prefix")},
		{review.StaticTokens, "service:write", puts("acl/token", object{
			"ServiceIdentities": []object{{"ServiceName": "db"}}, "ExpirationTTL": "1h",
		})},
	} {
		m.make()
		code, plan := s.planOf(file, accepted...)
		found := false
		for _, l := range s.review().Lines {
			for _, f := range l.Findings {
				value := string(l.ID) + ":" + f.BoundSubject()
				if slices.Contains(accepted, "-accept="+value) {
					continue
				}
				accepted = append(accepted, "-accept="+value)
				found = found || l.ID == m.line && strings.Contains(f.What, m.want)
				if driftLines[l.ID] && f.Status == review.NotMet && !strings.Contains(plan, "! "+value) {
					t.Errorf("the plan lacks %s:\n%s", value, plan)
				}
			}
		}
		if !found || driftLines[m.line] && (code != 2 || !strings.Contains(plan, m.want)) {
			t.Errorf("a new finding of %s has %q = %t, and setup -plan = %d:\n%s", m.line, m.want, found, code, plan)
		}
	}
}

func TestReview_OwnerHasToRun(t *testing.T) {
	s := newPlaneSite(t, awslocal.Demo())
	s.setup(demoFile(object{"cluster": "prod"}), "-yes")
	want := func(when string, status review.Status) {
		t.Helper()
		if l := s.review().Lines.Find(review.SetupDrift); l.Status != status {
			t.Errorf("%s: setup-drift is %s, want %s: %+v", when, l.Status, status, l.Findings)
		}
	}
	list := func(owner string) {
		s.editMethod(serviceMethod, func(_, config object) {
			config["TaskRoles"].(object)[owner] = object{"Roles": roleList{demoRoles + "web": {"web"}}}
		})
	}

	list("control-plane")
	want("before the control plane reports", review.NotChecked)
	s.reportRound("controller", planeToken)
	want("after its report", review.Met)
	list("acl-controller of " + ecsARN)
	want("for an unknown ECS cluster", review.NotMet)
	s.put("catalog/register", object{"Node": ecsARN, "Address": "127.0.0.1"})
	want("for a known ECS cluster", review.NotChecked)
	s.reportRound("acl-controller", "")
	want("after its controller reports", review.Met)
	list("controller of " + ecsARN)
	want("while only the control plane's controller reports", review.NotChecked)
}

func TestReview_PrintsQueries(t *testing.T) {
	s := newSite(t, awslocal.Demo())
	s.storeQuery(object{"Name": "open", "Service": object{"Service": "db"}})
	if l := s.review().Lines.Find(review.AnonymousToken); l.Status != review.Met {
		t.Errorf("with a query without a token, anonymous-token has %+v, want nothing", l.Findings)
	}
	s.storeQuery(object{"Name": "hidden-name", "Token": localserver.Management, "Service": object{"Service": "db"}})
	_, out := s.exec("doctor", "-security")
	printed := strings.Contains(out, "anybody, for the results of a prepared query") && strings.Contains(out, "read node, service everywhere")
	if !printed || strings.Contains(out, localserver.Management) || strings.Contains(out, "hidden-name") {
		t.Errorf("the review should print the access of the query, without its name or secret:\n%s", out)
	}
}

func TestSetup_RemovesOtherServerIDs(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t, awslocal.Demo())
	for _, file := range []object{reviewedFile(), demoFile(object{"strict": true}), {"strict": true, "server_id": "a.lictor"}} {
		s.setup(file, "-yes")
		for _, id := range []string{"staging.lictor", otherDomain} {
			s.editMethod(serviceMethod, func(_, config object) { add(config, "OtherServerIDs", id) })
			if code, plan := s.planOf(file); code != 2 || !strings.Contains(plan, "config otherserverids") {
				t.Errorf("setup -plan of %v with %s = %d, want 2 and a change:\n%s", file, id, code, plan)
			}
			s.setup(file, "-yes")
			s.wantWeaknesses(serviceMethod)
			s.wantNoDrift()
			s.wantLogin("api", "default: api")
		}
	}
}
