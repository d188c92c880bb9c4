package dev

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/ca"
)

const certificateTTL = 90 * 24 * time.Hour

// start starts the local AWS and the servers.
func (w *world) start(ctx context.Context) error {
	var err error
	if w.tools, err = newTools(w.file("bin")); err != nil {
		return err
	}
	if w.envoy, err = w.tools.linkEnvoy(w.opts.Envoy); err != nil {
		return fmt.Errorf("-envoy: %w", err)
	}
	if err := w.planServers(); err != nil {
		return err
	}
	title := "three servers form a cluster"
	switch len(w.servers) {
	case 1:
		title = "one server"
	case 5:
		title = "five servers form a cluster"
	}
	w.report.section("Starting the AWS emulator and the servers")
	return w.report.do(ctx,
		step{"start the STS and IAM emulator", w.startAWS},
		step{"create certificates and a gossip key", w.makeSecrets},
		step{title, w.startServers},
	)
}

// startAWS starts the local AWS. It has to run until all tasks have stopped.
func (w *world) startAWS(ctx context.Context) (string, error) {
	var err error
	fixture := awslocal.Demo()
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, peopleRoles()...)
	fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, machineRole())
	for _, t := range w.own {
		fixture.Accounts[0].Roles = append(fixture.Accounts[0].Roles, awslocal.DemoServiceRole(t.role(), t.name))
	}
	for i := range fixture.Accounts[0].Roles {
		if trust := &fixture.Accounts[0].Roles[i].Trust; len(trust.Service) > 0 {
			trust.AWS = nil // lictor doctor warns of task roles that users can assume
		}
	}
	if w.aws, err = awslocal.New(fixture, awslocal.Options{}); err != nil {
		return "", err
	}
	w.rootsEnv = w.createRoots()
	if err := w.aws.Start(context.WithoutCancel(ctx), "127.0.0.1:0"); err != nil {
		return "", err
	}
	return w.aws.URL(), nil
}

// makeSecrets creates the certificates and the gossip key, as consul tls and consul keygen do.
func (w *world) makeSecrets(context.Context) (string, error) {
	w.gossipKey, w.management = agentproc.NewGossipKey(), logging.Secret(uuid.New())
	authority, err := ca.NewAgentCA(time.Now(), certificateTTL)
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(w.caFile(), authority.Cert, 0o644); err != nil {
		return "", err
	}
	for _, n := range w.servers {
		files := w.filesOf(n)
		if err := files.WriteCertificate(authority, ca.ServerNames{Node: n.name, Datacenter: w.datacenter}, certificateTTL); err != nil {
			return "", err
		}
	}
	return "issued for server.dc1.consul", nil
}

func (w *world) filesOf(n *node) agentproc.Files {
	return agentproc.Files{
		Config: w.file(n.name + ".hcl"), Data: w.file("data-" + n.name), CA: w.caFile(),
		Cert: w.file(n.name + ".pem"), Key: w.file(n.name + "-key.pem"),
	}
}

// joinAddrs returns the addresses for retry_join.
func (w *world) joinAddrs() (addrs []string) {
	for _, n := range w.servers {
		addrs = append(addrs, loopback(n.serf))
	}
	return addrs
}

// awsEndpoints returns environment variables with the endpoints of the local AWS.
func (w *world) awsEndpoints() []string {
	return []string{"AWS_ENDPOINT_URL_STS=" + w.aws.URL(), "AWS_ENDPOINT_URL_IAM=" + w.aws.URL()}
}

// https returns the HTTPS address of the first server.
func (w *world) https() string { return loopback(w.servers[0].https) }

// operator returns the environment of the operator's commands.
func (w *world) operator() []string {
	return []string{
		"CONSUL_HTTP_ADDR=https://" + w.https(),
		"CONSUL_CACERT=" + w.caFile(),
		"CONSUL_HTTP_TOKEN=" + w.management.Reveal(),
	}
}

// terminal returns the environment of the user's terminal. Commands use the same partition as the web page, and an agent in it.
func (w *world) terminal() []string {
	env := append(w.operator(), "CONSUL_PARTITION="+demoPartition)
	env[0] = "CONSUL_HTTP_ADDR=http://" + loopback(w.clientPort)
	return env
}
