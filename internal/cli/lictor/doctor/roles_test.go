package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/setup"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

func TestDoctor_WaysOfTrust(t *testing.T) {
	tier.In(t, "ci:long")
	server := localserver.Start(t)
	setUpACLs(t, server)
	const outsider = "arn:aws:iam::123456789012:role/other/outsider"
	for _, tc := range []struct {
		name, listed, tag string
		severity          finding.Severity
		what              string
	}{
		{"tags", "", "prod", finding.OK, `is tagged for this cluster, "prod"`},
		{"another cluster", "", "staging", finding.Error, `is tagged for another cluster, "staging"`},
		{"none", "", "", finding.Error, "tag it with lictor.cluster=prod"},
		{"list", `"web"`, "", finding.OK, "is listed for web"},
		{"shared", `"cart", "web"`, "", finding.Warning, "is shared by cart, web"},
		{"the list wins", `"web.shop"`, "prod", finding.Error, "is listed for web.shop, but its task registers as web"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSite(t, server, &misconfiguration{define: []string{"-task-role", outsider}, account: func(f *awslocal.Fixture) {
				r := &f.Accounts[0].Roles[slices.IndexFunc(f.Accounts[0].Roles, func(r awslocal.Role) bool { return r.Name == "outsider" })]
				if r.Tags[taskrole.TagCluster] = tc.tag; tc.tag == "" {
					r.Tags, r.Permissions = nil, nil
				}
			}})
			file, text := filepath.Join(t.TempDir(), "setup.hcl"), `accounts = ["123456789012"] cluster = "prod"`
			if tc.listed != "" {
				text += ` roles = { "` + outsider + `" = [` + tc.listed + `] }`
			}
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			run(t, setup.Command(), "-yes", file)
			for _, s.args = range [][]string{{"-role", "web"}, {"-role", "outsider"}, {}} {
				list, printed := s.runDoctor()
				wanted := func(f result) bool { return f.Severity == tc.severity && strings.Contains(f.What+f.Remedy, tc.what) }
				if !slices.ContainsFunc(list, wanted) {
					t.Errorf("%v: no %s with %q in %s", s.args, tc.severity, tc.what, printed)
				}
				for _, f := range list {
					if tc.severity != finding.Error && f.Check != "autopilot" && !wanted(f) &&
						(f.Severity == finding.Error || f.Severity == finding.Warning) {
						t.Errorf("%v: unexpected %+v", s.args, f)
					}
				}
				reads := awslocal.Counter{Service: "iam", Action: "GetRole"}
				if n := s.aws.Total(reads).Calls; tc.listed != "" && len(s.args) > 0 && n > 0 {
					t.Errorf("%v: %d calls of iam:GetRole for a listed role, want none", s.args, n)
				}
			}
		})
	}
}

func TestDoctor_ListUnreadable(t *testing.T) {
	c := newTestTask(t, "no-getrole")
	c.answers["/v1/acl/auth-method/iam-ecs-service-token"] = errorResponse{403, "Permission denied"}
	list, printed, _ := c.runDoctor()
	if !slices.ContainsFunc(list, func(f result) bool {
		return f.Severity == finding.Warning && strings.Contains(f.What, "if the role is listed")
	}) {
		t.Errorf("no warning that the role may be listed in %s", printed)
	}
}
