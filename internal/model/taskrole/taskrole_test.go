package taskrole

import (
	"strings"
	"testing"
)

const roles = "arn:aws:iam::111122223333:role/"

func TestFromEnv(t *testing.T) {
	entry := func(arn, services string) string { return `{"` + arn + `": ` + services + `}` }
	for text, want := range map[string]string{
		"": "", "{}": "", "null": "",
		entry(roles+"a/b/Web", `["Web", "api.Shop", "mesh-gateway:gw"]`): "",

		"web=a":                            "LICTOR_ROLES must be JSON",
		`{"a": ["a"], "a": ["b"]}`:         "duplicate key",
		entry(roles+"web", `"web"`):        "must be JSON",
		entry(roles+"web", `[]`):           "at least one service",
		entry(roles+"web", `["*"]`):        "is not service or",
		entry(roles+"web", `["web."]`):     "is not service.namespace",
		entry(roles+"web", `["a.b.c"]`):    "is not service.namespace",
		entry(roles+"web", `["web:8080"]`): "kind of a gateway",
		entry(roles+"*/web", `["web"]`):    "wildcard",
		entry(roles+"web ", `["web"]`):     "use the ARN of an IAM role",

		entry(roles+"web", `["a"], "`+roles+`x/Web": ["b"]`):             "are the same role",
		entry("arn:aws:sts::111122223333:assumed-role/web/1", `["web"]`): "use the ARN of an IAM role",
	} {
		_, err := FromEnv(func(name string) string { return map[string]string{RolesVariable: text}[name] })
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("FromEnv(%s) = %v, want %q", text, err, want)
		}
	}
}

func TestPolicy_Denied(t *testing.T) {
	p, err := NewPolicy([]string{roles + "mesh/*"}, map[string]Trust{"a": {
		Cluster: "prod", Accounts: []string{AccountARN("aws", "111122223333")}, Roles: map[string][]string{roles + "listed": {"web"}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	type tags = map[string]string
	tagged := tags{TagCluster: "prod", TagServiceName: "web"}
	for _, tc := range []struct {
		arn  string
		tags tags
		want string
	}{
		{roles + "web", nil, "tag it with lictor.cluster=prod and " + TagServiceName + "=SERVICE; or use a role under the path /mesh/"},
		{roles + "web", tags{"Lictor.Cluster": "prod", TagServiceName: "web"}, "first remove Lictor.Cluster"},
		{roles + "mesh/web", tags{TagCluster: "Prod", TagServiceName: "web"}, `is "Prod", but this cluster is "prod"`},
		{"arn:aws:iam::999999999999:role/listed", tagged, "neither tags nor a path"},
		{"arn:aws-cn:iam::111122223333:role/listed", tagged, "neither tags nor a path"},
		{"arn:aws:iam::111122223333:user/listed", tagged, "neither tags nor a path"},
	} {
		if way, advice := p.Admits(tc.arn, tc.tags), p.Advice(tc.arn, tc.tags); way != Denied || !strings.Contains(advice, tc.want) {
			t.Errorf("%s with %v: Admits() = %q, Advice() = %q, want a denial with %q", tc.arn, tc.tags, way, advice, tc.want)
		}
	}
}
