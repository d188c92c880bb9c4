//go:build ci || release

package terraform

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/tier"
)

// TestDocker_ManagedServers runs the servers of the module in containers, and types older/servers-module.md.
// It needs a network of its own,
// and consul in the PATH.
func TestDocker_ManagedServers(t *testing.T) {
	tier.In(t, "release:containers")
	a := newLocalAccount(t, "consul")
	if err := a.deploy(`"consul_image": "consul:1"`); err != nil {
		t.Fatal(err)
	}
	oldToken := a.secret("management_token")
	admin := a.client(oldToken)
	client := a.client(must2(admin.ACL().TokenCreate(&api.ACLToken{Policies: []*api.ACLLink{{Name: "global-management"}}}, nil)).SecretID)
	must(client.Connect().IntentionUpsert(&api.Intention{SourceName: "web", DestinationName: "api", Action: "allow"}, nil))
	a.startModule("controller", "controller", `"token_secret": "`+a.arns["management_token"]+`"`)
	const service = `"family": %q, "upstreams": [%s], "containers": [{"name": "app", "image": "consul:1",
		"portMappings": [{"containerPort": 9090}], "entryPoint": ["lictor", "demo-service"],
		"command": ["-name", %[1]q, "-upstream", "api=127.0.0.1:1234", "0.0.0.0:9090"]}]`
	a.startModule("task", "api", fmt.Sprintf(service, "api", ""))
	web := a.startModule("task", "web", fmt.Sprintf(service, "web", `"api:1234"`))
	call := func() bool { return strings.Contains(fetch("http://"+web.IPv4+":9090/api"), "Hello from api") }
	a.await("the first call", call)
	a.await("the first backup", func() bool { return a.hasBackup(time.Time{}) })
	if !strings.Contains(a.servers[0].Log("consul"), `"type":"HTTPEvent"`) {
		t.Error("the server's log has no audit event")
	}

	// The new tasks of the runbook have another image: an upgrade.
	var load sync.WaitGroup
	var written []string
	var calls, failedCalls, retries int
	ctx, stopLoad := context.WithCancel(a.ctx)
	defer stopLoad()
	load.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) { // paces the load
			key := fmt.Sprint("load/", len(written))
			if _, err := client.KV().Put(&api.KVPair{Key: key}, nil); err != nil {
				retries++
			} else {
				written = append(written, key)
			}
		}
	})
	load.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) { // paces the load
			if calls++; !call() {
				failedCalls++
			}
		}
	})
	dir := t.TempDir()
	a.typeRunbook(dir, "a connection to managed servers")
	stopLoad()
	load.Wait()
	t.Logf("upgrade: %d writes, %d retries, %d calls, %d failed", len(written), retries, calls, failedCalls)
	if failedCalls > 0 || len(written) == 0 {
		t.Errorf("%d of %d calls failed during the upgrade, with %d writes", failedCalls, calls, len(written))
	}
	hasKeys := func(when string, want []string) {
		t.Helper()
		var keys []string
		a.await("a read "+when, func() bool {
			var err error
			keys, _, err = client.KV().Keys("load/", "", nil)
			return err == nil
		})
		if i := slices.IndexFunc(want, func(key string) bool { return !slices.Contains(keys, key) }); i >= 0 {
			t.Fatalf("SAFETY: %s is lost %s", want[i], when)
		}
	}
	hasKeys("after the upgrade", written)
	a.typeRunbook(dir, "a new connection")

	a.lose(1, 2)
	a.typeRunbook(dir, "a connection to a server that is left")
	hasKeys("after the loss of the quorum", written)

	a.await("a backup of the new servers", func() bool {
		return a.hasBackup(a.lost)
	})
	a.lose(0, 1, 2)
	a.typeRunbook(dir, "managed servers without data")
	hasKeys("after the restore", written)
	if _, _, err := admin.ACL().TokenReadSelf(nil); err == nil || !strings.Contains(err.Error(), "ACL not found") {
		t.Errorf("SAFETY: the old management token after three elections: %v, want ACL not found", err)
	}
	a.await("a call after the restore", call)
}

func must2[T, M any](value T, _ M, err error) T { return must(value, err) }

func fetch(url string) string {
	res, err := (&http.Client{Timeout: 10 * time.Second}).Get(url)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body) // half a response fails the comparison
	return string(text)
}

func (a *localAccount) client(token string) *api.Client {
	return must(api.NewClient(&api.Config{
		Address: "https://127.0.0.1:8501", Token: token, TLSConfig: api.TLSConfig{CAPem: []byte(a.secret("ca_cert"))},
	}))
}

// lose kills servers and deletes their data.
func (a *localAccount) lose(servers ...int) {
	for _, i := range servers {
		a.servers[i].Kill()
		<-a.servers[i].Done()
		a.servers[i] = nil
		if err := os.RemoveAll(filepath.Join(a.efs, fmt.Sprint("server-", i+1))); err != nil {
			a.Fatal(err)
		}
	}
	a.lost = time.Now()
}

// typeRunbook runs a block of older/servers-module.md. consul is real; terraform and aws are functions that act on this account.
func (a *localAccount) typeRunbook(dir, needs string) {
	a.Helper()
	page := string(must(os.ReadFile("../../docs/older/servers-module.md")))
	_, block, found := strings.Cut(page, "```sh needs=\""+needs+"\"\n")
	block, _, _ = strings.Cut(block, "```")
	tools := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := a.tool(w, dir, r.Header.Get("Command"), r.Body); err != nil {
			a.Errorf("%s: %v", r.Header.Get("Command"), err)
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer tools.Close()
	functions := `tool() { curl -sf -H "Command: $*" --data-binary @- ` + tools.URL + `; }
		terraform() { tool terraform "$@" </dev/null; }; aws() { tool aws "$@"; }
		printf %s "$CA" >ca.pem
		`
	cmd := exec.CommandContext(a.ctx, "bash", "-euo", "pipefail", "-c", functions+block)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CA="+a.secret("ca_cert"), "CONSUL_CACERT=ca.pem",
		"CONSUL_HTTP_ADDR=https://127.0.0.1:8501", "CONSUL_HTTP_TOKEN="+a.secret("management_token"))
	if out, err := cmd.CombinedOutput(); err != nil || !found {
		a.Fatalf("the commands that need %s: %v\n%s", needs, err, out)
	}
}

func (a *localAccount) tool(out io.Writer, dir, command string, in io.Reader) (err error) {
	switch words := strings.Fields(command); {
	case command == "terraform output -raw backup_bucket":
		_, err = io.WriteString(out, "backups")
	case command == "terraform output -raw management_token_secret":
		_, err = io.WriteString(out, a.arns["management_token"])
	case command == "terraform apply":
		settings := must(os.ReadFile(filepath.Join(dir, "restore.auto.tfvars")))
		variables := regexp.MustCompile(`(?m)^(\w+) *= (.*)$`).ReplaceAllString(string(settings), `"$1": $2,`)
		return a.deploy(variables + `"consul_image": "consul:2"`)
	case strings.HasPrefix(command, "aws s3 cp "):
		key := strings.TrimPrefix(words[4], "s3://backups/")
		client := s3.New(s3.Options{Region: ecsRegion, BaseEndpoint: new(a.aws.URL()), Credentials: administrator})
		content := bytes.NewReader(must(os.ReadFile(filepath.Join(dir, words[3]))))
		_, err = client.PutObject(a.ctx, &s3.PutObjectInput{Bucket: new("backups"), Key: &key, Body: content})
	case strings.HasPrefix(command, "aws secretsmanager put-secret-value --secret-id "+a.arns["management_token"]):
		_, err = a.aws.PutSecret(account, ecsRegion, "management_token", string(must(io.ReadAll(in))))
	case strings.HasPrefix(command, "aws ecs update-service "): // they begin below
	case strings.HasPrefix(command, "aws ecs wait services-stable "):
		return a.deploy(`"consul_image": "consul:2"`)
	default:
		return fmt.Errorf("unknown command %q", words)
	}
	return err
}
