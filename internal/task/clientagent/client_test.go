package clientagent

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// secretsOf serves mock versions of Secrets Manager and SSM, with values by ARN.
func secretsOf(t *testing.T, values func(arn string) string) {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIDEXAMPLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	ts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in struct{ SecretId, Name string }
		_ = json.NewDecoder(r.Body).Decode(&in)
		switch r.Header.Get("X-Amz-Target") {
		case "secretsmanager.GetSecretValue":
			if v := values(in.SecretId); v != "" {
				_ = json.NewEncoder(w).Encode(map[string]string{"SecretString": v})
				return
			}
		case "AmazonSSM.GetParameter":
			if v := values(in.Name); v != "" {
				_ = json.NewEncoder(w).Encode(map[string]any{"Parameter": map[string]string{"Value": v}})
				return
			}
		}
		w.WriteHeader(http.StatusBadRequest)
		_, _ = w.Write([]byte(`{"__type":"AccessDeniedException","message":"no"}`))
	}))
	t.Cleanup(ts.Close)
	t.Setenv("AWS_ENDPOINT_URL", ts.URL)
}

const (
	caARN     = "arn:aws:secretsmanager:us-west-2:123456789012:secret:ca"
	gossipARN = "arn:aws:ssm:us-west-2:123456789012:parameter/gossip"
)

func newClientRun(w *tasktest.World, vars map[string]string) *clientRun {
	getenv := func(name string) string { return vars[name] }
	return &clientRun{
		Env: taskenv.Env{
			Config: w.Config(fmt.Sprintf(`{"bootstrapDir":%q}`, w.Dir)), Log: w.Logger(), Getenv: getenv,
			Task: &taskmeta.Task{Cluster: "prod", TaskARN: tasktest.TaskARN},
		},
		secrets: &awsapi.SecretReader{Open: taskenv.OpenAWS}, ip: "10.0.3.17", interval: time.Millisecond,
	}
}

func TestAgent_Configuration(t *testing.T) {
	w := tasktest.New(t)
	c := newClientRun(w, map[string]string{"CONSUL_DATACENTER": "dc2"})
	c.Config.BootstrapDir = "testdata/ca" // contains the CA file
	c.token, c.gossipKey, c.partition, c.retryJoin = "secret-id", "a2V5", "team-a", []string{"provider=aws tag_key=role tag_value=consul-server"}
	tasktest.Golden(t, "agent_full.hcl", []byte(c.agentConfig()))
	tasktest.Golden(t, "agent_least.hcl", []byte(newClientRun(w, nil).agentConfig()))
}

func TestAgent_PartitionOfTask(t *testing.T) {
	w := tasktest.New(t)
	for _, tc := range []struct{ registration, flag, want string }{
		{registration: `"service":{"port":80,"partition":"team"}`, want: "team"},
		{registration: `"gateway":{"kind":"mesh-gateway","partition":"team"}`, want: "team"},
		{registration: `"service":{"port":80,"partition":"team"}`, flag: "other", want: "other"},
	} {
		c := &clientRun{secrets: &awsapi.SecretReader{Open: taskenv.OpenAWS}, partition: tc.flag}
		if err := c.prepare(t.Context(), w.Env(fmt.Sprintf(`{"bootstrapDir":%q,%s}`, w.Dir, tc.registration), nil)); err != nil {
			t.Fatal(err)
		}
		if got := c.agentConfig(); !strings.Contains(got, fmt.Sprintf("partition = %q", tc.want)) {
			t.Errorf("%+v: agentConfig() =\n%s", tc, got)
		}
	}
}

func TestSecrets_ARNForms(t *testing.T) {
	const objectARN = "arn:aws:secretsmanager:us-west-2:123456789012:secret:object"
	secretsOf(t, func(arn string) string { return map[string]string{caARN: "PEM", objectARN: `{"key":"PEM","n":1}`}[arn] })
	s := &awsapi.SecretReader{Open: taskenv.OpenAWS}
	for arn, want := range map[string]string{
		caARN: "", caARN + ":::": "", caARN + "::AWSPREVIOUS:": "", objectARN + ":key::": "", objectARN + ":key:AWSPREVIOUS:": "",
		caARN + ":key::": "the secret is not a JSON object", objectARN + ":other::": `no string value for the JSON key "other"`, objectARN +
			":n::": `no string value for the JSON key "n"`,
		caARN + "::::x": "too many fields",
	} {
		got, err := s.Read(t.Context(), arn)
		if want == "" && (err != nil || got.Reveal() != "PEM") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v", arn, err)
		}
	}
}

func TestSecrets_Sources(t *testing.T) {
	w := tasktest.New(t)
	secretsOf(t, func(arn string) string { return map[string]string{caARN: "CERT\n\n", gossipARN: "a2V5"}[arn] })
	c := newClientRun(w, map[string]string{
		"CONSUL_CACERT_ARN": caARN, "CONSUL_HTTPS_CACERT_PEM": "HTTPS CERT", "CONSUL_GOSSIP_ENCRYPTION_KEY_ARN": gossipARN,
	})
	changed, err := c.readSecrets(t.Context())
	if err != nil || !changed || c.gossipKey != "a2V5" {
		t.Fatalf("changed %v, %v", changed, err)
	}
	for file, want := range map[string]string{rpcCAFile: "CERT\n", httpsCAFile: "HTTPS CERT\n"} {
		if got, err := os.ReadFile(filepath.Join(w.Dir, file)); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", file, got, err)
		}
	}
	if changed, err := c.readSecrets(t.Context()); err != nil || changed {
		t.Errorf("the same again: changed %v, %v", changed, err)
	}
	for arn, want := range map[string]string{
		"arn:aws:secretsmanager:us-west-2:123456789012:secret:other": "AccessDenied",
		"arn:aws:s3:us-west-2:123456789012:x":                        "is not the ARN of a Secrets Manager secret or an SSM parameter",
		"ca":                                                         "is not the ARN of a Secrets Manager secret",
	} {
		c := newClientRun(w, map[string]string{"CONSUL_CACERT_ARN": arn})
		if _, err := c.readSecrets(t.Context()); err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "CONSUL_CACERT_ARN: ") {
			t.Errorf("%s: %v", arn, err)
		}
	}
}

func TestSecrets_PEMInOneLine(t *testing.T) {
	w := tasktest.New(t)
	if _, err := newClientRun(w, map[string]string{"CONSUL_CACERT_PEM": "CERT"}).readSecrets(t.Context()); err != nil {
		t.Fatal(err)
	}

	c := newClientRun(w, map[string]string{"CONSUL_CACERT_PEM": `-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----`})
	const want = "the secret for CONSUL_CACERT_PEM: the PEM text is in one line"
	if changed, err := c.readSecrets(t.Context()); changed || err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("readSecrets() = %v, %v, want false, %s", changed, err, want)
	}
	if got, err := os.ReadFile(filepath.Join(w.Dir, rpcCAFile)); err != nil || string(got) != "CERT\n" {
		t.Errorf("the agent's file has %q, %v, want the earlier certificate", got, err)
	}
}

// The running agent reloads a changed CA certificate.
func TestClient_ReloadsChangedCA(t *testing.T) {
	w := tasktest.New(t)
	answers := make(chan string, 1)
	answers <- "FIRST"
	value := "FIRST"
	secretsOf(t, func(string) string {
		select {
		case value = <-answers:
		default:
		}
		return value
	})
	c := newClientRun(w, map[string]string{"CONSUL_CACERT_ARN": caARN})
	if _, err := c.readSecrets(t.Context()); err != nil || !c.followsSecrets() {
		t.Fatal(err)
	}
	child := exec.Command("sh", "-c", `trap 'exit 5' HUP; echo up; while :; do sleep 0.01; done`)
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	child.Stdout = w.Log
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	w.AwaitLog("up")
	ctx, stop := context.WithCancel(t.Context())
	var following sync.WaitGroup
	following.Go(func() { c.follow(ctx, child) })
	answers <- "SECOND"
	_ = child.Wait()
	stop()
	following.Wait()
	if code := child.ProcessState.ExitCode(); code != 5 {
		t.Errorf("the agent ended with %d", code)
	}
	if got, err := os.ReadFile(filepath.Join(w.Dir, rpcCAFile)); err != nil || string(got) != "SECOND\n" {
		t.Errorf("the file holds %q, %v", got, err)
	}
}

func TestAgent_HealthCheck(t *testing.T) {
	for leader, code := range map[string]int{`"10.0.0.4:8300"`: 0, `""`: 1} {
		w := tasktest.New(t)
		w.Answer = func(*http.Request, string) (int, any) { return 200, leader }
		if got := command.Run(t.Context(), w.Env("", nil), Command(), []string{"-check"}); got != code {
			t.Errorf("leader %s: exit code %d", leader, got)
		}
	}
}

func TestAgent_DualStack(t *testing.T) {
	c := newClientRun(tasktest.New(t), nil)
	networks := []taskmeta.Network{{IPv4Addresses: []string{"192.0.2.3"}, IPv6Addresses: []string{"2001:dB8::17"}}}
	c.Task.Containers = []taskmeta.Container{{Networks: networks}}
	if got := c.agentConfig(); !strings.Contains(got, `advertise_addr_ipv6 = "2001:db8::17"`) {
		t.Errorf("agentConfig() lacks the IPv6 address:\n%s", got)
	}
}
