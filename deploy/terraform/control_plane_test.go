//go:build ci || release

package terraform

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	stateBucket = "arn:aws:s3:::state"
	stateKey    = "arn:aws:kms:us-west-2:" + account + ":key/1"
	meshCAKey   = "arn:aws:kms:us-west-2:" + account + ":key/mesh-ca"
	privateCA   = "arn:aws:acm-pca:us-west-2:" + account + ":certificate-authority/1"
	serverRole  = role + "lictor-server-1"
	applier     = "arn:aws:sts::" + account + ":assumed-role/Administrator/alice"
)

// plan is a module with values for its variables.
type plan struct {
	*module
	context *hcl.EvalContext
}

func (m *module) plan(variables string) plan {
	return plan{m, m.evaluation(m.variables(variables), m.locals(variables))}
}

// controlPlaneModule returns the module control-plane with the resources that it has created. A subnet is named ZONE-NUMBER.
func controlPlaneModule(t *testing.T, subnets ...string) *module {
	resource := func(id, arn string) cty.Value {
		return cty.ObjectVal(map[string]cty.Value{"id": cty.StringVal(id), "name": cty.StringVal(id), "arn": cty.StringVal(arn)})
	}
	secrets, data := map[string]cty.Value{}, given["data"].AsValueMap()
	for _, name := range []string{"ca_cert", "ca_key", "gossip_key", "management_token"} {
		secrets[name] = resource(name, arn+name)
	}
	var found []cty.Value
	for _, id := range subnets {
		found = append(found, cty.ObjectVal(map[string]cty.Value{"id": cty.StringVal(id), "availability_zone": cty.StringVal(id[:1])}))
	}
	data["aws_subnet"] = object("server", cty.TupleVal(found))
	data["aws_cloudwatch_log_groups"] = object("named", object("log_group_names", cty.EmptyTupleVal))
	data["aws_caller_identity"] = object("current", cty.ObjectVal(map[string]cty.Value{
		"account_id": cty.StringVal(account), "arn": cty.StringVal("arn:aws:iam::" + account + ":user/colleague"),
	}))
	kept := map[string]cty.Value{
		"access":        object("input", cty.StringVal(planTime)),
		"first_applier": object("input", cty.StringVal(applier)),
		"first_subnets": cty.TupleVal([]cty.Value{object("input", cty.ListVal([]cty.Value{cty.StringVal("a-1"), cty.StringVal("b-1")}))}),
	}
	m := read(t, "control-plane")
	m.state = map[string]cty.Value{
		"data":                      cty.ObjectVal(data),
		"terraform_data":            cty.ObjectVal(kept),
		"aws_s3_bucket":             object("state", resource("state", stateBucket)),
		"aws_kms_key":               cty.ObjectVal(map[string]cty.Value{"state": resource("1", stateKey), "mesh_ca": resource("2", meshCAKey)}),
		"aws_security_group":        object("tasks", resource("sg-tasks", "")),
		"aws_iam_role":              object("server", resource("server", serverRole)),
		"aws_cloudwatch_log_group":  object("tasks", resource("/ecs/lictor/tasks", "")),
		"aws_secretsmanager_secret": object("generated", cty.ObjectVal(secrets)),
	}
	return m
}

// setState replaces one of the resources or data sources of a type.
func (m *module) setState(kind, name string, value cty.Value) {
	all := m.state[kind].AsValueMap()
	all[name] = value
	m.state[kind] = cty.ObjectVal(all)
}

// controlPlane evaluates the module. Each setting is a member of a JSON object.
func controlPlane(t *testing.T, settings ...string) plan {
	settings = append(settings, `"consul_image": "consul:1", "consul_ecs_image": "consul-ecs:1"`)
	return controlPlaneModule(t).plan("{" + place + strings.Join(settings, ", ") + "}")
}

// body returns a block by its type and labels, such as resource.aws_lb.api, followed by the types of nested blocks.
func (m *module) body(path ...string) *hclsyntax.Body {
	m.t.Helper()
	found := &hclsyntax.Body{Blocks: m.blocks}
	for _, name := range path {
		i := slices.IndexFunc(found.Blocks, func(b *hclsyntax.Block) bool { return address(b) == name })
		if i < 0 {
			m.t.Fatalf("%s has no block %q", m.name, path)
		}
		found = found.Blocks[i].Body
	}
	return found
}

func address(b *hclsyntax.Block) string {
	return strings.Join(append([]string{b.Type}, b.Labels...), ".")
}

// value evaluates an argument, whose name ends the path to its block.
func (p plan) value(path ...string) any {
	p.t.Helper()
	argument := p.body(path[:len(path)-1]...).Attributes[path[len(path)-1]]
	if argument == nil {
		p.t.Fatalf("%s has no argument %q", p.name, path)
	}
	value, problems := argument.Expr.Value(p.context)
	if problems.HasErrors() {
		p.t.Fatal(problems)
	}
	return plain(p.t, value)
}

func (p plan) want(want any, path ...string) {
	p.t.Helper()
	if got := p.value(path...); fmt.Sprint(got) != fmt.Sprint(want) {
		p.t.Errorf("%q = %v, want %v", path, got, want)
	}
}

func (p plan) local(name string, into any) {
	p.t.Helper()
	if err := json.Unmarshal(must(json.Marshal(plain(p.t, p.context.Variables["local"].GetAttr(name)))), into); err != nil {
		p.t.Fatal(err)
	}
}

const (
	serverService    = "resource.aws_ecs_service.server"
	serverDefinition = "resource.aws_ecs_task_definition.server"
)

func TestControlPlane_OneTaskAtATime(t *testing.T) {
	tier.In(t, "ci:long")
	definition := controlPlane(t).value(serverDefinition, "container_definitions")
	for _, n := range []int{1, 3, 5} {
		p := controlPlane(t, fmt.Sprint(`"servers": `, n))
		// ECS rounds the minimum up, and the maximum down.
		least := (n*int(p.value(serverService, "deployment_minimum_healthy_percent").(float64)) + 99) / 100
		most := n * int(p.value(serverService, "deployment_maximum_percent").(float64)) / 100
		if least != n || most != n+1 {
			t.Errorf("a deployment of %d servers has %d to %d tasks, want %d to %d", n, least, most, n, n+1)
		}
		p.want(definition, serverDefinition, "container_definitions")
		p.want(true, serverService, "deployment_circuit_breaker", "enable")
		p.want(true, serverService, "deployment_circuit_breaker", "rollback")
		p.want("ENABLED", serverService, "availability_zone_rebalancing")
	}
}

func TestControlPlane_Containers(t *testing.T) {
	tier.In(t, "ci:long")
	p := controlPlane(t, `"controller_clusters": [{"arn": "`+ecsCluster+`2", "partition": "team-a"}]`)
	var containers []struct {
		Essential        bool
		StopTimeout      int
		Environment      []struct{ Name, Value string }
		LogConfiguration struct{ Options map[string]string }
	}
	p.local("containers", &containers)
	server, audit := containers[0], containers[1]
	if server.StopTimeout != 120 || !server.Essential || audit.Essential {
		t.Errorf("containers = %+v, want only the server to be essential, with 120 s to stop", containers)
	}
	p.want(server.LogConfiguration.Options["awslogs-group"], "resource.aws_cloudwatch_log_group.server", "name")
	p.want(audit.LogConfiguration.Options["awslogs-group"], "resource.aws_cloudwatch_log_group.audit", "name")
	p.want("/ecs/lictor/audit", "resource.aws_cloudwatch_log_group.audit", "name")

	var config ecsserver.PlaneConfig
	decoder := json.NewDecoder(strings.NewReader(server.Environment[0].Value))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&config); err != nil || server.Environment[0].Name != ecsserver.PlaneVariable {
		t.Fatalf("%+v: %v", server.Environment, err)
	}
	if c := config.Controller; len(c) != 1 || c[0].ARN != ecsCluster+"2" || c[0].Partition != "team-a" {
		t.Errorf("Controller = %+v, want that of the variable", c)
	}
}

func TestControlPlane_Trust(t *testing.T) {
	tier.In(t, "ci:long")
	const roles = `{"` + role + `teams/x":["web","api-gateway:edge.shop"]}`
	for _, tc := range []struct{ settings, roles, want string }{
		{`"name": "prod"`, "{}", "[{LICTOR_CLUSTER prod}]"},
		{`"trust_tags": false`, "{}", "[]"},
		{`"trust_tags": false`, roles, "[{LICTOR_ROLES " + roles + "}]"},
	} {
		servers := controlPlane(t, tc.settings, `"roles": `+tc.roles)
		variables := fmt.Sprintf(`{%s"mesh": %s, "roles": %s, "token_secret": "t"}`,
			place, must(json.Marshal(servers.value("output.mesh", "value"))), tc.roles)
		controller := read(t, "controller").plan(variables)
		if failed := controller.failedValidations(variables); failed != "" {
			t.Errorf("roles = %s: %s", tc.roles, failed)
		}
		for _, p := range []plan{servers, controller} {
			var containers []struct {
				Environment []struct{ Name, Value string }
			}
			p.local("containers", &containers)
			got := slices.DeleteFunc(containers[0].Environment[1:], func(v struct{ Name, Value string }) bool {
				return v.Value == meshCAKey || v.Name == ecsserver.AccessVariable
			})
			if fmt.Sprint(got) != tc.want {
				t.Errorf("%s with %s has the variables %v, want %s", p.name, tc.settings, got, tc.want)
			}
		}
	}
	controlPlane(t, `"controller_clusters": []`, `"roles": `+roles).want(false, serverDefinition, "lifecycle", "precondition", "condition")
}

// statement is a statement of a resource's policy. Unknown members fail the test that decodes it.
type statement struct {
	Sid, Effect      string
	Principal        any
	Action, Resource any
	Condition        map[string]map[string]any
}

func (p plan) policy(resource string) []statement {
	var policy struct {
		Version   string
		Statement []statement
	}
	decoder := json.NewDecoder(strings.NewReader(p.value(resource, "policy").(string)))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&policy); err != nil {
		p.t.Fatal(err)
	}
	return policy.Statement
}

// matches reports whether a pattern of IAM, or one of a list, matches a value.
func matches(patterns any, value string) bool {
	if list, ok := patterns.([]any); ok {
		return slices.ContainsFunc(list, func(pattern any) bool { return matches(pattern, value) })
	}
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(patterns.(string)), `\*`, ".*") + "$").MatchString(value)
}

// applies evaluates a statement by IAM's rules: all conditions must hold, and a negated one holds for a missing key.
func (s statement) applies(action, resource string, request map[string]string) bool {
	applies := matches(s.Action, action) && matches(s.Resource, resource)
	for operator, keys := range s.Condition {
		for key, patterns := range keys {
			value, present := request[key]
			switch operator {
			case "Null":
				applies = applies && matches(patterns, fmt.Sprint(!present))
			case "Bool", "ArnEquals", "StringEquals":
				applies = applies && present && matches(patterns, value)
			case "ArnNotLike", "StringNotEquals":
				applies = applies && (!present || !matches(patterns, value))
			default:
				panic("unknown operator " + operator)
			}
		}
	}
	return applies
}

func TestControlPlane_BucketPolicy(t *testing.T) {
	tier.In(t, "ci:long")
	const sse, keyID = "s3:x-amz-server-side-encryption", "s3:x-amz-server-side-encryption-aws-kms-key-id"
	const snapshot, admin = stateBucket + "/snapshots/1.snap", role + "administrator"
	policy := controlPlane(t, `"snapshot_readers": ["`+role+`backup-*"]`).policy("resource.aws_s3_bucket_policy.state")
	for _, tc := range []struct {
		caller, action, resource string
		request                  map[string]string
		denied                   bool
	}{
		{role + "ReadOnly", "s3:GetObject", snapshot, nil, true},
		{role + "ReadOnly", "s3:GetObjectVersion", snapshot, nil, true},
		{role + "backup-1", "s3:GetObject", snapshot, nil, false},
		{serverRole, "s3:GetObject", snapshot, nil, false},
		{serverRole, "s3:GetObject", snapshot, map[string]string{"aws:SecureTransport": "false"}, true},
		{serverRole, "s3:PutObject", snapshot, nil, false},
		{serverRole, "s3:DeleteObject", stateBucket + "/snapshots/0-journal/1", nil, false},
		{admin, "s3:PutObject", snapshot, nil, true},
		{role + "backup-1", "s3:PutObject", snapshot, map[string]string{sse: "aws:kms", keyID: stateKey}, false},
		{role + "backup-1", "s3:PutObject", snapshot, map[string]string{sse: "aws:kms", keyID: stateKey + "2"}, true},
		{role + "backup-1", "s3:PutObject", snapshot, map[string]string{sse: "aws:kms"}, true},
		{role + "backup-1", "s3:PutObject", snapshot, map[string]string{sse: "AES256"}, true},
		{admin, "s3:GetBucketPolicy", stateBucket, nil, false},
		{admin, "s3:PutBucketPolicy", stateBucket, nil, false},
		{admin, "s3:DeleteBucketPolicy", stateBucket, nil, false},
		{admin, "s3:ListBucketVersions", stateBucket, nil, false},
		{admin, "s3:DeleteObjectVersion", snapshot, nil, false},
		{admin, "s3:DeleteBucket", stateBucket, nil, false},
	} {
		request := map[string]string{"aws:PrincipalArn": tc.caller, "aws:SecureTransport": "true"}
		maps.Copy(request, tc.request)
		denied := slices.ContainsFunc(policy, func(s statement) bool { return s.applies(tc.action, tc.resource, request) })
		if denied != tc.denied {
			t.Errorf("%s with %v: denied = %t, want %t", tc.action, request, denied, tc.denied)
		}
	}
	if slices.ContainsFunc(policy, func(s statement) bool { return s.Effect != "Deny" || s.Principal != "*" }) {
		t.Errorf("policy = %+v, want only denials, for all principals", policy)
	}
}

// .ci/terraform checks that ReadOnlyAccess lacks kms:Decrypt.
func TestControlPlane_Key(t *testing.T) {
	tier.In(t, "ci:long")
	p := controlPlane(t)
	p.want(stateKey, "resource.aws_s3_bucket_server_side_encryption_configuration.state", "rule",
		"apply_server_side_encryption_by_default", "kms_master_key_id")
	root := map[string]any{"AWS": "arn:aws:iam::" + account + ":root"}
	want := []statement{{Sid: "IAMPolicies", Effect: "Allow", Principal: root, Action: "kms:*", Resource: "*"}}
	if got := p.policy("resource.aws_kms_key.state"); !reflect.DeepEqual(got, want) {
		t.Errorf("the key's policy = %+v, want %+v", got, want)
	}
}

func TestControlPlane_OnlyServersSign(t *testing.T) {
	tier.In(t, "ci:long")
	policy := controlPlane(t, `"snapshot_readers": ["`+role+`backup"]`).policy("resource.aws_kms_key.mesh_ca")
	for _, caller := range []string{serverRole, role + "lictor-server-rebuilt", role + "staging-server-1", role + "backup"} {
		for _, action := range []string{"kms:Sign", "kms:PutKeyPolicy"} {
			denied := slices.ContainsFunc(policy, func(s statement) bool {
				return s.Effect == "Deny" && s.applies(action, meshCAKey, map[string]string{"aws:PrincipalArn": caller})
			})
			if want := action == "kms:Sign" && !strings.Contains(caller, "lictor-"); denied != want {
				t.Errorf("%s by %s: denied = %t, want %t", action, caller, denied, want)
			}
		}
	}
}

func TestControlPlane_CurrentObjectsNeverExpire(t *testing.T) {
	tier.In(t, "ci:long")
	for _, rule := range read(t, "control-plane").body("resource.aws_s3_bucket_lifecycle_configuration.state").Blocks {
		for _, b := range rule.Body.Blocks {
			if b.Type == "transition" || b.Type == "expiration" && (b.Body.Attributes["days"] != nil || b.Body.Attributes["date"] != nil) {
				t.Errorf("%s: the rule applies to the record and the newest snapshot", b.Range())
			}
		}
	}
}

func TestControlPlane_TwoClusters(t *testing.T) {
	tier.In(t, "ci:long")
	const balanced = `"load_balancer": {"clients": ["10.0.0.0/8"]}`
	a, b := controlPlane(t, balanced), controlPlane(t, balanced, `"name": "lictor-b"`)
	each := cty.ObjectVal(map[string]cty.Value{"key": cty.StringVal("key"), "value": cty.StringVal("value")})
	a.context.Variables["each"], b.context.Variables["each"] = each, each
	scoped := []string{"aws_service_discovery_service", "aws_iam_role_policy", "aws_cloudwatch_log_metric_filter"} // by their parents
	for _, block := range a.blocks {
		for _, name := range []string{"name", "name_prefix", "bucket_prefix", "family", "alarm_name", "namespace"} {
			if block.Type == "resource" && block.Body.Attributes[name] != nil && !slices.Contains(scoped, block.Labels[0]) &&
				a.value(address(block), name) == b.value(address(block), name) {
				t.Errorf("both clusters have %s.%s = %v", address(block), name, a.value(address(block), name))
			}
		}
	}
	for name, p := range map[string]plan{"lictor": a, "lictor-b": b} {
		var server struct {
			Controller []struct{ RolePath, ServerID string }
		}
		p.local("config", &server)
		task := read(t, "gateway").plan(fmt.Sprintf(`{%s"mesh": %s, "family": "web", "kind": "api-gateway"}`,
			place, must(json.Marshal(p.value("output.mesh", "value")))))
		var environment []struct{ Value string }
		task.local("environment", &environment)
		login := must(ecsconfig.Parse([]byte(environment[0].Value))).ConsulLogin
		id := name + ".us-west-2." + account + ".lictor"
		if trust := server.Controller[0]; trust.RolePath != "/"+name+"/" || trust.ServerID != id || login.ServerIDHeaderValue != id {
			t.Errorf("%s trusts %+v, and its gateway signs %q", name, trust, login.ServerIDHeaderValue)
		}
		task.want("/"+name+"/", "resource.aws_iam_role.task", "path")
		task.want(name+"-web-task", "resource.aws_iam_role.task", "name")
	}
}

func TestControlPlane_Zones(t *testing.T) {
	tier.In(t, "ci:long")
	for subnets, want := range map[string]string{
		"a-1": "[a-1]", "a-1 a-2 b-1": "[a-1 b-1]", "a-1 b-1 c-1": "[a-1 b-1 c-1]", "c-1 a-2 b-1 a-1": "[a-1 b-1 c-1]",
		"a-0 a-1 b-0 b-1 c-1": "[a-1 b-1 c-1]", "a-3 a-2 b-1": "[a-2 b-1]", // it was created with a-1 and b-1
	} {
		p := controlPlaneModule(t, strings.Fields(subnets)...).plan("{" + place + `"consul_image": ""}`)
		p.want(strings.Contains(want, "c-1"), "check.zones", "assert", "condition")
		p.want(want, "resource.aws_lb.api", "subnets")
	}
}

func TestControlPlane_Ports(t *testing.T) {
	tier.In(t, "ci:long")
	for settings, want := range map[string]string{
		`"name": "lictor"`: "[]",
		`"clients": ["a"]`: "[8501/tcp a 8503/tcp a]",
		`"client_security_groups": {"tasks": "sg-1"}`: "[8501/tcp sg-1 8503/tcp sg-1]",
		`"clients": ["a"], "agent_clients": ["a"]`:    "[8300/tcp a 8301/tcp a 8301/udp a 8501/tcp a 8503/tcp a]",
	} {
		var rules map[string]struct {
			Port                  int
			Protocol, CIDR, Group string
		}
		controlPlane(t, settings).local("ingress", &rules)
		var open []string
		for _, r := range rules {
			open = append(open, fmt.Sprintf("%d/%s %s", r.Port, r.Protocol, r.CIDR+r.Group))
		}
		if slices.Sort(open); fmt.Sprint(open) != want {
			t.Errorf("%s opens %v, want %s", settings, open, want)
		}
	}
}

func TestControlPlane_LoadBalancer(t *testing.T) {
	tier.In(t, "ci:long")
	controlPlane(t).want(0, "resource.aws_lb.api", "count")
	for certificate, protocol := range map[string]string{"null": "TCP", `"arn:certificate"`: "TLS"} {
		p := controlPlane(t, `"load_balancer": {"clients": ["10.0.0.0/8"], "certificate": `+certificate+"}")
		p.want(true, "resource.aws_lb.api", "internal")
		p.want(protocol, "resource.aws_lb_listener.api", "protocol")
		p.want(protocol, "resource.aws_lb_target_group.api", "protocol") // the servers accept only TLS
		p.want("TCP", "resource.aws_lb_target_group.api", "health_check", "protocol")
	}
}

// A task that starts before its policy, log group or encryption exists counts toward the circuit breaker, or writes in plain text.
func TestControlPlane_ServiceStartsLast(t *testing.T) {
	tier.In(t, "ci:long")
	m := read(t, "control-plane")
	needed := regexp.MustCompile(`role_policy|log_group|bucket_(server_side|versioning|policy)|egress_rule|lb_listener`)
	before := uses(m.body(serverService))
	for _, b := range m.blocks {
		if b.Type != "resource" {
			continue
		}
		if name := strings.Join(b.Labels, "."); needed.MatchString(b.Labels[0]) && !slices.Contains(before, name) {
			t.Errorf("the service does not depend on %s", name)
		}
	}
	zone := uses(m.body("resource.aws_service_discovery_private_dns_namespace.server"))
	if !slices.Contains(zone, "aws_iam_role_policy.server") || !slices.Contains(zone, "module.execution") {
		t.Errorf("the DNS zone depends on %v, want it to delay the service after the policies", zone)
	}
}
