package setup

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/lictor/importconsul"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/tier"
)

// The steps of docs/start/from-consul.md for a new cluster whose controller has created an auth method of the same name.
func TestRepair_AfterAnImportFromConsul(t *testing.T) {
	tier.In(t, "ci:long")
	old := newSite(t, awslocal.Demo())
	old.setup(object{"accounts": []string{awslocal.DemoAccount}, "strict": false}, "-yes")
	old.put("acl/binding-rule", object{"AuthMethod": serviceMethod, "BindType": "service", "BindName": "everybody"})
	tokenFile := filepath.Join(t.TempDir(), "old.token")
	old.must(os.WriteFile(tokenFile, []byte(localserver.Management), 0o600))
	args := []string{
		"consul", "-yes", "-from", os.Getenv("CONSUL_HTTP_ADDR"), "-from-ca-file", os.Getenv("CONSUL_CACERT"), "-from-token-file", tokenFile,
		"-state", filepath.Join(t.TempDir(), "state"),
	}
	wantImport := func(code int, text string) {
		t.Helper()
		var out bytes.Buffer
		root := &command.Command{Name: "import", Sub: importconsul.Commands()}
		got := command.Run(t.Context(), &command.Env{Out: &out, Err: &out, Getenv: os.Getenv}, root, args)
		if got != code || !strings.Contains(out.String(), text) {
			t.Fatalf("SAFETY: lictor import consul = %d, want %d and %q:\n%s", got, code, text, &out)
		}
	}

	s := newSite(t, awslocal.Demo())
	plane := controller.Embedded{RolePath: "/plane/", Trust: taskrole.Trust{Cluster: "prod", Roles: roleList{demoRoles + "outsider": {"a"}}}}
	s.must(s.lead(plane))
	wantImport(1, "the new cluster has its own auth method "+serviceMethod)
	s.wantLogin("outsider", "default: a")

	_, err := s.client.ACL().AuthMethodDelete(serviceMethod, nil)
	s.must(err)
	wantImport(0, "+ auth method "+serviceMethod)
	s.must(s.lead(plane))
	s.wantLogin("web", "default: everybody web")
	s.wantLogin("outsider", "is not trusted")
	old.put("acl/binding-rule", object{"AuthMethod": serviceMethod, "BindType": "service", "BindName": "later"})
	wantImport(0, "+ binding rule")

	if code, out := s.repair("-repair", "-yes"); code != 0 {
		t.Fatalf("-repair = %d:\n%s", code, out)
	}
	s.must(s.lead(plane))
	s.wantLogin("outsider", "default: a everybody later")
	wantImport(0, "Nothing to change.")
}
