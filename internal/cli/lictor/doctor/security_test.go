package doctor

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/api/v1/reviewapi"
	aclcli "github.com/lictor/lictor/internal/cli/consul/acl"
	meshcli "github.com/lictor/lictor/internal/cli/consul/mesh"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/shellquote/shelltest"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

type mutation = func(*secureSite)

func deploys(svc service) mutation { return func(s *secureSite) { s.deploy(svc) } }

func writes(kind, name string, fields object) mutation {
	return func(s *secureSite) { s.entry(kind, name, fields) }
}

func addsMethod(changes object) mutation { return func(s *secureSite) { s.method("1h", changes) } }

func allows(source string) object {
	return object{"Sources": []object{{"Name": source, "Action": "allow"}}}
}

func permissive(kind, name string) mutation {
	return func(s *secureSite) {
		s.entry("mesh", "mesh", object{"AllowEnablingPermissiveMutualTLS": true})
		s.entry(kind, name, object{"MutualTLSMode": "permissive"})
	}
}

func exposed() object {
	return object{"Expose": object{"Paths": []object{{"Path": "/admin", "ListenerPort": 21500, "LocalPathPort": 9090}}}}
}

func secret(variable, name string) []object {
	return []object{{"name": variable, "valueFrom": "arn:aws:secretsmanager:us-east-1:" + awslocal.DemoAccount + ":secret:" + name}}
}

// admits makes a role an administrator, by an auth method that is not for tasks.
func (s *secureSite) admits(arn string) {
	s.put("/v1/acl/auth-method", object{"Name": "ci", "Type": "aws-iam", "MaxTokenTTL": "1h", "Config": object{
		"BoundIAMPrincipalArns": []string{arn}, "ServerIDHeaderValue": "a.lictor", "SingleUseTokens": true,
	}})
	s.put("/v1/acl/binding-rule", object{"AuthMethod": "ci", "BindType": "policy", "BindName": acl.GlobalManagementName})
}

func metricsAt(addr string) object {
	return object{"Config": object{"envoy_prometheus_bind_addr": addr}}
}

func addJWTMethod(s *secureSite) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	der, _ := x509.MarshalPKIXPublicKey(key.Public())
	s.put("/v1/acl/auth-method"+inShop, object{"Name": "ci", "Type": "jwt", "Config": object{
		"JWTValidationPubKeys": []string{string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))},
	}})
}

func (s *secureSite) used(t acl.Token, ago time.Duration) {
	s.propose(fsm.TokenUsesRecord{Uses: []state.TokenUse{{AccessorID: t.AccessorID, Time: time.Now().Add(-ago)}}})
}

// mutations has, for each line, changes that break only that line. Package agent tests how a configuration becomes settings.
var mutations = map[review.ID][]mutation{
	review.ACLs:             {func(s *secureSite) { s.settings.DownPolicyDenies = false }},
	review.AgentTLS:         {func(s *secureSite) { s.settings.VerifyIncoming = false }},
	review.APITLS:           {func(s *secureSite) { s.settings.NoPlainGRPC = false }},
	review.GossipEncryption: {func(s *secureSite) { s.settings.GossipVerified = false }},
	review.DefaultDeny:      {func(s *secureSite) { s.settings.IntentionsDeny = false }},
	review.AuditLog: {func(s *secureSite) {
		other := reviewapi.Server{Name: "follower", Settings: s.settings}
		other.Settings.AuditsWrites = false
		s.API.Review.Others = func(context.Context) []reviewapi.Server { return []reviewapi.Server{other} }
	}, func(s *secureSite) { s.settings.AuditSinks["second"] = audit.Health{Problem: "is blocked in a write"} }},
	review.ClientAgents: {func(s *secureSite) {
		s.API.Review.Members = func() []gossip.Member { return []gossip.Member{{Status: gossip.Alive, Partition: "east"}} }
	}},
	review.RootKey: {
		func(s *secureSite) { s.root("", "") },
		func(s *secureSite) { s.root(ca.VaultProvider, `{"Token":"`+secretOfTask+`"}`) },
		func(s *secureSite) { s.write(func(tx *state.Tx) error { return tx.PutCARoot(ca.Root{ID: "old"}) }) },
	},
	review.AnonymousToken: {
		func(s *secureSite) { s.settings.NoDefaultToken = false },
		func(s *secureSite) {
			p := s.put("/v1/acl/policy", object{"Name": "anonymous-token-policy", "Rules": `service_prefix "" { policy = "read" }`})
			s.put("/v1/acl/token/"+acl.AnonymousAccessor, object{"Policies": []acl.Link{{ID: p.ID}}})
		},
		func(s *secureSite) {
			s.put("/v1/acl/token/"+acl.AnonymousAccessor, object{"Policies": s.policy("", `key "a" { policy = "read" }`)})
		},
		func(s *secureSite) {
			s.put("/v1/namespace/default", object{"Name": "default", "ACLs": object{"PolicyDefaults": s.policy("", `mesh = "read"`)}})
		},
	},
	review.EmergencyToken: {
		func(s *secureSite) {
			s.Call("GET", "/v1/acl/token/self", "", "X-Consul-Token: "+s.emergency.SecretID.Reveal())
		},
		func(s *secureSite) { s.used(s.emergency, 7*day-time.Hour) },
	},
	review.AdminTokens: {func(s *secureSite) {
		role := s.put("/v1/acl/role"+inShop, object{"Name": "admins", "Policies": s.policy(inShop, `acl = "write"`)})
		s.token(acl.Token{Scope: shop, Roles: []acl.Link{{ID: role.ID}}}, 0, day)
	}},
	review.TokenExpiry: {
		func(s *secureSite) { s.token(acl.Token{Scope: shop, Description: acl.ManagementDescription}, 0, 0) },
		func(s *secureSite) { s.taskToken("", 0) },
	},
	review.UnusedTokens: {
		func(s *secureSite) { s.token(acl.Token{Scope: shop}, 92*day, day) },
		func(s *secureSite) { s.used(s.token(acl.Token{Scope: shop}, 300*day, day), 92*day) },
	},
	review.TaskTokens: {
		func(s *secureSite) { s.taskToken(`node_prefix "" { policy = "write" }`, day) },
		func(s *secureSite) { s.taskToken(`service_prefix "" { policy = "write" }`, day) },
		func(s *secureSite) { s.taskToken(`acl = "write"`, day) },
		func(s *secureSite) { s.taskToken(`namespace "shop" { service_prefix "" { policy = "write" } }`, day) },
		func(s *secureSite) { s.taskToken(`namespace "shop" { service "web" { policy = "write" } }`, day) },
		func(s *secureSite) { s.taskToken(`service "db" { policy = "write" }`, day) },
		func(s *secureSite) { s.taskToken(`service "db" { policy = "read" intentions = "write" }`, day) },
		func(s *secureSite) { s.taskToken(`routing = "write"`, day) },
		func(s *secureSite) { s.taskToken(`revocation = "write"`, day) },
		func(s *secureSite) { s.taskToken(`mesh = "write"`, day) },
		binds("policy", "extra", "", `acl = "write"`),
		binds("policy", "extra", "", `partition "east" { namespace_prefix "" { service_prefix "" { policy = "write" } } }`),
		binds("node", "n1", "", ""),
		func(s *secureSite) { s.taskToken(`node "prod" { policy = "write" }`, day) },
		func(s *secureSite) { s.admits(demoRole + "web") }, // which only ECS knows as a task's
		func(s *secureSite) { s.admits(demoRole + "api") }, // which only its tag shows as a task's
		binds("role", "ex${entity_name}", `entity_name != "mesh-gateway"`, `mesh = "write"`),
		binds("role", "extra", "", `service "db" { policy = "write" }`),
		binds("service", "api", "", ""),
		binds("role", "extra", `entity_name == "web"`, `service "db" { policy = "write" }`),
		binds("templated-policy", "builtin/nomad-server", "", ""),
	},
	review.LoginBinding:    {addsMethod(object{"ServerIDHeaderValue": ""})},
	review.LoginReplay:     {addsMethod(object{"SingleUseTokens": false})},
	review.LoginExpiry:     {func(s *secureSite) { s.method("0s", nil) }, addJWTMethod},
	review.LoginExceptions: {addsMethod(object{"WeakerRoles": object{"setup": []string{demoRole + "old"}}})},
	review.TrustedRoles:    {addsMethod(object{"BoundIAMPrincipalArns": []string{demoRole + "*"}})},
	review.SharedRoles: {
		deploys(service{role: "web"}),
		addsMethod(object{"TaskRoles": object{"setup": object{"Roles": object{demoRole + "api": []string{"a", "b"}}}}}),
		func(s *secureSite) {
			for _, name := range []string{"a", "b"} {
				s.method("1h", object{"TaskRoles": object{"setup": object{"Roles": object{demoRole + "api": []string{name}}}}})
			}
		},
	},
	review.AssumeRole: {deploys(service{role: "outsider"})},
	review.TaskLogins: {deploys(service{env: object{"CONSUL_ECS_LOGIN": "false"}})},
	review.TaskTLS: {
		deploys(service{env: object{"CONSUL_HTTP_ADDR": "http://127.0.0.1:8500"}}),
		deploys(service{env: object{"CONSUL_ECS_CONFIG_JSON": `{"consulServers":{"grpc":{"tls":false}}}`}}),
		deploys(service{env: object{"DP_TLS_INSECURE_SKIP_VERIFY": "true"}}),
		deploys(service{env: object{"DP_TLS_DISABLED": "1"}}),
		overrides(object{"environment": []object{{"name": "CONSUL_HTTP_ADDR", "value": "http://127.0.0.1:8500"}}}),
		overrides(object{"command": []string{"sidecar", "--tls-disabled"}}),
		overrides(object{"command": []string{"sh", "-c", "DP_TLS_DISABLED='true' consul-ecs sidecar"}}),
	},
	review.TaskSecrets: {
		deploys(service{env: object{inspect.GossipVariable: secretOfTask}}),
		overrides(object{"environment": []object{{"name": inspect.TokenVariable, "value": secretOfTask}}}),
		overrides(object{"command": []string{"sidecar", "-static-token", secretOfTask}}),
		deploys(service{env: object{"SPRING_CLOUD_CONSUL_DISCOVERY_ACL_TOKEN": uuid.New()}}),
		deploys(service{secrets: secret("ADMIN", "prod-management-token-20260101000000000000000001-AbCdEf")}),
		deploys(service{secrets: secret("KEY", "prod-ca-key-20260101000000000000000002-AbCdEf")}),
	},
	review.WildcardAllow: {
		writes("service-intentions", "it's$db", allows("*")),
		writes("service-intentions", "*", allows("web")),
		writes("service-intentions", "db", object{"Sources": []object{{"Name": "*", "Peer": "other", "Action": "allow"}}}),
	},
	review.AuditMode: {
		writes("service-intentions", "it's$db", object{"Mode": "audit"}),
		writes("service-intentions", "*", object{"Namespace": "*", "Mode": "audit"}),
	},
	review.Fallbacks: {
		writes("proxy-defaults", "global", object{"Names": []object{{"Name": "db", "Port": 80, "Service": "db", "Fallback": true}}}),
	},
	review.PermissiveTLS: {
		permissive("service-defaults", "web"), permissive("proxy-defaults", "global"),
		deploys(service{proxy: object{"Config": object{"mutual_tls_mode": "permissive"}}}),
	},
	review.ExposedPaths: {
		writes("service-defaults", "web", exposed()), deploys(service{proxy: exposed()}),
		writes("proxy-defaults", "global", object{"Expose": object{"Checks": true}}),
	},
	review.ApplicationPorts: {
		deploys(service{open: []int{9090}}),
		deploys(service{open: []int{20080}, env: object{"CONSUL_ECS_LOAD_BALANCER_PORT": "20080"}}),
		deploys(service{open: []int{9090}, env: object{"CONSUL_ECS_LISTEN": "port:9091"}, proxy: object{"LocalServicePort": 9091}}),
		deploys(service{open: []int{9090}, proxy: object{"Config": object{"outside": "service-connect"}}}),
		deploys(service{open: []int{9090}, proxy: object{"Config": object{"outside": "closed"}}, beside: "ecs-service-connect-a"}),
		deploys(service{open: []int{9090}, env: object{"CONSUL_ECS_TRANSPARENT": "true"}, beside: "ecs-service-connect-a"}),
	},
	review.MetricsPorts: {deploys(service{open: []int{9102}, proxy: metricsAt("0.0.0.0:9102")})},
	review.Revocations: {func(s *secureSite) {
		s.propose(fsm.Revoke{Records: []revocation.Record{{Task: "4567", Expires: time.Now().Add(day)}}})
	}},
}

// TestSecurity_EachLine breaks each line alone, accepts the finding, and runs its command if it has one.
func TestSecurity_EachLine(t *testing.T) {
	tier.In(t, "ci:long")
	page, err := os.ReadFile("../../../../docs/access/review.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range review.Requirements() {
		tested := len(mutations[line.ID]) > 0 || slices.Contains(byHand, line.ID)
		if !tested || !strings.Contains(string(page), "| `"+string(line.ID)+"` |") {
			t.Errorf("%s has no mutation, or no row in the manual", line.ID)
		}
		for _, mutate := range mutations[line.ID] {
			t.Run(string(line.ID), func(t *testing.T) {
				s, ids, status := newSecureSite(t), []review.ID{line.ID}, review.NotMet
				if mutate(s); line.ID == review.ClientAgents {
					status = review.NotChecked
				}
				lines := s.want(status, ids)
				if t.Failed() {
					return
				}
				f := lines.Find(line.ID).Findings[0]
				s.want(review.Accepted, ids, "-accept", string(line.ID)+":"+f.Subject)
				if f.Command == "" {
					return
				}
				t.Setenv("CONSUL_HTTP_TOKEN", routestest.Management)
				code, _, complaints := s.exec(append(aclcli.Commands(nil), meshcli.Commands()...), shelltest.Arguments(t, f.Command)...)
				if code != 0 {
					t.Fatalf("%s: %s", f.Command, complaints)
				}
				s.want(review.Met, nil)
			})
		}
	}
}

func TestSecurity_Met(t *testing.T) {
	s := newSecureSite(t)
	s.want(review.Met, nil)
	s.put("/v1/acl/token/"+acl.AnonymousAccessor, object{"Policies": s.policy("", `mesh = "read"`)})
	s.put("/v1/acl/token/"+acl.AnonymousAccessor, object{}) // the fix of anonymous-token
	s.used(s.emergency, 9*day)
	s.taskToken(`service "WEB" { policy = "write" }`, day)
	binds("role", "extra", `entity_name == "mesh-gateway"`, `mesh = "write"`)(s)
	overrides(object{"environment": []object{{"name": "DP_TLS_DISABLED", "value": "false"}}})(s)
	s.used(s.token(acl.Token{Scope: shop}, 300*day, day), 89*day)
	s.token(acl.Token{Scope: shop}, 300*day, -day)
	s.root(ca.VaultProvider, `{"auth_method":{"type":"aws"}}`)
	s.entry("proxy-defaults", "global", metricsAt("127.0.0.1:9102"))
	s.deploy(service{open: []int{9090, 9102}, proxy: object{"Config": object{"outside": "closed"}}})
	t.Setenv("AWS_REGION", "eu-west-1")
	index := s.Raft.Index
	if s.want(review.Met, nil); s.Raft.Index != index {
		t.Errorf("the review wrote %d entries, want none", s.Raft.Index-index)
	}
}

// Each case has a finding, and then lets it grow under the same subject.
func TestSecurity_AcceptanceIsBound(t *testing.T) {
	for id, stage := range map[review.ID]func(s *secureSite) (grow func()){
		review.TokenExpiry: func(s *secureSite) func() {
			policy := s.policy("", `agent_prefix "" { policy = "read" } service "a" { policy = "write" }`)
			s.token(acl.Token{Scope: tenancy.Default, Policies: policy}, 0, 0)
			return func() {
				rules := `agent_prefix "" { policy = "read" } service_prefix "" { policy = "write" }`
				s.put("/v1/acl/policy/"+policy[0].ID, object{"Name": "metrics", "Rules": rules})
			}
		},
		review.AnonymousToken: func(s *secureSite) func() {
			grant := func(rules string) {
				s.put("/v1/acl/token/"+acl.AnonymousAccessor, object{"Policies": s.policy("", rules)})
			}
			grant(`key "a" { policy = "read" }`)
			return func() { grant(`key_prefix "" { policy = "read" }`) }
		},
		review.TaskTokens: func(s *secureSite) func() {
			s.taskToken(`service "db" { policy = "write" }`, day)
			return func() { s.taskToken(`acl = "write"`, day) }
		},
		review.WildcardAllow: func(s *secureSite) func() {
			s.entry("service-defaults", "db", object{"Protocol": "http"})
			permissions := []object{{"Action": "allow", "HTTP": object{"PathExact": "/health"}}}
			s.entry("service-intentions", "db", object{"Sources": []object{{"Name": "*", "Permissions": permissions}}})
			return func() { s.entry("service-intentions", "db", allows("*")) }
		},
		review.ExposedPaths: func(s *secureSite) func() {
			otherPort := []object{{"Path": "/admin", "ListenerPort": 21500, "LocalPathPort": 8080}}
			s.entry("service-defaults", "web", object{"Expose": object{"Paths": otherPort}})
			return func() { s.entry("service-defaults", "web", exposed()) }
		},
		review.AgentTLS: func(s *secureSite) func() {
			s.settings.VerifyServerHostname = false
			return func() { s.settings.VerifyIncoming = false }
		},
		review.TaskSecrets: func(s *secureSite) func() {
			set := func(name string) {
				overrides(object{"environment": []object{{"name": name, "value": secretOfTask}}})(s)
			}
			set(inspect.GossipVariable)
			return func() { set(inspect.TokenVariable) }
		},
	} {
		t.Run(string(id), func(t *testing.T) {
			s, ids := newSecureSite(t), []review.ID{id}
			grow := stage(s)
			f := s.want(review.NotMet, ids).Find(id).Findings[0]
			released, bound := string(id)+":"+f.Subject, string(id)+":"+f.BoundSubject()
			if code, _, notes := s.doctor("-accept", released); code != 0 || !strings.Contains(notes, bound) {
				t.Errorf("-accept %s = %d, %s, want 0 and a note with %s", released, code, notes, bound)
			}
			if code, _, notes := s.doctor("-accept", bound); code != 0 || strings.Contains(notes, bound) {
				t.Errorf("-accept %s = %d, %s, want 0 and no note", bound, code, notes)
			}
			grow()
			s.want(review.NotMet, ids, "-accept", bound)
			s.want(review.Accepted, ids, "-accept", released)
		})
	}
}

// Whoever may assume a role can log in with it, whether or not it has a task.
func TestSecurity_RoleWithoutATask(t *testing.T) {
	const account = "arn:aws:iam::" + awslocal.DemoAccount + ":root"
	lists := func(arn string) mutation {
		return addsMethod(object{"TaskRoles": object{"setup": object{"Roles": object{arn: []string{"job"}}}}})
	}
	hasLoggedIn := func(s *secureSite) {
		s.method("1h", object{"LeaseMetaKey": "task"})
		entity := authmethod.IAMEntity{Key: "job", ARN: demoRole + "consul-ecs/job", Path: "/consul-ecs/", Time: time.Now()}
		s.write(func(tx *state.Tx) error { return tx.PutIAMEntity(entity) })
	}
	for _, c := range []struct {
		name      string
		principal object // of the role job; nil if it does not exist
		admit     mutation
		status    review.Status
		subject   string
	}{
		{name: "only ECS", principal: object{"Service": inspect.TasksPrincipal}, admit: lists(demoRole + "job"), status: review.Met},
		{name: "the account", principal: object{"AWS": account}, admit: lists(demoRole + "job"), status: review.NotMet, subject: "job"},
		{
			name: "another account", principal: object{"Service": inspect.TasksPrincipal, "AWS": "arn:aws:iam::999999999999:root"},
			admit: lists(demoRole + "job"), status: review.NotMet, subject: "job",
		},
		{name: "a listed role does not exist", admit: lists(demoRole + "job"), status: review.NotMet, subject: "job"},
		{
			name: "a role of another account", admit: lists("arn:aws:iam::999999999999:role/web"),
			status: review.NotChecked, subject: "999999999999",
		},
		{
			name: "trusted by its ARN", principal: object{"AWS": account}, status: review.NotMet, subject: "job",
			admit: addsMethod(object{"BoundIAMPrincipalArns": []string{demoRole + "consul-ecs/job"}, "LeaseMetaKey": "task"}),
		},
		{name: "has logged in by its path", principal: object{"AWS": account}, admit: hasLoggedIn, status: review.NotMet, subject: "job"},
		{name: "has logged in, and was deleted", admit: hasLoggedIn, status: review.Met},
		{
			name: "IAM fails", principal: object{"AWS": account}, status: review.NotChecked, subject: "job",
			admit: func(s *secureSite) {
				lists(demoRole + "job")(s)
				server := httptest.NewServer(http.NotFoundHandler())
				s.t.Cleanup(server.Close)
				s.t.Setenv("AWS_ENDPOINT_URL_IAM", server.URL)
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSecureSite(t)
			s.put("/v1/catalog/deregister?partition=east", object{"Node": "prod"})
			if c.principal != nil {
				s.createRole("job", c.principal)
			}
			c.admit(s)
			var ids []review.ID
			if c.status != review.Met {
				ids = []review.ID{review.AssumeRole}
			}
			found := s.want(c.status, ids).Find(review.AssumeRole).Findings
			if c.subject != "" && (len(found) != 1 || found[0].Subject != c.subject) {
				t.Errorf("assume-role has %+v, want one finding about %s", found, c.subject)
			}
		})
	}
}

func TestSecurity_RevokedPerson(t *testing.T) {
	s := newSecureSite(t)
	known := []people.KnownToken{{AccessorID: s.token(acl.Token{Scope: shop}, 0, day).AccessorID}}
	for _, person := range []*people.Record{{Name: "alice", RevokedAt: time.Now(), Tokens: known}, {Name: "bob", Tokens: known}} {
		s.write(func(tx *state.Tx) error {
			_, err := tx.MergePerson(person)
			return err
		})
	}
	_, out, _ := s.doctor("-all")
	named := strings.Contains(out, "revoked names: alice\n") && strings.Contains(out, known[0].AccessorID+"/alice")
	if !named || strings.Contains(out, "bob") {
		t.Errorf("doctor -security prints %s, want only alice as revoked, with her token", out)
	}
}

func TestSecurity_DefaultAllow(t *testing.T) {
	s := newSecureSite(t)
	s.settings.DefaultDeny = false
	s.want(review.NotMet, []review.ID{review.ACLs, review.AnonymousToken, review.AdminTokens, review.TaskTokens})
}

// Only the first use of a day is stored, so the time of the last one is unknown.
func TestSecurity_DayOfUse(t *testing.T) {
	s := newSecureSite(t)
	s.used(s.emergency, day)
	for _, f := range s.want(review.NotMet, []review.ID{review.EmergencyToken}).Find(review.EmergencyToken).Findings {
		if !strings.HasSuffix(f.What, f.Subject+" (UTC)") {
			t.Errorf("the finding is %q, want only the day", f.What)
		}
	}
}

func TestSecurity_NotChecked(t *testing.T) {
	ofTasks := []review.ID{
		review.ApplicationPorts, review.TaskLogins, review.TaskTLS, review.TaskSecrets, review.AssumeRole, review.SharedRoles,
	}
	ofServers := []review.ID{review.ACLs, review.AgentTLS, review.APITLS, review.GossipEncryption, review.AuditLog, review.DefaultDeny}
	var ofPartitions []review.ID
	for _, l := range review.Requirements() {
		if l.ID != review.RootKey && !slices.Contains(ofServers, l.ID) {
			ofPartitions = append(ofPartitions, l.ID)
		}
	}
	registers := func(old, replacement string) mutation {
		return deploys(service{arn: func(arn string) string { return strings.Replace(arn, old, replacement, 1) }})
	}
	hides := func(rule string) mutation {
		return func(s *secureSite) {
			s.entry("service-intentions", "db", object{"Mode": "audit"})
			s.logInWith(acl.ViewerRules() + "\npartition \"east\" {\nnamespace \"shop\" {\n" + rule + "\n}\n}")
		}
	}
	for name, c := range map[string]struct {
		ids    []review.ID
		mutate mutation
	}{
		"no AWS credentials": {ofTasks, func(s *secureSite) { s.t.Setenv("AWS_ACCESS_KEY_ID", "") }},
		"only ECS is readable": {[]review.ID{review.ApplicationPorts, review.AssumeRole}, func(s *secureSite) {
			task, err := s.aws.StartTask(awslocal.TaskSpec{Role: "outsider", Region: ecsRegion})
			if err != nil {
				s.t.Fatal(err)
			}
			s.t.Setenv("AWS_ACCESS_KEY_ID", "")
			s.t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", task.CredentialsURI)
		}},
		"switch in a secret": {[]review.ID{review.TaskTLS}, deploys(service{secrets: []object{{"name": "DP_TLS_DISABLED", "valueFrom": "a"}}})},
		"own file":           {[]review.ID{review.TaskTLS}, overrides(object{"command": []string{"sidecar", "-config-file=/a.json"}})},
		"environmentFiles":   {[]review.ID{review.TaskTLS, review.TaskLogins}, overrides(object{"environmentFiles": []object{{"type": "s3"}}})},
		"token in a secret":  {[]review.ID{review.TaskSecrets}, deploys(service{secrets: secret(inspect.TokenVariable, "a")})},
		"audit by UDP": {[]review.ID{review.AuditLog}, func(s *secureSite) {
			s.settings.AuditSinks["file"] = audit.Health{Unconfirmed: true}
		}},
		"another account": {ofTasks, registers(awslocal.DemoAccount, "999999999999")},
		"unknown task":    {ofTasks, registers("/prod/", "/prod/0")},
		"outside ECS":     {ofTasks, registers("arn:", "")},
		"hidden service":  {ofPartitions, hides(`service "db" { policy = "deny" }`)},
		"hidden ACLs":     {ofPartitions, hides(`acl = "deny"`)},
		"failed server": {append([]review.ID{review.AnonymousToken, review.EmergencyToken}, ofServers...), func(s *secureSite) {
			s.API.Review.Others = func(context.Context) []reviewapi.Server {
				return []reviewapi.Server{{Name: "n2", Err: errors.New("timeout")}}
			}
		}},
		"recent upgrade": {[]review.ID{review.UnusedTokens, review.EmergencyToken}, func(s *secureSite) {
			s.token(acl.Token{Scope: shop}, 300*day, day)
			s.write(func(tx *state.Tx) error { return tx.RaiseLastUse(state.RecordingStart, time.Now().Add(-day)) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSecureSite(t)
			c.mutate(s)
			s.want(review.NotChecked, c.ids)
		})
	}
}

func TestSecurity_Output(t *testing.T) {
	s := newSecureSite(t)
	var token acl.Token
	for range 5 {
		token = s.token(acl.Token{Scope: shop, Description: "a\nmet \x1b[2J"}, 0, 0)
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"", 1, `never expires ("a\nmet \x1b[2J")`},
		{"", 1, "see docs/reference/findings.md#token-never-expires"},
		{"", 1, "and 2 more, which -all prints"},
		{"", 1, "such as a separate controller"},
		{"", 1, "provider aws-kms, key in alias/mesh"},
		{"-accept token-expiry:" + token.AccessorID, 1, "1 not met, 0 not checked, 3 accepted"},
		{"-accept TOKEN-EXPIRY", 0, "0 not met, 0 not checked, 4 accepted"},
		{"-accept token-expiry -accept audit-mode:db", 0, "-accept audit-mode:db matches no finding"},
		{"-accept token-expiry:", 1, "the subject after the colon is empty"},
		{"-accept tokens", 1, `no line has the ID "tokens"`},
		{"-accept acls -security=false", 1, "-accept needs -security"},
		{"-partition east", 1, "reviews the whole cluster"},
		{"-token anonymous", 1, "nothing was reviewed: log in as a viewer"},
	} {
		if code, out, complaints := s.doctor(strings.Fields(c.args)...); code != c.code || !strings.Contains(out+complaints, c.want) {
			t.Errorf("doctor -security %s = %d, %s%s, want %d and %q", c.args, code, out, complaints, c.code, c.want)
		}
	}
}

func TestSecurity_ManagementTokenIsTheConfiguredOne(t *testing.T) {
	for _, age := range []time.Duration{0, 300 * day} {
		s := newSecureSite(t)
		other := s.managementToken(age)
		s.used(other, day)
		ids := []review.ID{review.EmergencyToken, review.AdminTokens, review.TokenExpiry}
		lines := s.want(review.NotMet, ids)
		for _, id := range append(ids, review.StaticTokens) {
			if !slices.ContainsFunc(lines.Find(id).Findings, func(f review.Result) bool { return f.Subject == other.AccessorID }) {
				t.Errorf("%s has %+v, want the token of age %v", id, lines.Find(id).Findings, age)
			}
		}
		f := lines.Find(review.EmergencyToken).Findings[0]
		t.Setenv("CONSUL_HTTP_TOKEN", routestest.Management)
		if code, _, complaints := s.exec(aclcli.Commands(nil), shelltest.Arguments(t, f.Command)...); code != 0 {
			t.Fatalf("%s: %s", f.Command, complaints)
		}
		s.want(review.Met, nil)
	}
}

func TestSecurity_ManagementTokenOfAnotherServer(t *testing.T) {
	s := newSecureSite(t)
	other := s.managementToken(200 * day)
	server := reviewapi.Server{Name: "n2", Settings: s.settings}
	server.Settings.ManagementToken = other.AccessorID
	s.API.Review.Others = func(context.Context) []reviewapi.Server { return []reviewapi.Server{server} }
	wantNoCommand := func(lines review.Lines) {
		t.Helper()
		for _, l := range lines {
			for _, f := range l.Findings {
				if strings.Contains(f.Command, other.AccessorID) || strings.Contains(f.Command, s.emergency.AccessorID) {
					t.Errorf("%s has the command %q, want none for a token that a server may have", l.ID, f.Command)
				}
			}
		}
	}

	server.Err = context.DeadlineExceeded
	wantNoCommand(s.want(review.NotChecked, []review.ID{
		review.EmergencyToken, review.AdminTokens, review.AnonymousToken, review.ACLs, review.AgentTLS, review.APITLS,
		review.GossipEncryption, review.AuditLog, review.DefaultDeny,
	}))
	server.Err = nil
	wantNoCommand(s.want(review.NotMet, []review.ID{review.EmergencyToken}))
}
