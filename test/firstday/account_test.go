//go:build linux && (ci || release)

package firstday

import (
	"bufio"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// holdDir is set if a person holds the account. It then has the last release too, which the tests need not build.
var holdDir = os.Getenv("LICTOR_TEST_HOLD")

func TestMain(m *testing.M) {
	var suite harness.Suite
	if holdDir != "" {
		suite.Commits = []string{programs.LastRelease}
	}
	suite.Main(m)
}

// account has the stack of testdata/shop, which is applied from shop on the admin's laptop. Customers call its load balancer.
type account struct {
	*harness.System
	laptop     *harness.Laptop
	gateway    *gateway
	repository string // Lictor's, with the working tree
	values     *strings.Replacer
	// deleted is when the test began to delete the guide's new system, whose calls no longer count from then on.
	deleted time.Time
	t       *testing.T
}

// profile prepares each shell of the laptop. It stands in for the internet, and for a team that has installed nothing of Lictor.
const profile = `
printf '[default]\naws_access_key_id=%s\naws_secret_access_key=%s\naws_session_token=%s\n' \
	"$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" "$AWS_SESSION_TOKEN" >"$HOME/credentials"
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN
export AWS_SHARED_CREDENTIALS_FILE=$HOME/credentials PATH=$TERRAFORM/bin:${PATH#*:}
export TF_CLI_ARGS_init=-plugin-dir=$TERRAFORM/plugins CHECKPOINT_DISABLE=1 GOPROXY=off GOTOOLCHAIN=local
# The SDK puts the account before the host of S3 Control, which an IP address cannot take.
export AWS_ENDPOINT_URL_S3_CONTROL=http://s3-control.$AWS_REGION.amazonaws.com HTTP_PROXY=$AWS_ENDPOINT_URL
lictor() {
	if [ "$1" = publish ]; then echo 'This account has the images already: lictor publish was skipped.'; else command lictor "$@"; fi
}
export -f lictor
`

// newAccount calls report for each change that the local AWS rejects.
func newAccount(t *testing.T, report func(string, ...any)) *account {
	terraform := installed.Tool(t, "terraform")
	harness.Need(t, "socat", "curl", "aws", "git", "haproxy")
	system := harness.New(t, harness.Config{WithoutMesh: true, SecurityGroups: true, LastRelease: holdDir != ""})
	a := &account{System: system, laptop: system.Laptop("admin"), repository: commitWorkingTree(t), t: t}
	a.laptop.Timeout = 20 * time.Minute
	a.gateway = &gateway{
		system: system, moto: startMoto(t, terraform), report: report,
		localIDs: map[string]string{}, definitions: map[string]string{},
		roleTags: map[string]map[string]string{}, rules: map[string]url.Values{},
		policies: map[string]*managedPolicy{}, balancers: map[string]string{},
	}
	a.laptop.AWS = a.gateway

	variables := []string{"export", "TERRAFORM=" + terraform, "URL=" + a.repository}
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOFLAGS", "CGO_ENABLED"} {
		variables = append(variables, name+"="+output(t, "go env "+name))
	}
	a.write(".profile", shellquote.Command(variables...)+profile)
	harness.Must(t, os.CopyFS(a.path("shop"), os.DirFS("testdata/shop")))
	a.run("the team's stack", "terraform -chdir=shop init; terraform -chdir=shop apply")
	a.values = a.readValues()
	for service, port := range map[string]string{"web": "80", "reports": "81"} {
		addr := net.JoinHostPort(a.gateway.balancerHost("public"), port)
		system.StartCaller(t, "customers", workload.Load{To: service, Addr: addr, Protocol: "http", Rate: 3, Timeout: time.Minute})
	}
	return a
}

func startMoto(t *testing.T, terraform string) *url.URL {
	python := filepath.Join(installed.Tool(t, "moto"), "bin/python")
	cmd := exec.CommandContext(t.Context(), python, "-B", "../interop/terraform/serve.py", ".", terraform)
	cmd.Stderr = os.Stderr
	_, err := cmd.StdinPipe() // it ends with this process
	harness.Must(t, err)
	stdout, err := cmd.StdoutPipe()
	harness.Must(t, err)
	harness.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the context kills it

	lines := bufio.NewScanner(stdout)
	if !lines.Scan() {
		t.Fatal("moto has not started")
	}
	endpoint, err := url.Parse(lines.Text())
	harness.Must(t, err)
	go func() {
		for lines.Scan() {
			fmt.Println("moto:", lines.Text())
		}
	}()
	return endpoint
}

// commitWorkingTree returns a repository with the working tree, including what is not committed.
func commitWorkingTree(t *testing.T) string {
	dir := t.TempDir()
	output(t, `cd ../..; git init --quiet --bare `+dir+`; export GIT_DIR=`+dir+` GIT_WORK_TREE=$PWD
		git add --all; git -c user.name=test -c user.email=test@example.com commit --quiet --message 'the working tree'`)
	if holdDir != "" {
		output(t, "git push --quiet --no-verify "+dir+" "+programs.LastRelease+":refs/heads/last-release")
	}
	return dir
}

// output runs a script on this machine.
func output(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "bash", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (a *account) path(name string) string { return filepath.Join(a.laptop.Dir, name) }

func (a *account) write(name, text string) {
	a.t.Helper()
	harness.Must(a.t, os.MkdirAll(filepath.Dir(a.path(name)), 0o750))
	harness.Must(a.t, os.WriteFile(a.path(name), []byte(text), 0o600))
}

// try runs a script on the laptop, in the directory and with the PATH that the last one has left. It answers Terraform's question.
func (a *account) try(script string) harness.Result {
	return a.laptop.RunLocal(`. ./.profile; set -o pipefail
		export TF_CLI_ARGS='-no-color' TF_CLI_ARGS_apply=-auto-approve TF_CLI_ARGS_destroy=-auto-approve
		[ ! -e "$HOME/session" ] || . "$HOME/session"
		trap 'printf "cd %q; PATH=%q" "$PWD" "$PATH" >"$HOME/session"' EXIT
` + script)
}

// run is try for a script that has to succeed. It returns the standard output.
func (a *account) run(what, script string) string {
	a.t.Helper()
	began := time.Now()
	result := a.try(script)
	if result.Exit != 0 {
		a.t.Fatalf("%s:\n%s\n%s\n%s", what, script, result.Stdout[max(0, len(result.Stdout)-4000):], result.Stderr)
	}
	a.t.Logf("REPORT: %s: %v", what, time.Since(began).Round(time.Second))
	return result.Stdout
}

// calls returns the calls that must not fail.
func (a *account) calls() workload.Calls {
	return a.Calls().Where(func(c workload.Call) bool {
		return a.deleted.IsZero() || c.Began.Before(a.deleted) || c.To == "web" || c.To == "reports"
	})
}

// customers returns the callers' own count of their calls: the customers', and those of containers named client.
func (a *account) customers() string {
	calls := a.calls()
	return fmt.Sprintf("%d of %d calls failed", len(calls.Where(workload.Call.Failed)), len(calls))
}

// TestHold keeps an account open for a person, until the script laptop in the directory LICTOR_TEST_HOLD is deleted.
// Without that variable it runs one command with the script, and ends.
func TestHold(t *testing.T) {
	tier.In(t, "release:first-day-demo") // first-day alone takes 20 minutes
	dir := holdDir
	unattended := dir == ""
	if unattended {
		dir = t.TempDir()
	}
	a := newAccount(t, t.Logf)
	harness.Must(t, os.MkdirAll(filepath.Join(dir, "logs"), 0o750))

	// The script enters the namespaces of this shell, which lasts as long as the script does.
	a.laptop.Timeout = 24 * time.Hour
	done := make(chan harness.Result)
	go func() {
		done <- a.laptop.RunLocal(`. ./.profile; laptop=` + shellquote.Command(filepath.Join(dir, "laptop")) + `
			env -0 >"$HOME/environment"
			printf '#!/usr/bin/env bash\nmapfile -d "" variables <%q\n' "$HOME/environment" >"$laptop.new"
			printf 'exec nsenter --target %d --net --mount --wd env -i "${variables[@]}" TERM="$TERM" bash "$@"\n' $$ >>"$laptop.new"
			chmod +x "$laptop.new"; mv "$laptop.new" "$laptop"
			while [ -e "$laptop" ]; do sleep 1; done`)
	}()
	t.Logf("%s/laptop opens a shell, and %[1]s/logs has the logs of all containers. Delete that script to end the account.", dir)

	logs := time.Tick(3 * time.Second)
	credentials := time.Tick(10 * time.Minute)
	for {
		select {
		case result := <-done:
			if result.Exit != 0 {
				t.Error(result)
			}
			return
		case <-credentials:
			a.run("new credentials", ":")
		case <-logs:
			script := filepath.Join(dir, "laptop")
			if _, err := os.Stat(script); err == nil && unattended {
				if out, err := exec.Command(script, "-c", "aws sts get-caller-identity").CombinedOutput(); err != nil {
					t.Errorf("a command on the laptop: %v\n%s", err, out)
				}
				harness.Must(t, os.Remove(script))
			}
			harness.Must(t, os.WriteFile(filepath.Join(dir, "customers"), []byte(a.customers()+"\n"), 0o600))
			for name, text := range a.VPC.Logs() {
				harness.Must(t, os.WriteFile(filepath.Join(dir, "logs", name), []byte(text), 0o600))
			}
		}
	}
}
