//go:build ci || release

package terraform

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsserver"
	"github.com/lictor/lictor/test/support/tier"
)

func TestControlPlane_FirstApplierIsAdmin(t *testing.T) {
	tier.In(t, "ci:long")
	const sso, user = "AWSReservedSSO_Admin_0123456789abcdef", "arn:aws:iam::" + account + ":user/team/bob"
	for caller, want := range map[string]string{
		applier: role + "Administrator",
		user:    user,
		"arn:aws-cn:sts::" + account + ":assumed-role/" + sso + "/a@example.com": "arn:aws-cn:iam::" + account + ":role/" + sso,
	} {
		m := controlPlaneModule(t)
		m.setState("terraform_data", "first_applier", object("input", cty.StringVal(caller)))
		m.plan("{"+place+`"admins": null}`).want([]string{want}, "output.admins", "value")
	}
	controlPlane(t, `"admins": []`).want("[]", "output.admins", "value")
}

// accessErrors returns the errors of a plan, and what the servers would get.
func accessErrors(m *module, setting string) (messages string, access ecsserver.Access) {
	variables := "{" + place + `"subnets": ["a-1"], ` + setting + "}"
	p := m.plan(variables)
	p.local("access", &access)
	for _, name := range []string{
		"namespace_operators", "call_as", "controllers", "controller_clusters", "published_consul_ecs", "load_balancer", "secrets",
	} {
		messages += m.failed(m.body("variable."+name), "validation", p.context)
	}
	messages += m.failed(m.body(serverDefinition, "lifecycle"), "precondition", p.context)
	return messages + m.failed(m.body("resource.terraform_data.access", "lifecycle"), "precondition", p.context), access
}

func TestControlPlane_PlanRejectsWhatServersReject(t *testing.T) {
	tier.In(t, "ci:long")
	m := controlPlaneModule(t)
	var settings []string
	for _, arn := range []string{
		role + "a", role + "teams/a/b", role + "*", role + "a*", role + "*/a", role + "a b", role, role + "AWSReservedSSO_Ops_*",
		role + "aws-reserved/sso.amazonaws.com/eu-west-1/AWSReservedSSO_Ops_0123456789abcdef", role + "AWSReservedSSO_*", applier, "alice",
		role + "aws-reserved/sso.amazonaws.com/Ops",
		"arn:aws:iam::" + account + ":root", "arn:aws:iam::" + account + ":user/a", "arn:aws:iam::" + account + ":group/a",
	} {
		settings = append(settings, fmt.Sprintf(`"viewers": [%q]`, arn), fmt.Sprintf(`"call_as": {%q: ["a"]}`, arn),
			fmt.Sprintf(`"controllers": [{"role": %q, "cluster": %q}]`, arn, ecsCluster))
	}
	for _, names := range []string{``, `"a"`, `"p/a"`, `"a", "*"`, `"/a"`, `"p/a/b"`, `"a.b"`} {
		settings = append(settings, `"namespace_operators": {"`+role+`a": [`+names+"]}")
	}
	long := strings.Repeat("a", 97) // the most beside a partition and a namespace of seven letters each
	for _, names := range []string{
		``, `""`, `"a"`, `"a_b", "n/a"`, `"p/n/a"`, `"p/n/a/b"`, `"a", "*"`, `"*/a"`, `"a*"`, `"A"`, `"N/a"`, `"/a"`, `"n/"`, `"p//a"`, `"a.b"`,
		`"a-"`, `"n_1/a"`, `"1p/n/a"`, `"a-sidecar-proxy"`, `"a-sidecar-proxy/a"`, `"a", "a"`,
		`"` + long + `"`, `"a` + long + `"`, `"shop-eu/` + long + `"`, `"shop-eu/a` + long + `"`,
		`"team-eu/shop-eu/` + long + `"`, `"team-eu/shop-eu/a` + long + `"`,
	} {
		settings = append(settings, `"call_as": {"`+role+`a": [`+names+"]}")
	}
	const entry = `{"role": "` + role + `a", "cluster": "` + ecsCluster + `"}`
	settings = append(settings, `"controllers": [`+entry+", "+entry+"]", `"server_id": "", "controllers": [`+entry+"]",
		`"controllers": [`+strings.Replace(entry, account, "999999999999", 1)+"]")
	for _, setting := range settings {
		messages, a := accessErrors(m, setting)
		people := aclsetup.People{Admins: a.Admins, Viewers: a.Viewers, NamespaceOperators: a.NamespaceOperators, CallAs: a.CallAs}
		err := cmp.Or(people.Validate(), aclsetup.Controllers{ServerID: a.ServerID, List: a.Controllers}.Validate())
		if (messages == "") != (err == nil) {
			t.Errorf("%s: the plan reports %q, and the servers %v", setting, messages, err)
		}
	}
}

func TestControlPlane_ListsMustFit(t *testing.T) {
	tier.In(t, "ci:long")
	list := "[" + strings.Repeat(`"`+role+strings.Repeat("path/", 100)+`a", `, 50) + `"` + role + `a"]`
	names := "[" + strings.Repeat(`"`+strings.Repeat("a", 90)+`", `, 300) + `"b"]`
	for _, second := range []string{`"operators": ` + list, `"call_as": {"` + role + `a": ` + names + "}"} {
		if messages, _ := accessErrors(controlPlaneModule(t), `"viewers": `+list+", "+second); !strings.Contains(messages, "not fit") {
			t.Errorf("with viewers and %.12s the plan reports %q, want that the lists do not fit", second, messages)
		}
	}
}

// A new key would replace everybody's servers, and the images of 0.7.0 would reject it.
func TestControlPlane_OmitsEmptyCallAs(t *testing.T) {
	tier.In(t, "ci:long")
	for setting, want := range map[string]bool{`"call_as": {}`: false, `"call_as": {"` + role + `a": ["developers"]}`: true} {
		var access map[string]any
		controlPlane(t, setting).local("access", &access)
		if _, got := access["CallAs"]; got != want {
			t.Errorf("%s: the servers get CallAs: %t, want %t", setting, got, want)
		}
	}
}

func TestCloudFormation_SamePatternForPeople(t *testing.T) {
	tier.In(t, "ci:long")
	var pattern string
	controlPlane(t).local("person", &pattern)
	parameters := readTemplate(t, "control-plane.yaml", nil).Parameters
	for _, name := range []string{"Admins", "Operators", "NamespaceOperators", "Viewers"} {
		if !strings.Contains(parameters[name].Pattern, strings.Trim(pattern, "^$")) {
			t.Errorf("the pattern of %s does not contain the module's %s", name, pattern)
		}
	}
}

func TestControlPlane_RejectsMistakes(t *testing.T) {
	tier.In(t, "ci:long")
	const controller, cluster = `"controllers": [{"role": "` + role + `a", "cluster": "`, `"controller_clusters": [{"arn": "`
	cases := map[string]string{`"strict": true, "server_id": ""`: "strict needs a server_id", `"strict": false, "server_id": ""`: ""}
	for members, want := range map[string]string{
		`"clients": ["10.0.0.0/8"], "certficate": "a"`: "only the keys", `"clients": ["10.0.0.0/8"], "certificate": "a"`: "",
		`"clients": []`: "must be a list", `"clients": "10.0.0.0/8"`: "must be a list", `"certificate": "a"`: "must be a list",
	} {
		cases[`"load_balancer": {`+members+"}"] = want
	}
	for keys, want := range map[string]string{
		"ca_cert ca_key": "", "ca_cert server_cert server_key": "", "ca_cert ca_key server_crt": "only the keys",
		"ca_key": "must include ca_cert", "ca_cert server_cert": "must include either",
	} {
		const value = `": "` + arn + `a"`
		cases[`"secrets": {"`+strings.ReplaceAll(keys+" gossip_key management_token", " ", value+`, "`)+value+"}"] = want
	}
	for _, entry := range []string{controller, cluster} {
		for rest, want := range map[string]string{
			`"partiton": "a"`: "only the keys", `"Partition": "a"`: "only the keys", `"partition": "1a"`: "begins with a letter",
			`"partition": "a"`: "", `"partition": null`: "",
		} {
			cases[entry+ecsCluster+`", `+rest+"}]"] = want
		}
	}
	m := controlPlaneModule(t)
	for setting, want := range cases {
		if got, _ := accessErrors(m, setting); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: the plan reports %q, want %q", setting, got, want)
		}
	}
}

func TestController_RejectsMistakes(t *testing.T) {
	tier.In(t, "ci:long")
	m := read(t, "controller")
	for name, values := range map[string]map[string]bool{
		"token_secret": {"": false, " ": false, "/a/parameter": true, arn + "t": true},
		"partition":    {"1a": false, "": false, "a1": true},
		"cluster":      {"shop": false, role + "a": false, ecsCluster: true},
		"role_name":    {"": false, "a/b": false, "a": true},
	} {
		for value, valid := range values {
			context := &hcl.EvalContext{Functions: functions, Variables: map[string]cty.Value{"var": object(name, cty.StringVal(value))}}
			if got := m.failed(m.body("variable."+name), "validation", context); (got == "") != valid {
				t.Errorf("%s = %q: the plan reports %q, want valid = %t", name, value, got, valid)
			}
		}
	}
}
