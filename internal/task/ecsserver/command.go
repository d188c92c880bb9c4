// Package ecsserver has the first process of a server's task on ECS: lictor ecs-control-plane for deploy/terraform/control-plane
// (the files plane*.go, decision 96), and lictor ecs-server for deploy/terraform/servers (decision 55).
package ecsserver

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	localAPI  = "http://127.0.0.1:8500"
	readyFile = "ready" // in FilesDir, from when the server has found its cluster until it stops
)

const serverDetails = `The command first creates missing secrets. It waits until the server of the previous task can stop safely,
and takes over that server's data directory. Then it runs the server and the snapshot agent.

It also renews certificates, restores a backup into new servers, and prints the metrics for the alarms.`

// Command returns lictor ecs-server.
func Command() *command.Command {
	var check bool
	return &command.Command{
		Name:  "ecs-server",
		Short: "Run a Lictor server in a task of the Terraform module \"servers\"",
		Long: `The module deploy/terraform/servers starts this command, and configures it with the variable ` + ConfigVariable + `.
You do not need to run it yourself.`,
		Details: serverDetails,
		Flags: func(fs *flag.FlagSet) {
			fs.BoolVar(&check, "check", false,
				"Run as a health check: exit with 0 if this task's server is running and has joined the other servers")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if err := command.NoArguments(args); err != nil {
				return err
			}
			config, err := parseConfig(env.Getenv(ConfigVariable))
			if err != nil {
				return fmt.Errorf("%s: %w", ConfigVariable, err)
			}
			if check {
				return checkHealth(ctx, config)
			}
			ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, os.Interrupt)
			defer stop()
			aws, err := awsconfig.LoadDefaultConfig(ctx)
			if err != nil {
				return err
			}
			s := &server{
				config: config, backups: &backups{client: s3.NewFromConfig(aws), bucket: config.Bucket},
				agent: &agent{
					node: config.Node, filesDir: config.FilesDir,
					layers: [3]object{config.Agent, config.Overlay, {"node_name": config.Node, "data_dir": config.DataDir}},
					out:    env.Out, log: logging.Named(slog.New(slog.NewTextHandler(env.Err, nil)), "ecs-server"),
					secrets: &secrets{
						arns: config.Secrets, managed: config.CreateSecrets, lock: filepath.Join(config.SharedDir, "secrets.lock"),
						names:  serverNames(config.Node, config.Datacenter, config.DNSName, config.Overlay),
						client: secretsmanager.NewFromConfig(aws), now: time.Now,
					},
				},
			}
			if err := s.run(ctx); ctx.Err() == nil {
				return err
			}
			return nil
		},
	}
}

// decodeConfig decodes the environment variable that a Terraform module has set.
func decodeConfig(text, module string, config any) error {
	if text == "" {
		return errors.New("the environment variable is not set: run this command only in ECS tasks created by " +
			"the Terraform module deploy/terraform/" + module)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	if err := decoder.Decode(config); err != nil {
		return fmt.Errorf("%w; use an image and a Terraform module from the same release", err)
	}
	return nil
}

func parseConfig(text string) (*Config, error) {
	var c Config
	if err := decodeConfig(text, "servers", &c); err != nil {
		return nil, err
	}
	if c.Node == "" || c.DataDir == "" || c.SharedDir == "" || c.FilesDir == "" || c.Bucket == "" || c.Servers < 1 || c.BackupMinutes < 1 {
		return nil, errors.New("a required field is missing (Node, DataDir, SharedDir, FilesDir, Bucket, Servers or BackupMinutes); " +
			"use an image and a Terraform module from the same release")
	}
	return &c, nil
}

// checkHealth passes without a leader once the server has found its cluster: else ECS would stop the survivors of an outage.
func checkHealth(ctx context.Context, c *Config) error {
	if _, err := os.Stat(filepath.Join(c.FilesDir, readyFile)); err != nil {
		return fmt.Errorf("%s has not joined its cluster yet, or another task holds its data directory", c.Node)
	}
	return agentResponds(ctx)
}

// agentResponds returns nil for any response of the local agent, with or without a leader.
func agentResponds(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, localAPI+"/v1/status/ready", nil)
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	return res.Body.Close()
}
