// Package clientagent has what only a task with a client agent needs: the agent's start, and the bootstrap of its Envoy.
package clientagent

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/entrypoint"
	"github.com/lictor/lictor/internal/task/registration"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/stopbudget"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// Files of the agent in bootstrapDir, with the names in the documentation.
const (
	rpcCAFile     = "consul-ca-cert.pem"
	httpsCAFile   = "consul-https-ca-cert.pem"
	agentDefaults = "agent-defaults.hcl"
	agentData     = "data"
)

// clientRun runs the client command. The command replaces the start-up script of the consul-client container with the
// dependencies shell, curl and jq.
type clientRun struct {
	taskenv.Env
	secrets    *awsapi.SecretReader
	ip         string
	token      logging.Secret
	gossipKey  logging.Secret
	method     string
	datacenter string
	partition  string
	retryJoin  []string
	extra      []string // additional configuration files
	interval   time.Duration
}

// Command logs in, writes the agent's configuration and replaces itself with the agent. With secrets by ARN it runs the
// agent as a child process instead, and updates the CA certificates.
func Command() *command.Command {
	c := &clientRun{}
	var check bool
	return &command.Command{
		Name:  "client",
		Short: "Run the task's Consul client agent",
		Flags: func(fs *flag.FlagSet) {
			fs.BoolVar(&check, "check", false, "only check whether the task's agent is ready: exit with 0 if it reports a leader")
			fs.StringVar(&c.method, "method", aclsetup.DefaultClientMethod, "`name` of the auth method to log in to")
			fs.StringVar(&c.datacenter, "datacenter", "", "`datacenter` of the agent; the default is CONSUL_DATACENTER, then dc1")
			fs.StringVar(&c.partition, "partition", "", "admin `partition` of the agent; the default is that of the task's service or gateway")
			fs.DurationVar(&c.interval, "secrets-interval", 5*time.Minute, "how often to reload secrets from Secrets Manager or SSM Parameter Store")
			fs.Func("retry-join", "`address` of a server to join, or provider=aws …; can be repeated", list(&c.retryJoin))
			fs.Func("config-file", "additional agent configuration `file`, which overrides the generated configuration; can be repeated",
				list(&c.extra))
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if err := taskenv.NoArguments(args); err != nil {
				return err
			}
			if check {
				return agentReady(ctx, env)
			}
			c.secrets = &awsapi.SecretReader{Open: taskenv.OpenAWS}
			if err := c.prepare(ctx, env); err != nil {
				return err
			}
			return c.start(ctx, env)
		},
	}
}

// list returns a flag function that appends each value.
func list(to *[]string) func(string) error {
	return func(value string) error {
		*to = append(*to, value)
		return nil
	}
}

// agentReady is the health check of the container.
func agentReady(ctx context.Context, env *command.Env) error {
	config := api.DefaultConfig()
	config.Address = cmp.Or(env.Getenv("CONSUL_HTTP_ADDR"), config.Address) // lictor dev checks the agents of several tasks
	agent, err := serverlink.NewClient(config)
	if err != nil {
		return err
	}
	leader, err := agent.Status().LeaderWithQueryOptions((&api.QueryOptions{}).WithContext(ctx))
	if err == nil && leader == "" {
		return fmt.Errorf("the agent reports no cluster leader")
	}
	return err
}

// prepare reads secrets, logs in and writes the configuration of the agent.
func (c *clientRun) prepare(ctx context.Context, env *command.Env) error {
	var err error
	if c.Env, err = taskenv.Load(env); err != nil {
		return err
	}
	if c.Config.Dataplane {
		return errs.Errorf(errs.Invalid, "invalid config: cannot start a client agent: %s configures this task to run without one; "+
			"remove that setting or the client container", c.Config.DataplaneSetting())
	}
	token, err := tasktoken.ForAgent(&c.Env, c.method, c.partition)
	if err != nil {
		return err
	}
	ctx, stop := taskenv.UntilTerminated(ctx, env)
	defer stop()
	if err := c.ReadTask(ctx); err != nil {
		return err
	}
	var own *taskmeta.Container
	if err := retry.Do(ctx, c.Log, "unable to get container metadata from ECS", func(ctx context.Context) (err error) {
		own, err = c.Metadata.Container(ctx)
		return err
	}); err != nil {
		return err
	}
	c.ip = cmp.Or(own.IP(), c.Task.NodeIP())
	if err := retry.Do(ctx, c.Log, "failed to read secrets for the client agent", func(ctx context.Context) error {
		_, err := c.readSecrets(ctx)
		return err
	}); err != nil {
		return err
	}
	if err = token.Acquire(ctx); err == nil {
		ofService, _ := c.Config.Scope()
		c.token, c.partition = token.Secret(), cmp.Or(c.partition, ofService, token.Partition())
		err = atomicfile.Write(c.File(agentDefaults), 0o600, false, strings.NewReader(c.agentConfig()))
	}
	if err = cmp.Or(err, ctx.Err()); err != nil && token.Secret() != "" {
		err = errors.Join(err, token.Close(ctx, stopbudget.Removal))
	}
	return err
}

// caFiles has the variables with CA certificates and the file for each. If the name ends in _ARN instead of _PEM, the
// variable has the ARN of a secret.
var caFiles = []struct{ variable, file string }{
	{"CONSUL_CACERT_PEM", rpcCAFile},
	{"CONSUL_HTTPS_CACERT_PEM", httpsCAFile},
}

const gossipVariable = "CONSUL_GOSSIP_ENCRYPTION_KEY"

// readSecrets writes the CA certificates and reads the gossip key. It reports whether a certificate has changed.
func (c *clientRun) readSecrets(ctx context.Context) (changed bool, err error) {
	for _, ca := range caFiles {
		pem, err := c.secret(ctx, ca.variable, strings.TrimSuffix(ca.variable, "_PEM")+"_ARN")
		if err != nil {
			return changed, err
		}
		if pem == "" {
			continue
		}
		text, err := textfile.PEM([]byte(textfile.Trim(pem.Reveal())))
		if err != nil { // a running agent keeps its file
			return changed, errs.Errorf(errs.Invalid, "the secret for %s: %w", ca.variable, err)
		}
		content := string(text) + "\n"
		if old, err := os.ReadFile(c.File(ca.file)); err == nil && string(old) == content {
			continue
		}
		if err := atomicfile.Write(c.File(ca.file), 0o644, false, strings.NewReader(content)); err != nil {
			return changed, err
		}
		changed = true
	}
	c.gossipKey, err = c.secret(ctx, gossipVariable, gossipVariable+"_ARN")
	return changed, err
}

func (c *clientRun) secret(ctx context.Context, variable, byARN string) (logging.Secret, error) {
	if arn := c.Getenv(byARN); arn != "" {
		secret, err := c.secrets.Read(ctx, arn)
		if err != nil {
			return "", fmt.Errorf("%s: %w", byARN, err)
		}
		return secret, nil
	}
	return logging.Secret(c.Getenv(variable)), nil
}

// followsSecrets reports whether a secret is read by ARN and can change while the agent runs.
func (c *clientRun) followsSecrets() bool {
	for _, ca := range caFiles {
		if c.Getenv(strings.TrimSuffix(ca.variable, "_PEM")+"_ARN") != "" {
			return true
		}
	}
	return false
}

// agentConfig returns agent-defaults.hcl as in the documentation.
func (c *clientRun) agentConfig() string {
	datacenter := c.datacenter
	for _, or := range []string{c.Getenv("CONSUL_DATACENTER"), "dc1"} {
		if datacenter == "" {
			datacenter = or
		}
	}
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("addresses = {\n  dns = \"127.0.0.1\"\n  grpc = \"127.0.0.1\"\n  http = \"127.0.0.1\"\n}")
	line("advertise_addr = %q", c.ip)
	if ipv6 := registration.SecondAddress(c.Config, c.Task); ipv6 != "" {
		line("advertise_addr_ipv6 = %q", ipv6)
	}
	line("advertise_reconnect_timeout = \"15m\"")
	line("client_addr = \"0.0.0.0\"")
	line("datacenter = %q", datacenter)
	line("node_name = %q", c.Task.ID()) // same value as session_name in the login
	line("enable_central_service_config = true")
	line("leave_on_terminate = true")
	line("ports {\n  grpc = 8502\n}")
	if len(c.retryJoin) > 0 {
		quoted := make([]string, len(c.retryJoin))
		for i, addr := range c.retryJoin {
			quoted[i] = fmt.Sprintf("%q", addr)
		}
		line("retry_join = [%s]", strings.Join(quoted, ", "))
	}
	if c.gossipKey != "" {
		line("encrypt = %q", strings.TrimSpace(c.gossipKey.Reveal()))
	}
	if _, err := os.Stat(c.File(rpcCAFile)); err == nil {
		line("auto_encrypt = {\n  tls = true\n  ip_san = [%q]\n}", c.ip)
		line("tls {\n  defaults {\n    ca_file = %q\n    verify_outgoing = true\n  }\n}", c.File(rpcCAFile))
	}
	if c.token != "" {
		line("acl {\n  enabled = true\n  default_policy = \"deny\"\n  down_policy = \"async-cache\"\n  tokens {\n    agent = %q\n  }\n}", c.token.Reveal())
	}
	if c.partition != "" {
		line("partition = %q", c.partition)
	}
	return b.String()
}

// start replaces the process with the agent, or runs the agent as a child process if secrets can change.
func (c *clientRun) start(ctx context.Context, env *command.Env) error {
	binary, err := exec.LookPath("consul")
	if err != nil {
		return err
	}
	args := []string{"consul", "agent", "-data-dir", c.File(agentData), "-config-file", c.File(agentDefaults)}
	for _, file := range c.extra {
		args = append(args, "-config-file", file)
	}
	if !c.followsSecrets() {
		return syscall.Exec(binary, args, os.Environ())
	}
	child := exec.Command(binary, args[1:]...)
	child.Stdout, child.Stderr = env.RawOut(), env.Err
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	following, stop := context.WithCancel(ctx)
	defer stop()
	go c.follow(following, child)
	return entrypoint.Run(ctx, child, env.Signals, c.Log)
}

// follow reads the secrets at intervals. After a change of a CA certificate it reloads the agent. A new gossip key is
// used at the next start; the running agent receives it from the servers.
func (c *clientRun) follow(ctx context.Context, child *exec.Cmd) {
	for backoff.For(ctx, c.interval) {
		changed, err := c.readSecrets(ctx)
		if err != nil && ctx.Err() == nil {
			c.Log.Error("failed to read secrets again; the client agent keeps running, and the read is retried", logging.Err, err)
		}
		if changed && child.Process != nil {
			c.Log.Info("CA certificate changed; reloading the agent")
			_ = child.Process.Signal(syscall.SIGHUP) // fails if the agent has ended
		}
	}
}
