package dev

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/uilink"
	"github.com/lictor/lictor/internal/model/demo"
)

// createTasks prepares the tasks as the tour does, without its checks.
func (w *world) createTasks(ctx context.Context) error {
	if err := w.setUp(ctx); err != nil {
		return err
	}
	w.report.section("Three ECS tasks, web, api and shop")
	err := w.report.do(ctx,
		step{"register the ECS cluster's node", w.registerClusterNode},
		step{"task-definition -kind sidecar", w.defineServices},
		step{"task-definition -kind client", w.defineShop},
		w.commandStep("consul intention create", "web and shop may call api",
			[]string{"intention", "create", "-partition", demoPartition, webName, apiName},
			[]string{"intention", "create", "-partition", demoPartition, "default/shop", apiName},
		),
	)
	if err != nil {
		return err
	}
	if err := w.runContainers(ctx); err != nil {
		return err
	}
	return w.runPeer(ctx)
}

// serveLink prints a link that logs a browser in. Scripts take the texts of printAccess and printInstructions, and the web UI's own
// address, as the sign that the demo is ready, so this has none of them.
func (w *world) serveLink() (stop func(), err error) {
	w.link, stop, err = uilink.Serve(uilink.Config{
		UI: w.webUI(), Query: pageQuery, Token: w.management,
		Advice: "Log in at " + w.page() + " with the token that lictor dev prints.",
	})
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(w.opts.Out, "\n"+linkLine+"The tasks appear there as they start.\n", w.link)
	return stop, nil
}

const linkLine = "Open the demo, logged in: %s\n"

// printAccess writes the operator's environment. Before the tour or the user's tasks, it prints the web UI's address and a token.
func (w *world) printAccess() error {
	if err := w.writeEnv("env", append(w.terminal(), w.rootsEnv...)); err != nil {
		return err
	}
	next := "The tour starts now; the web UI shows the failures that it provokes."
	if len(w.own) > 0 {
		next = "Starting your tasks."
	} else if w.opts.NoTour {
		return nil // printInstructions has them, when the page has something to show
	}
	_, err := fmt.Fprintf(w.opts.Out, access, w.page(), w.management.Reveal(), shellquote.Command(".", w.file("env")), next)
	return err
}

// page returns the address of the web page.
func (w *world) page() string { return w.webUI() + pageQuery }

func (w *world) webUI() string { return "http://" + loopback(w.servers[0].http) + "/ui/" }

const pageQuery = "?partition=" + demoPartition

const access = `
Web UI:                        %s
Token to log in with:          %s
Commands in another terminal:  %s

%s Ctrl-C stops everything.
`

// printInstructions prints commands to try. It writes further commands to a file, and the environment of a task to another.
func (w *world) printInstructions() error {
	t, err := w.startTask("consul-ecs/web")
	if err != nil {
		return err
	}
	taskEnv := append(t.env, "TASK_ID="+t.ID, "CLUSTER_ARN="+clusterARN)
	if err := w.writeEnv("task.env", taskEnv); err != nil {
		return err
	}
	web, operator, login := w.services[0], shellquote.Command(".", w.file("env")), w.login(t, clientMethod, w.file("client-token"))
	more := fmt.Appendf(nil, more,
		w.https(), loopback(w.servers[0].http), loopback(w.servers[0].dns), w.management.Reveal(), w.dir, w.logOf(w.servers[0]),
		operator,
		web.application(), web.toUpstream(), w.shop.application(),
		restartDelay, shellquote.Command(w.pidFile(w.servers[len(w.servers)-1])),
		shellquote.Command(".", w.file("task.env")),
		shellquote.Command(append([]string{"consul"}, login...)...),
		shellquote.Command("consul", "acl", "token", "read", "-self", "-token-file", w.file("client-token")),
		shellquote.Command("consul", "logout", "-token-file", w.file("client-token")),
		shellquote.Command(".", w.file("people.env")),
		account, emptyPartition, demoNamespace)
	if err := os.WriteFile(w.file("try.txt"), more, 0o600); err != nil {
		return err
	}
	containers := ""
	if w.containers != nil {
		containers = stopContainer
	}
	if w.peer != nil {
		containers += w.peer.instructions()
	}
	_, err = fmt.Fprintf(w.opts.Out, instructions,
		w.page(), w.management.Reveal(), w.link, operator, web.application(), containers, w.file("try.txt"))
	return err
}

// writeEnv writes NAME=value pairs to a file for the source command of a shell. The file also adds the commands to
// PATH.
func (w *world) writeEnv(name string, pairs []string) error {
	var text strings.Builder
	fmt.Fprintf(&text, "export PATH=%s:\"$PATH\"\n", shellquote.Command(w.tools.bin))
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		fmt.Fprintf(&text, "export %s=%s\n", name, shellquote.Command(value))
	}
	return os.WriteFile(w.file(name), []byte(text.String()), 0o600)
}

const instructions = `
See it in a browser: %s
The token to log in with: %s
` + linkLine + `
In another terminal, set up the operator's environment:
  %s

1. Have web call api, through both proxies:
  curl http://%s/api
2. Break api with "hang" or "errors", or "deploy" a bad revision. See the web UI:
  consul kv put ` + demo.FaultKey + ` hang
3. Repair it:
  consul kv put ` + demo.FaultKey + ` none
%s
Ctrl-C stops everything. "lictor dev -once" runs a tour of logins, intentions
and certificates. More to try, and all addresses: %s
`

const stopContainer = `4. Stop a container: the task stops, as on ECS, and its service starts a replacement:
  docker stop $(docker ps --quiet --filter name=ecs-orders-orders)
`

const more = `lictor dev keeps three tasks running: web, api, and shop, which has a client agent.

  HTTPS             https://%s
  HTTP              http://%s
  DNS               %s, for names such as web.service.team-1.ns.demo.ap.dc1.dc.consul
  management token  %s
  files             %s
  server log        %s

In another terminal, set up the operator's environment:
  %s
  consul catalog services
  consul catalog services -namespace team-1
  consul acl auth-method list
  consul acl token list

An intention allows or denies calls from web to api; a change takes effect within a second:
  consul intention create -replace -deny team-1/web default/api
  consul intention create -replace -allow team-1/web default/api
  consul intention list
Call api through web's application, or directly through the upstream listener of web's sidecar:
  curl http://%s/api
  curl http://%s

Rotate the mesh CA's root while the tasks run; change 384 to 256 to rotate it again:
  consul connect ca get-config
  echo '{"Provider": "consul", "Config": {"PrivateKeyBits": 384}}' | consul connect ca set-config -config-file -
  curl --cacert "$CONSUL_CACERT" "$CONSUL_HTTP_ADDR/v1/connect/ca/roots?pretty"

shop has a client agent, and calls api too:
  curl http://%s/api

A server that is killed restarts after %v; if it is the leader, another one takes over:
  consul operator raft list-peers
  kill -9 "$(cat %s)"

Log in like a task, with the credentials of role consul-ecs/web:
  %s
  %s
  %s
  %s

Log in like a person, with the AWS profile viewer, developer, operator, team-1, admin or guest. people.hcl maps their roles:
  %s
  lictor login -profile operator
  consul acl token read -self
  lictor logout

The commands in Consul's guide for ECS work as written: use %s for <ACCOUNT>, %s for
<partition-name> (its namespace %s exists); -partition default is empty too.
`
