package awsiam

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestOpen_InvalidConfig(t *testing.T) {
	const role = "arn:aws:iam::123456789012:role/x"
	for _, c := range []struct {
		name   string
		config map[string]any
		text   string
	}{
		{"no principals", map[string]any{}, "BoundIAMPrincipalARNs is required and must have at least 1 entry"},
		{"a wildcard without details", map[string]any{"BoundIAMPrincipalARNs": []any{role + "*"}},
			"Must set EnableIAMEntityDetails=true to use wildcards in BoundIAMPrincipalARNs"},
		{"two wildcards", map[string]any{"BoundIAMPrincipalARNs": []any{"arn:aws:iam::*:role/*"}, "EnableIAMEntityDetails": true},
			"Only one wildcard is allowed at the end of the bound IAM principal ARN"},
		{"a wildcard in the middle", map[string]any{"BoundIAMPrincipalARNs": []any{"arn:aws:iam::123456789012:*/x"}, "EnableIAMEntityDetails": true},
			"Only one wildcard is allowed at the end of the bound IAM principal ARN"},
		{"a wildcard instead of the account", map[string]any{"BoundIAMPrincipalARNs": []any{"arn:aws:iam::1234*"}, "EnableIAMEntityDetails": true},
			`Invalid principal ARN: "arn:aws:iam::1234*"`},
		{"not an ARN", map[string]any{"BoundIAMPrincipalARNs": []any{"bogus"}}, `Invalid principal ARN: "bogus"`},
		{"an ARN of another service", map[string]any{"BoundIAMPrincipalARNs": []any{"arn:aws:ec2:us-east-1:123456789012:instance/x"}},
			`Invalid principal ARN: "arn:aws:ec2:us-east-1:123456789012:instance/x"`},
		{"the second principal is bad", map[string]any{"BoundIAMPrincipalARNs": []any{role, "bogus"}}, `Invalid principal ARN: "bogus"`},
		{"tags without details", map[string]any{"BoundIAMPrincipalARNs": role, "IAMEntityTags": "team"},
			"Must set EnableIAMEntityDetails=true to use IAMUserTags"},
		{"a server ID that is invalid in a header", map[string]any{"BoundIAMPrincipalARNs": role, "ServerIDHeaderValue": "a\nb"},
			`ServerIDHeaderValue is invalid: "a\nb" is not a valid header value`},
		{"a bad STS endpoint", map[string]any{"BoundIAMPrincipalARNs": role, "STSEndpoint": "bad"}, `STSEndpoint is invalid: url is invalid: "bad"`},
		{"a bad IAM endpoint", map[string]any{"BoundIAMPrincipalARNs": role, "IAMEndpoint": "bad"}, `IAMEndpoint is invalid: url is invalid: "bad"`},
		{"an endpoint of a file", map[string]any{"BoundIAMPrincipalARNs": role, "STSEndpoint": "file:///etc/passwd"}, `STSEndpoint is invalid: url is invalid: "file:///etc/passwd"`},
		{"an unknown key", map[string]any{"BoundIAMPrincipalARNs": role, "Bogus": 1},
			"error decoding config: decoding failed due to the following error(s):\n\n'Config' has invalid keys: Bogus"},
		{"a key twice", map[string]any{"BoundIAMPrincipalARNs": role, "boundiamprincipalarns": role},
			`error decoding config: "BoundIAMPrincipalARNs" and "boundiamprincipalarns" are the same key, because keys are case-insensitive`},
		{"an empty account is accepted", map[string]any{"BoundIAMPrincipalARNs": "arn:aws:iam:::role/x"}, ""},
		{"keys in different case, and numbers as text", map[string]any{"BoundIAMPrincipalArns": role, "maxretries": "3"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := new(Type).Open(c.config)
			wantError(t, err, errs.Invalid, c.text)
		})
	}
}

func TestSharedEndpoint_InvalidURL(t *testing.T) {
	_, err := (&Type{STSEndpoint: "nonsense"}).Open(simple())
	wantError(t, err, errs.Invalid, `STS endpoint is invalid: url is invalid: "nonsense"`)
}

func TestTrust(t *testing.T) {
	const web = "arn:aws:iam::123456789012:role/consul-ecs/web"
	for _, c := range []struct {
		name    string
		bound   string
		details bool
		arn     string
		want    bool
	}{
		{"an equal ARN", web, true, web, true},
		{"the path", "arn:aws:iam::123456789012:role/consul-ecs/*", true, web, true},
		{"a deeper path", "arn:aws:iam::123456789012:role/consul-ecs/*", true, "arn:aws:iam::123456789012:role/consul-ecs/a/b", true},
		{"the whole account", "arn:aws:iam::123456789012:*", true, web, true},
		{"a prefix of the name", "arn:aws:iam::123456789012:role/consul-ecs/w*", true, web, true},
		{"another account", "arn:aws:iam::123456789012:*", true, "arn:aws:iam::999999999999:role/consul-ecs/web", false},
		{"an account with the same prefix", "arn:aws:iam::123456789012:*", true, "arn:aws:iam::1234567890123:role/web", false},
		{"another path", "arn:aws:iam::123456789012:role/consul-ecs/*", true, "arn:aws:iam::123456789012:role/other/web", false},
		{"another partition", "arn:aws:iam::123456789012:*", true, "arn:aws-cn:iam::123456789012:role/web", false},
		{"other capitals", "arn:aws:iam::123456789012:role/Web", true, "arn:aws:iam::123456789012:role/web", false},
		{"no path with details", "arn:aws:iam::123456789012:role/web", true, web, false},
		{"a user of the same name", "arn:aws:iam::123456789012:role/web", true, "arn:aws:iam::123456789012:user/web", false},
		{"an empty account", "arn:aws:iam:::role/web", false, "arn:aws:iam::123456789012:role/web", false},
		{"a wildcard after an empty account", "arn:aws:iam:::*", true, web, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			v, err := new(Type).Open(map[string]any{"BoundIAMPrincipalARNs": c.bound, "EnableIAMEntityDetails": c.details})
			if err != nil {
				t.Fatal(err)
			}
			if got := v.(*verifier).settings.policy.Admits(c.arn, nil) == taskrole.ByPath; got != c.want {
				t.Errorf("%s trusts %s: got %v, want %v", c.bound, c.arn, got, c.want)
			}
		})
	}
}

// TestExample_Rules validates rules as on creation.
func TestExample_Rules(t *testing.T) {
	on, off := open(t, detailed(), nil).Example(), open(t, simple(), nil).Example()
	rule := func(selector, name string) authmethod.BindingRule {
		return authmethod.BindingRule{AuthMethod: "m", BindType: authmethod.BindService, Selector: selector, BindName: name}
	}
	const unknown = `Invalid Binding Rule: invalid BindName or BindVars: failed to validate bindType "service": error interpreting template: 1:3: unknown variable accessed: `
	for _, c := range []struct {
		name    string
		rule    authmethod.BindingRule
		example authmethod.Identity
		text    string
	}{
		{"a declared tag", rule("", "${entity_tags.consul.hashicorp.com.service-name}"), on, ""},
		{"an undeclared tag", rule("", "${entity_tags.foo}"), on, unknown + "entity_tags.foo"},
		{"the path with details", rule(`entity_path == "/x/"`, "${entity_path}"), on, ""},
		{"the path without details", rule("", "${entity_path}"), off, unknown + "entity_path"},
		{"a selector over tags without details", rule(`entity_tags["x"] != "" and entity_path == "/"`, "web"), off, ""},
		{"the name, id and account", rule("", "${entity_name}-${entity_id}-${account_id}"), off, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			wantError(t, authmethod.ValidateRule(c.rule, c.example), errs.Invalid, c.text)
		})
	}
}

func TestOpen_ValidateMethod(t *testing.T) {
	m := authmethod.Method{Name: "ecs", Type: "aws-iam", Scope: tenancy.Default}
	_, err := authmethod.ValidateMethod(&m, []authmethod.Type{new(Type)})
	wantError(t, err, errs.Invalid, "Invalid Auth Method: BoundIAMPrincipalARNs is required and must have at least 1 entry")
	m.Config = detailed()
	m.NamespaceRules = []authmethod.NamespaceRule{{Selector: `entity_tags["absent"] != ""`, BindNamespace: "${entity_tags.absent}"}}
	_, err = authmethod.ValidateMethod(&m, []authmethod.Type{new(Type)})
	wantError(t, err, errs.Invalid, "")
}

// TestTrust_PathWithoutEntityDetails expects an error that mentions entity details.
func TestTrust_PathWithoutEntityDetails(t *testing.T) {
	const role = "arn:aws:iam::123456789012:role/"
	for bound, want := range map[string]string{
		role + "consul-ecs/ecs-task-web": "IAM principal " + role +
			"ecs-task-web is not trusted: BoundIAMPrincipalARNs lists it with its path, which requires EnableIAMEntityDetails=true",
		role + "consul-ecs/other": "IAM principal " + role + "ecs-task-web is not trusted",
	} {
		_, err := open(t, with(simple(), "BoundIAMPrincipalARNs", []string{bound}), newFakeAWS()).Verify(t.Context(), forge(t, func(*parts) {}))
		wantError(t, err, errs.Denied, want)
	}
}

// TestOpen_UnknownRegion signs for a region unknown to AWS, at an endpoint set by the operator.
func TestOpen_UnknownRegion(t *testing.T) {
	const endpoint = "http://aws.test/"
	b := builderFor("ecs-task-web")
	b.region, b.stsURL, b.entity = "fake-region", endpoint, nil
	if _, err := open(t, with(simple(), "STSEndpoint", endpoint), newFakeAWS()).Verify(t.Context(), mustBuild(t, b)); err != nil {
		t.Error(err)
	}
	for region, good := range map[string]bool{"fake-region": true, "a/b": false, "a.b": false, "": false, strings.Repeat("a", 33): false} {
		if isRegionLabel(region) != good {
			t.Errorf("%q: want %v", region, good)
		}
	}
}

// TestIdentity_SelectorHasAccountAndPath checks the suggested selector for a role or user.
func TestIdentity_SelectorHasAccountAndPath(t *testing.T) {
	f := principalDetails{name: "web", id: "AROA1", account: "123456789012", session: "task", path: "/team/"}
	for _, c := range []struct {
		details, user bool
		want          string
	}{
		{true, false, `account_id == "123456789012" and entity_path == "/team/" and entity_name == "web"`},
		{false, false, `account_id == "123456789012" and entity_name == "web"`},
		{true, true, `account_id == "123456789012" and entity_path == "/team/" and entity_name == "web" and entity_id == "AROA1"`},
	} {
		f.user = c.user
		if got, _ := (&settings{methodConfig: methodConfig{EnableIAMEntityDetails: c.details}}).identity(f).ExactSelector(); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// A web identity token does not contain the user's ID, which distinguishes a user from a role.
func TestIdentity_SelectorOfATokenMatchesUserAndRole(t *testing.T) {
	for kind, others := range map[string]string{"user": "an IAM role", "role": "an IAM user"} {
		arn := "arn:aws:iam::123456789012:" + kind + "/web"
		policy, _ := taskrole.NewPolicy([]string{arn}, nil)
		v := &verifier{settings: settings{policy: policy}, tokens: tokens{audience: func() string { return "here" }}}
		id, err := v.checkToken(&jwt.Claims{
			Subject: arn, Audience: []string{"here"}, ID: "1", All: map[string]any{awsClaims: map[string]any{"aws_account": "123456789012"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if selector, got := id.ExactSelector(); !strings.HasPrefix(got, others) {
			t.Errorf("%s: %s also matches %q", kind, selector, got)
		}
	}
}
