package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/test/support/tier"
)

// pageTime is the time limit for a page. The aws command starts some thirty times, which takes minutes on a busy
// machine.
const pageTime = 8 * time.Minute

// The test runs all commands of docs/ecs/setup-by-hand.md with the local AWS. With a Docker engine, the tasks of the page run in
// containers from the images of this commit. The servers are processes, because the page requires them and does not start
// them.
func TestFirstCluster(t *testing.T) {
	tier.In(t, "release:tasks", "release:containers")
	t.Parallel()
	const registry = newAccountID + ".dkr.ecr." + region + ".amazonaws.com/"
	w := newECS(t, "", taskrun.Options{HealthInterval: time.Second, Images: map[string]taskrun.Image{
		registry + "consul-ecs:" + version.Lictor: {
			EntryPoint: []string{"/bin/consul-ecs"}, Files: map[string]string{"/bin/consul-ecs": filepath.Join(binaries(), "consul-ecs")},
		},
		registry + "lictor:" + version.Lictor: {Files: map[string]string{"/usr/local/bin/lictor": filepath.Join(binaries(), "lictor")}},
	}}, "aws", "bash", "curl", "jq")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "consul-agent-ca.pem"), w.authority.Cert, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), pageTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script(t, "ecs/setup-by-hand.md",
		"server.consul.internal", w.servers[0].addr(),
		"lictor setup cluster.hcl", "lictor setup -yes cluster.hcl",
		"curl --retry", strings.TrimSpace(commandsThatNeed(t, "operate/troubleshooting.md", "a cluster with tasks"))+" || true\ncurl --retry",
	))
	cmd.Dir = dir
	cmd.Env = append(w.aws.environ(), "AWS_ENDPOINT_URL="+w.aws.URL(), "AWS_ACCESS_KEY_ID="+newAccessKey, "AWS_SECRET_ACCESS_KEY="+awslocal.DemoSecret,
		"AWS_CONFIG_FILE="+os.DevNull, "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull, "AWS_EC2_METADATA_DISABLED=true",
		"HTTPS_PROXY=http://127.0.0.1:1", "NO_PROXY="+w.servers[0].addr(), // an old aws command would connect to Amazon
		"PATH="+binaries()+":"+os.Getenv("PATH"), "HOME="+dir)
	cmd.Stdin = strings.NewReader(w.management + "\n")
	cmd.WaitDelay = processTimeout
	out, err := cmd.CombinedOutput()
	for _, want := range []string{"web cannot call api", "api says: Hello from api."} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%v, want %q:\n%s", err, want, out)
		}
	}
	if !strings.Contains(string(out), "\n0 errors, ") {
		t.Errorf("lictor doctor finds something wrong:\n%s", out)
	}
	for _, denied := range w.aws.Denied(newAccountID) {
		t.Errorf("the page grants nothing for %s", denied)
	}
	for _, unused := range w.aws.Unused(newAccountID) {
		// The controller needs the first in its next interval, after the end of the page, and the second for a load balancer.
		later := strings.HasPrefix(unused, "role/consul-controller ecs:") ||
			unused == "role/consul-controller elasticloadbalancing:DescribeTargetHealth *"
		if !later {
			t.Errorf("nothing on the page needs %s", unused)
		}
	}
}
