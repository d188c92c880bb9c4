package acceptance

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	earlierRun = "lictor-acc-abcdef"
	// teamMarker is in every file and variable of the user.
	teamMarker  = "team-production"
	teamBackend = `terraform { backend "s3" { bucket = "` + teamMarker + `" } }`
)

// fakeTerraform logs its arguments, and all that it could read.
const fakeTerraform = `#!/bin/sh
{ echo "called terraform $*"; env | grep ^TF_; grep -rl ` + teamMarker + ` .. | sed 's/^/` + teamMarker + ` in /'; } >>"$HOME/calls"
`

// clone is a copy of deploy, in which the command runs with a fake Terraform and a fake AWS. test/interop/terraform/acceptance.py has
// the real Terraform.
type clone struct {
	t   *testing.T
	dir string
	env []string
}

func newClone(t *testing.T) *clone {
	c := &clone{t: t, dir: t.TempDir()}
	if err := copySources(filepath.Join(c.dir, "deploy")); err != nil {
		t.Fatalf("%v; see TestReference_SourceSums", err)
	}
	writeFiles(t, c.dir, map[string]string{"bin/terraform": fakeTerraform, "calls": ""})
	if err := os.Chmod(filepath.Join(c.dir, "bin/terraform"), 0o700); err != nil {
		t.Fatal(err)
	}

	endpoint := httptest.NewServer(http.HandlerFunc(c.serveAWS))
	t.Cleanup(endpoint.Close)
	c.env = []string{
		"PATH=" + c.dir + "/bin:" + os.Getenv("PATH"), "HOME=" + c.dir, "TMPDIR=" + c.dir, "AWS_ENDPOINT_URL=" + endpoint.URL,
		"AWS_REGION=us-east-1", "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true",
	}
	return c
}

// serveAWS logs the requests to ECS. The account has two families whose names begin with that of the earlier run.
func (c *clone) serveAWS(w http.ResponseWriter, r *http.Request) {
	action := r.Header.Get("X-Amz-Target")
	if action == "" {
		fmt.Fprint(w, "<Response><GetCallerIdentityResult><Account>123456789012</Account></GetCallerIdentityResult></Response>")
		return
	}
	calls, err := os.OpenFile(filepath.Join(c.dir, "calls"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		c.t.Error(err)
		return
	}
	defer calls.Close()
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(calls, "called %s %s\n", action, body)

	var families []string
	if strings.Contains(string(body), earlierRun) {
		families = []string{earlierRun + "-web", earlierRun + teamMarker}
	}
	fmt.Fprint(w, encode(object{"families": families}))
}

// run returns the command's output, the log of the fakes, and the exit code.
func (c *clone) run(args ...string) (out, calls string, code int) {
	program, err := os.Executable()
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command(program, append([]string{"aws", filepath.Join(c.dir, "deploy/acceptance"), "-local"}, args...)...)
	cmd.Dir = c.dir
	cmd.Env = c.env
	printed, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		c.t.Fatal(err)
	}
	log, err := os.ReadFile(filepath.Join(c.dir, "calls"))
	if err != nil {
		c.t.Fatal(err)
	}
	return string(printed), string(log), cmd.ProcessState.ExitCode()
}

// leaveRun writes the directory "left" of an earlier run, with files in its example.
func (c *clone) leaveRun(name string, files map[string]string) {
	record := runRecord{Name: name, Account: "123456789012", Region: "us-east-1"}
	writeFiles(c.t, filepath.Join(c.dir, "left"), map[string]string{runFile: encode(record), "terraform/example/main.tf": ""})
	writeFiles(c.t, filepath.Join(c.dir, "left/terraform/example"), files)
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		if err := writeFile(filepath.Join(dir, name), []byte(content)); err != nil {
			t.Fatal(err)
		}
	}
}

// stateWith returns a state file with a role of the earlier run, and another resource.
func stateWith(kind string, attributes object) map[string]string {
	resource := func(kind string, attributes object) object {
		return object{"mode": "managed", "module": "module.control_plane", "type": kind, "instances": []object{{"attributes": attributes}}}
	}
	role := resource("aws_iam_role", object{"id": earlierRun + "-server", "name": earlierRun + "-server"})
	return map[string]string{"terraform.tfstate": encode(object{"version": 4, "resources": []object{role, resource(kind, attributes)}})}
}

func TestRun_TakesNothingOfTheUser(t *testing.T) {
	c := newClone(t)
	for _, name := range []string{
		"backend.tf", "backend.tf.json", "override.tf", "z_override.tf", "terraform.tfstate", "terraform.tfvars", "z.auto.tfvars",
		".terraform/terraform.tfstate", "terraform.tfstate.d/prod/terraform.tfstate", "services/shop.tf", "../control-plane/override.tf",
	} {
		writeFiles(t, filepath.Join(c.dir, "deploy/terraform/example"), map[string]string{name: teamBackend})
	}
	for _, name := range []string{"DATA_DIR", "WORKSPACE", "CLI_ARGS", "CLI_ARGS_apply", "CLI_ARGS_destroy", "CLOUD_ORGANIZATION", "FUTURE"} {
		c.env = append(c.env, "TF_"+name+"="+teamMarker)
	}
	c.env = append(c.env, "TF_VAR_release=1")

	out, calls, _ := c.run()
	if strings.Contains(calls, teamMarker) {
		t.Errorf("SAFETY: Terraform gets files or variables of the user:\n%s", calls)
	}
	for _, want := range []string{"called terraform apply", "called terraform destroy", "TF_VAR_release=1", "Ignoring TF_WORKSPACE"} {
		if !strings.Contains(out+calls, want) {
			t.Errorf("the run lacks %q:\n%s%s", want, out, calls)
		}
	}
}

func TestRun_StopsAtAnEditedFile(t *testing.T) {
	for _, name := range []string{"terraform/example/main.tf", "terraform/control-plane/storage.tf", "cloudformation/service.yaml"} {
		c := newClone(t)
		writeFiles(t, filepath.Join(c.dir, "deploy"), map[string]string{name: teamBackend})
		out, calls, code := c.run()
		if calls != "" || code != exitUsage || !strings.Contains(out, name+" was edited") {
			t.Errorf("SAFETY: with an edited %s the exit code is %d, want %d and no calls:\n%s%s", name, code, exitUsage, out, calls)
		}
	}
}

func TestRun_StopsAtABackendAfterInit(t *testing.T) {
	c := newClone(t)
	writeFiles(t, c.dir, map[string]string{"bin/terraform": fakeTerraform + "mkdir -p .terraform; touch .terraform/terraform.tfstate\n"})
	out, calls, _ := c.run()
	if strings.Count(calls, "called ") != 1 || !strings.Contains(out, "has a backend") {
		t.Errorf("SAFETY: the run continues after a wrapper of terraform init has added a backend:\n%s%s", out, calls)
	}
}

func TestRun_AppliesNothingWithIn(t *testing.T) {
	checks, err := selectChecks("failed_apply")
	if err != nil {
		t.Fatal(err)
	}
	if checks[0].obstacle(&awsAccount{applied: "example"}) == "" {
		t.Error("SAFETY: with -in, the check failed_apply runs terraform apply on the user's state")
	}
}

func TestDestroy_StopsAtWhatIsNotItsOwn(t *testing.T) {
	const foreign = "resources without the name"
	tests := []struct {
		name, run string
		files     map[string]string
		args      []string
		want      string
	}{
		{name: "backend", files: map[string]string{".terraform/terraform.tfstate": `{"backend": {"type": "s3"}}`}, want: "has a backend"},
		{name: "selected workspace", files: map[string]string{".terraform/environment": "prod"}, want: "a workspace"},
		{name: "TF_WORKSPACE", files: map[string]string{"terraform.tfstate.d/prod/terraform.tfstate": "{}"}, want: "a workspace"},
		{name: "damaged state", files: map[string]string{"terraform.tfstate": "{"}, want: "read the state"},
		{name: "unknown format", files: map[string]string{"terraform.tfstate": `{"version": 5}`}, want: "unknown format"},
		{name: "imported bucket", files: stateWith("aws_s3_bucket", object{"bucket": "b", "tags": object{"name": earlierRun}}), want: foreign},
		{name: "fixed name", files: stateWith("aws_ecs_service", object{"name": "lictor", "cluster": earlierRun}), want: foreign},
		{name: "another run", files: stateWith("aws_ecs_cluster", object{"name": "lictor-acc-zzzzzz"}), want: foreign},
		{name: "another key", files: stateWith("aws_kms_key", object{"description": "Snapshots of the Lictor cluster lictor"}), want: foreign},
		{name: "policy of another role", files: stateWith("aws_iam_role_policy", object{"role": "shop"}), want: foreign},
		{name: "short name", run: "lictor", want: "not the name of a run"},
		{name: "with -in", args: []string{"-in", "deploy/terraform/example"}, want: "cannot be combined"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newClone(t)
			c.leaveRun(cmp.Or(tt.run, earlierRun), tt.files)
			out, calls, code := c.run(append(tt.args, "-destroy", "left")...)
			if calls != "" || code == 0 || !strings.Contains(out, tt.want) {
				t.Errorf("SAFETY: -destroy exits with %d, want a failure with %q and no calls:\n%s%s", code, tt.want, out, calls)
			}
		})
	}
}

// A team can keep the example's servers for its services.
func TestApplied_ServersStopOnlyOnRequest(t *testing.T) {
	for checks, want := range map[string]bool{"": false, "servers": true} {
		out, _, code := newClone(t).run("-in", "deploy/terraform/example", "-list", "-checks", checks)
		if got := strings.Contains(out, "\n  replacement "); code != 0 || got != want {
			t.Errorf("SAFETY: -checks %q exits with %d and selects replacement: %t, want %t\n%s", checks, code, got, want, out)
		}
	}
}

func TestDestroy_RemovesOnlyItsOwn(t *testing.T) {
	c := newClone(t)
	c.env = append(c.env, "TF_DATA_DIR="+teamMarker, "TF_CLI_ARGS_destroy=-state="+teamMarker)
	c.leaveRun(earlierRun, stateWith("aws_iam_role_policy", object{"role": earlierRun + "-server"}))

	out, calls, code := c.run("-destroy", "left")
	if strings.Contains(calls, teamMarker) {
		t.Errorf("SAFETY: -destroy uses a variable or a task definition of the user:\n%s", calls)
	}
	if code != 0 || !strings.Contains(calls, "called terraform destroy") || !strings.Contains(calls, earlierRun+"-web") {
		t.Errorf("-destroy exits with %d, want 0 after it has removed the run's resources:\n%s%s", code, out, calls)
	}
}
