//go:build ci || release

package terraform

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function/stdlib"

	"github.com/lictor/lictor/test/support/tier"
)

// logicalIDs has the template's names for the module's resources. The key of for_each precedes it, in Pascal case.
var logicalIDs = map[string]string{
	"aws_ecs_service.server": "Service", "aws_ecs_task_definition.server": "TaskDefinition",
	"aws_iam_role.server": "ServerRole", "aws_iam_role_policy.server": "ServerPolicy", "aws_kms_key.mesh_ca": "MeshCaKey",
	"aws_secretsmanager_secret.generated": "", "aws_kms_key.state": "Key", "aws_s3_bucket_policy.state": "BucketPolicy",
	"aws_s3_bucket.state": "Bucket", "aws_s3_bucket_public_access_block.state": "Bucket", "aws_s3_bucket_versioning.state": "Bucket",
	"aws_s3_bucket_server_side_encryption_configuration.state": "Bucket", "aws_s3_bucket_lifecycle_configuration.state": "Bucket",
	"aws_service_discovery_private_dns_namespace.server": "Namespace", "aws_service_discovery_service.server": "Registry",
	"aws_security_group.server": "ServerGroup", "aws_security_group.tasks": "TaskGroup",
	"aws_security_group.load_balancer": "LoadBalancerGroup",
	"aws_lb.api":                       "LoadBalancer", "aws_lb_target_group.api": "TargetGroup", "aws_lb_listener.api": "Listener",
	"aws_cloudwatch_log_group.server": "ServerLogs", "aws_cloudwatch_log_group.tasks": "TaskLogs",
	"aws_cloudwatch_log_group.audit":          "AuditLogs",
	"aws_cloudwatch_log_metric_filter.status": "Filter", "aws_cloudwatch_metric_alarm.status": "Alarm",
}

// synonyms gives one name to a setting that the two tools name differently.
var synonyms = strings.NewReplacer(
	" servicename=", " name=", " policyname=", " name=", " filtername=", " name=", " loggroupname=", " name=", " metricname=", " name=",
	" policydocument=", " policy=", " keypolicy=", " policy=", " assumerolepolicydocument=", " assumerolepolicy=", " roles=", " role=",
	" groupdescription=", " description=", " filterpattern=", " pattern=", " metricnamespace=", " namespace=", " metricvalue=", " value=",
	" deploymentm", " m", " assignpublicip=ENABLED", " assignpublicip=true", " assignpublicip=DISABLED", " assignpublicip=false",
	" loadbalancertype=", " type=", " scheme=internal", " internal=true", "thresholdcount=", "threshold=",
	" healthcheckprotocol=", " protocol=", " healthcheckintervalseconds=", " interval=", "ip.enabled=", "ip=", ".timeoutseconds=", "=",
	" loadbalancing.crosszone.enabled=", " enablecrosszoneloadbalancing=", " customermasterkeyspec=", " keyspec=",
)

// notCompared has generated names, and what only controls Terraform.
var notCompared = []string{
	"RoleName", "name_prefix", "bucket_prefix", "count", "for_each", "depends_on", "lifecycle", "timeouts", "force_destroy",
	"wait_for_steady_state",
}

// Every setting of every resource is compared, in both directions.
func TestCloudFormation_EqualsControlPlane(t *testing.T) {
	tier.In(t, "ci:long")
	const cluster = "arn:aws:ecs:us-west-2:" + account + ":cluster/"
	for name, tc := range map[string]struct {
		both, variables string // members of a JSON object
		parameters      map[string]any
	}{
		"defaults":              {},
		"reports":               {both: `"audit_reports": true,`},
		"reads, but no reports": {both: `"audit_reads": true,`},
		"one server behind a load balancer": {
			`"servers": 1,`, `"load_balancer": {"clients": ["10.1.0.0/16"]},`, map[string]any{"LoadBalancerClients": "10.1.0.0/16"},
		},
		"no default": {
			`"name": "prod", "servers": 5, "datacenter": "west", "domain": "mesh.example", "assign_public_ip": true, "cpu": 2048,
			"memory": 4096, "clients": ["10.0.0.0/16"], "extra_config": {"log_level": "debug"}, "session_manager": false, "log_days": 7,
			"audit_days": 90, "audit_reads": true, "audit_reports": true, "alarm_actions": ["arn:a", "arn:b"], "backup_days": 5, "trust_tags": false,
			"mesh_ca_arns": ["` + stateKey + `", "` + privateCA + `"], "vault_address": "https://vault.example",
			"viewers": ["` + role + `v", "` + role + `w"], "operators": ["` + role + `o"], "namespace_operators": {"` + role + `n": ["p/shop"]},
			"strict": false, "published_consul_ecs": ["` + role + `p"], "controllers": [{"role": "` + role + `c", "cluster": "` + cluster + `d"}],
			"permissions_boundary": "` + boundary + `", "allow_rollback": false,
			"snapshot_readers": ["arn:c", "arn:d"], "restore_from": "s3://old/a/b", "roles": {"` + role + `x": ["web", "api.shop"]},`,
			fmt.Sprintf(`"load_balancer": {"clients": ["10.1.0.0/16"], "certificate": "arn:e"}, "controller_clusters": [
			{"arn": "%sprod", "partition": "p"}, {"arn": "%[1]sb", "partition": "p"}, {"arn": "%[1]sc", "partition": "p"}],`, cluster),
			map[string]any{
				"LoadBalancerClients": "10.1.0.0/16", "LoadBalancerCertificate": "arn:e",
				"SecondCluster": cluster + "b", "ThirdCluster": cluster + "c", "Partition": "p",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			both := tc.both + place + `"admins": ["` + role + `a", "` + applier + `"],` +
				`"vpc": "vpc-1", "subnets": ["a-1", "b-1", "c-1"], "consul_image": "c:1", "consul_ecs_image": "e:1"}`
			parameters := asParameters(decoded("{" + both).(map[string]any))
			maps.Copy(parameters, tc.parameters)
			template := templateSettings(readTemplate(t, "control-plane.yaml", parameters))
			module := moduleSettings(t, "{"+tc.variables+both)
			for _, setting := range slices.Sorted(maps.Keys(module)) {
				if template[setting] != module[setting] {
					t.Errorf("only the module has %s", setting)
				}
			}
			for _, setting := range slices.Sorted(maps.Keys(template)) {
				if module[setting] == 0 {
					t.Errorf("only the template has %s", setting)
				}
			}
		})
	}
}

// aws cloudformation deploy needs a bucket for a larger template.
func TestCloudFormation_Size(t *testing.T) {
	tier.In(t, "ci:long")
	const limit = 51_200
	if size := len(must(os.ReadFile("../cloudformation/control-plane.yaml"))); size > limit {
		t.Errorf("control-plane.yaml has %d bytes, want at most %d", size, limit)
	}
}

func TestCloudFormation_Parameters(t *testing.T) {
	tier.In(t, "ci:long")
	documented := []string{ // in docs/ecs/cloudformation.md
		"controller_clusters", "load_balancer", "client_security_groups", "agent_clients", "deletion_protection",
		"name_ports", "secrets", "role_path", "server_id", "alarm_emails",
		"image_registry", "image_tag", "check_vpc", "execution_roles", "service_load_balancers", "cloud_map_namespace", "call_as",
	}
	template := readTemplate(t, "control-plane.yaml", nil)
	for name := range read(t, "control-plane").named("variable") {
		if _, ok := template.Parameters[pascalCase(name)]; ok == slices.Contains(documented, name) {
			t.Errorf("the template has a parameter for the variable %s: %t, want %t", name, ok, !ok)
		}
	}
}

func pascalCase(name string) (result string) {
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return r == '_' || r == '-' }) {
		result += strings.ToUpper(word[:1]) + word[1:]
	}
	return result
}

func asParameters(variables map[string]any) map[string]any {
	parameters := map[string]any{}
	for name, value := range variables {
		text := string(must(json.Marshal(value)))
		if !strings.Contains(text, "{") {
			text = strings.ReplaceAll(strings.Trim(text, "[]"), `"`, "")
		}
		parameters[pascalCase(name)] = text
	}
	return parameters
}

// decoded returns the value of a JSON object or list, and other text unchanged.
func decoded(text string) (value any) {
	if !strings.ContainsAny(text, "[{") || json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	return value
}

// settingCounts counts lines of the form "RESOURCE name=value".
type settingCounts map[string]int

// add counts the values that are not empty. In policies and containers a name is the whole path; elsewhere the tools nest differently.
func (s settingCounts) add(resource, name string, value any) {
	if text, ok := value.(string); ok {
		value = decoded(text)
	}
	name = strings.ToLower(strings.ReplaceAll(name, "_", ""))
	name = strings.Trim(synonyms.Replace(" "+name+"="), " =")
	document := strings.Contains(name, "policy") || strings.HasPrefix(name, "containerdefinitions")
	switch value := value.(type) {
	case nil:
	case []any:
		for i, element := range slices.DeleteFunc(slices.Clone(value), func(element any) bool { return element == nil }) {
			s.add(resource, map[bool]string{true: fmt.Sprint(name, ".", i), false: name}[document], element)
		}
	case map[string]any:
		prefix := map[bool]string{true: name + "."}[document]
		if strings.Contains(name, "environment") && value["Value"] == "{}" { // the same as unset
			return
		}
		if key, ok := value["Key"].(string); ok {
			value = map[string]any{key: value["Value"]}
		}
		for key, member := range value {
			if !slices.Contains(notCompared, key) {
				s.add(resource, prefix+key, member)
			}
		}
	default:
		if value != "" {
			s[synonyms.Replace(resource+" "+name+"="+strings.Trim(string(must(json.Marshal(value))), `"`))]++
		}
	}
}

func (s settingCounts) addRule(direction string, group, peer, protocol, from, to any) {
	s[fmt.Sprintf("%v %s=%v %v %v-%v", group, strings.ToLower(direction), peer, protocol, from, to)]++
}

func templateSettings(c *cfnTemplate) settingCounts {
	// In Terraform, the modules execution and sidecar and the output mesh replace these.
	elsewhere := []string{"ExecutionRole", "TaskPolicy", "ExecutionPolicy", "SidecarImage"}
	s := settingCounts{}
	addRule := func(direction string, group any, rule map[string]any) {
		peer := cmp.Or(rule["CidrIp"], rule["SourceSecurityGroupId"], rule["DestinationSecurityGroupId"])
		s.addRule(direction, group, peer, rule["IpProtocol"], rule["FromPort"], rule["ToPort"])
	}
	for id, resource := range c.Resources {
		if !c.holds(resource.Condition) || slices.Contains(elsewhere, id) {
			continue
		}
		properties := c.properties(id)
		if group := properties["GroupId"]; group != nil {
			addRule(strings.TrimPrefix(resource.Type, "AWS::EC2::SecurityGroup"), group, properties)
			continue
		}
		s[id] = 1
		for name, value := range properties {
			if name != "SecurityGroupIngress" && name != "SecurityGroupEgress" {
				s.add(id, "", map[string]any{name: value})
				continue
			}
			for _, rule := range value.([]any) {
				addRule(strings.TrimPrefix(name, "SecurityGroup"), id, rule.(map[string]any))
			}
		}
	}
	return s
}

func moduleSettings(t *testing.T, variables string) settingCounts {
	p, s := planWithLogicalIDs(t, variables), settingCounts{}
	for _, b := range p.blocks {
		if b.Type != "resource" || b.Labels[0] == "terraform_data" {
			continue
		}
		for key, context := range p.instances(b.Body, "each") {
			a := p.arguments(b.Body, context)
			if direction, ok := strings.CutPrefix(b.Labels[0], "aws_vpc_security_group_"); ok {
				peer := cmp.Or(a["cidr_ipv4"], a["referenced_security_group_id"])
				s.addRule(strings.TrimSuffix(direction, "_rule"), a["security_group_id"], peer, a["ip_protocol"], a["from_port"], a["to_port"])
				continue
			}
			id := cmp.Or(pascalCase(key)+logicalIDs[strings.Join(b.Labels, ".")], address(b))
			if s[id] = 1; id == "Bucket" {
				delete(a, "bucket")
			}
			if id == "CaCert" { // CloudFormation removes no policy that another stack has given a role, so the template needs none here
				delete(a, "policy")
			}
			s.add(id, "", a)
		}
	}
	return s
}

// planWithLogicalIDs evaluates control-plane so that references to its resources have the same values as in a cfnTemplate.
func planWithLogicalIDs(t *testing.T, variables string) plan {
	m := controlPlaneModule(t, "a-1", "b-1", "c-1")
	p := m.plan(variables)
	m.state["module"] = object("execution", object("role", cty.StringVal("arn:ExecutionRole")))
	byType := map[string]map[string]cty.Value{}
	for resource, suffix := range logicalIDs {
		kind, name, _ := strings.Cut(resource, ".")
		body, instances := m.body("resource."+resource), map[string]cty.Value{}
		for key := range p.instances(body, "each") {
			id := pascalCase(key) + suffix
			attributes := map[string]cty.Value{"id": cty.StringVal(id), "bucket": cty.StringVal(id), "arn": cty.StringVal("arn:" + id)}
			if kind == "aws_cloudwatch_log_group" {
				attributes["name"] = p.evaluate(body.Attributes["name"], p.context)
			}
			instances[key] = cty.ObjectVal(attributes)
		}
		value := instances[""]
		if body.Attributes["count"] != nil {
			value = cty.TupleVal(slices.Collect(maps.Values(instances)))
		} else if body.Attributes["for_each"] != nil {
			value = cty.ObjectVal(instances)
		}
		if byType[kind] == nil {
			byType[kind] = map[string]cty.Value{}
		}
		byType[kind][name] = value
		m.state[kind] = cty.ObjectVal(byType[kind])
	}
	p = m.plan(variables)
	p.context.Functions = maps.Clone(functions)
	p.context.Functions["toset"] = stdlib.MakeToFunc(cty.Set(cty.String))
	return p
}

func (p plan) evaluate(argument *hclsyntax.Attribute, context *hcl.EvalContext) cty.Value {
	value, problems := argument.Expr.Value(context)
	if problems.HasErrors() {
		p.t.Fatal(problems)
	}
	return value
}

// instances returns the context of each instance of a block, by the key of for_each. A count is 0 or 1.
func (p plan) instances(body *hclsyntax.Body, iterator string) map[string]*hcl.EvalContext {
	if count := body.Attributes["count"]; count != nil && plain(p.t, p.evaluate(count, p.context)) == 0.0 {
		return nil
	}
	if body.Attributes["for_each"] == nil {
		return map[string]*hcl.EvalContext{"": p.context}
	}
	contexts := map[string]*hcl.EvalContext{}
	for elements := p.evaluate(body.Attributes["for_each"], p.context).ElementIterator(); elements.Next(); {
		key, value := elements.Element()
		context := p.context.NewChild()
		context.Variables = map[string]cty.Value{iterator: cty.ObjectVal(map[string]cty.Value{"key": key, "value": value})}
		contexts[fmt.Sprint(plain(p.t, key))] = context
	}
	return contexts
}

// arguments evaluates a block with its nested blocks.
func (p plan) arguments(body *hclsyntax.Body, context *hcl.EvalContext) map[string]any {
	var nested []any
	for _, b := range body.Blocks {
		if b.Type == "dynamic" {
			for _, context := range p.instances(b.Body, b.Labels[0]) {
				nested = append(nested, p.arguments(b.Body, context))
			}
		} else if !slices.Contains(notCompared, b.Type) {
			nested = append(nested, p.arguments(b.Body, context))
		}
	}
	values := map[string]any{"blocks": nested}
	for name, argument := range body.Attributes {
		if !slices.Contains(notCompared, name) {
			values[name] = plain(p.t, p.evaluate(argument, context))
		}
	}
	return values
}
