package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// theftWorld is a cluster in which an operator types the runbooks for a theft.
type theftWorld struct{ *dataplaneWorld }

// A task with the built-in proxy calls a service with both proxies throughout, and none of its calls fails.
func TestRunbooks_Theft(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	all, dataplane := images(), filepath.Join(binaries(), "consul-ecs")
	all["demo"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/lictor": filepath.Join(binaries(), "lictor")}}
	all["builtin"] = taskrun.Image{Files: map[string]string{"/usr/local/bin/consul-dataplane": dataplane}}
	all["envoy"] = taskrun.Image{Files: map[string]string{
		"/usr/local/bin/consul-dataplane": dataplane, "/usr/local/bin/envoy": realenvoy.Path(t),
	}}
	const audit = `audit { enabled = true, sink "all" {
		type = "file", format = "json", path = "%s", delivery_guarantee = "enforced", exclude = ["GET"], rotate_bytes = 100000000 } }`
	auditDir := t.TempDir()
	base := newDatacenter(t, "dc1", 1, fmt.Sprintf(audit, auditDir+"/audit.json"),
		taskrun.Options{HealthInterval: time.Second, Images: all}, "aws", "jq", "bash")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	w := theftWorld{&dataplaneWorld{ecsWorld: base, ctx: ctx, api: base.servers[0].api(), ecsCluster: dataplaneCluster}}
	w.control(t)
	w.createService(t, "envoy")
	w.createService(t, "builtin")
	stolen, other := w.run(t, "web", "team-1", "builtin"), w.run(t, "web", "team-1", "builtin")
	w.until(t, "all are healthy", func() error { return errors.Join(w.healthy("api", "default", 2), w.healthy("web", "team-1", 2)) })
	w.write(t, &api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: "api", Partition: dataplanePartition, Namespace: "default",
		Sources: []*api.SourceIntention{
			{Name: "web", Partition: dataplanePartition, Namespace: "team-1", Action: api.IntentionActionAllow},
			{Name: "shop", Partition: "default", Namespace: "default", Action: api.IntentionActionAllow},
		},
	})
	w.until(t, "both call api", func() error { return errors.Join(reached(call(ctx, stolen)), reached(call(ctx, other))) })
	defer w.keepCalling(t, other)()

	out := w.shell(t, commandsThatNeed(t, "operate/runbooks.md", "a stolen task"), "TASK="+stolen.ARN)
	if strings.Contains(out, "Warning") || reached(call(ctx, stolen)) == nil {
		t.Error("the revocation has a warning, or the task still reaches api")
	}
	w.shell(t, commandsThatNeed(t, "operate/runbooks.md", "a copied key"), "CONSUL_NAMESPACE=team-1", "CONSUL_PARTITION="+dataplanePartition)
	w.shell(t, "grep -rh connect.revocation.task "+auditDir+` | grep '"Force":false' | grep -c `+stolen.ID)
	w.shell(t, `ACCESSOR=$(consul acl token create -partition default -node-identity a:dc1 -format json | jq -er .AccessorID);`+
		commandsThatNeed(t, "operate/runbooks.md", "a stolen token")+`! consul acl token read -partition default -accessor-id $ACCESSOR`,
		"CONSUL_PARTITION="+dataplanePartition)
	held := w.connectAs(t, "shop", stolen)
	w.replaceTokens(t)
	w.shell(t, commandsThatNeed(t, "operate/runbooks.md", "a review"))
	w.replaceRoot(t)
	w.redeploy(t, held)
	if w.healthy("web", "team-1", 1) != nil || reached(call(ctx, stolen)) == nil {
		t.Error("the revoked task is back")
	}
	w.startWithWebIdentity(t)
}

// shell runs commands as the operator, and returns their output.
func (w *dataplaneWorld) shell(t *testing.T, commands string, env ...string) string {
	t.Helper()
	cmd, start := exec.CommandContext(w.ctx, "bash", "-euo", "pipefail", "-c", commands), time.Now()
	cmd.Dir, cmd.Env = t.TempDir(), slices.Concat(env, []string{
		"HOME=" + t.TempDir(),
		"PATH=" + binaries() + ":" + os.Getenv("PATH"), "CONSUL_HTTP_ADDR=" + w.servers[0].http, "CONSUL_HTTP_TOKEN=" + w.management,
		"AWS_ENDPOINT_URL=" + w.aws.URL(), "AWS_ACCESS_KEY_ID=" + awslocal.DemoAccessKey, "AWS_SECRET_ACCESS_KEY=" + awslocal.DemoSecret,
		"AWS_DEFAULT_REGION=" + region, "AWS_EC2_METADATA_DISABLED=true",
		"HTTPS_PROXY=http://127.0.0.1:1", // an old aws command would connect to Amazon
	})
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	t.Logf("after %v: %.1500s", time.Since(start), out)
	return string(out)
}

func (w theftWorld) keepCalling(t *testing.T, task *taskrun.Task) (stop func()) {
	ctx, cancel := context.WithCancel(w.ctx)
	count := make(chan int)
	go func() {
		n := 0
		for ; backoff.For(ctx, 50*time.Millisecond); n++ {
			if err := reached(call(w.ctx, task)); err != nil {
				t.Errorf("call %d of the other task: %v", n, err)
				break
			}
		}
		count <- n
	}()
	return func() {
		cancel()
		t.Logf("%d calls", <-count)
	}
}

// replaceTokens checks that no secret of an earlier snapshot has a permission, even after a leader with the old setting has started.
func (w theftWorld) replaceTokens(t *testing.T) {
	w.operate(t, "acl", "token", "create", "-policy-name", "global-management")
	var tokens []*api.ACLTokenListEntry
	for _, partition := range []string{"default", dataplanePartition} {
		list, _, err := w.api.ACL().TokenList(&api.QueryOptions{Partition: partition, Namespace: "*"})
		if err != nil || len(list) < 2 {
			t.Fatalf("TokenList(%s) = %v, %v", partition, list, err)
		}
		tokens = append(tokens, list...)
	}
	// The block runs as a script without -e. It deletes nothing while it cannot store the token.
	old, block := w.management, "BLOCK="+commandsThatNeed(t, "operate/runbooks.md", "stolen tokens")
	w.shell(t, `mkdir management-token; ! bash -c "$BLOCK" && test ! -e deleted-tokens.json`, block)
	w.management = w.shell(t, `bash -c "$BLOCK" > log; test "$(find management-token -perm 600)"; cat management-token`, block,
		"CONSUL_PARTITION="+dataplanePartition, "CONSUL_NAMESPACE=team-1")
	w.shell(t, `consul acl token read -self -format json | jq -e '.Partition == "default" and .Namespace == "default"'`)
	w.servers[0].kill()
	w.start(w.servers[0])
	w.awaitLeader()
	w.api = w.servers[0].api()
	for _, token := range tokens {
		_, _, err := w.api.ACL().TokenReadSelf(&api.QueryOptions{Token: token.SecretID})
		if token.SecretID == old || token.SecretID == "anonymous" {
			_, _, err = w.api.Connect().CAGetConfig(&api.QueryOptions{Token: token.SecretID})
		}
		if status, _ := errors.AsType[api.StatusError](err); status.Code != http.StatusForbidden {
			t.Errorf("request with the stolen token %q = %v, want 403", token.Description, err)
		}
	}
}

func (w theftWorld) replaceRoot(t *testing.T) {
	before, _, err := w.api.Connect().CARoots(nil)
	if err != nil {
		t.Fatal(err)
	}
	w.shell(t, commandsThatNeed(t, "operate/runbooks.md", "a new root"))
	if after, _, err := w.api.Connect().CARoots(nil); err != nil || len(after.Roots) != 1 || after.ActiveRootID == before.ActiveRootID {
		t.Errorf("CARoots() = %+v, %v, want only a new root", after, err)
	}
}

// startWithWebIdentity checks that a new task of the revoked task's service has to prove its ID, and does.
func (w theftWorld) startWithWebIdentity(t *testing.T) {
	w.letAWSSign(t)
	task := w.run(t, "web", "team-1", "builtin")
	w.until(t, "the new task calls api", func() error { return reached(call(w.ctx, task)) })
	if log := task.Log("consul-ecs-mesh-init"); !strings.Contains(log, "does not prove that this is another one") {
		t.Errorf("the web identity token was not denied:\n%s", log)
	}
}
