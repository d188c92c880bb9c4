package ecsserver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"

	"github.com/lictor/lictor/internal/cluster/backup"
	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/lib/uuid"
)

const planeDetails = `The server keeps its data on the task's own disk. It joins the servers that its S3 bucket lists, or starts a
new cluster, and leaves at SIGTERM. The leader saves each write in the bucket before it responds, and does the
work of consul-ecs controller. If a majority of the servers has stopped for good, the remaining tasks
recover the cluster.

The command reads these variables:

  LICTOR_CONTROL_PLANE  the server's settings
  LICTOR_CLUSTER        the value of the tag that lets a task role log in
  LICTOR_ROLES          a list of further task roles that may log in
  LICTOR_ACCESS         the people and controllers who may log in, and whether logins are strict
  LICTOR_MESH_CA_KEY    the KMS key for the certificate authority of a new mesh`

// PlaneCommand returns lictor ecs-control-plane.
func PlaneCommand() *command.Command {
	var check, audit bool
	return &command.Command{
		Name:  "ecs-control-plane",
		Short: "Run a Lictor server in a task of the control plane's ECS service",
		Long: `The module deploy/terraform/control-plane starts and configures this command. You do not need to run it
yourself.`,
		Details: planeDetails,
		Flags: func(fs *flag.FlagSet) {
			fs.BoolVar(&check, "check", false,
				"Run as a health check: exit with 0 if this task's server is running and has joined the other servers")
			fs.BoolVar(&audit, "audit", false,
				"Print the audit events of this task's server, so that a second container can send them to its log group")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if err := command.NoArguments(args); err != nil {
				return err
			}
			config, err := parsePlaneConfig(env.Getenv(PlaneVariable))
			if err != nil {
				return fmt.Errorf("%s: %w", PlaneVariable, err)
			}
			if check {
				return checkHeartbeat(config.FilesDir, time.Now())
			}
			ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, os.Interrupt)
			defer stop()
			if audit {
				return printAudit(ctx, config.AuditDir, env)
			}
			config.defaultToKMS(env.Getenv(MeshCAKeyVariable))
			redirectAudit(config.Agent, config.AuditDir)
			p, err := newPlane(ctx, config, env)
			if err != nil {
				return err
			}
			return p.run(ctx)
		},
	}
}

// decodeConfig decodes an environment variable that the Terraform module has set.
func decodeConfig(text string, config any) error {
	if text == "" {
		return errors.New("the environment variable is not set: run this command only in ECS tasks created by " +
			"the Terraform module deploy/terraform/control-plane")
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	decoder.UseNumber()
	if err := decoder.Decode(config); err != nil {
		return fmt.Errorf("%w; use an image and a Terraform module from the same release", err)
	}
	return nil
}

func parsePlaneConfig(text string) (*PlaneConfig, error) {
	var c PlaneConfig
	if err := decodeConfig(text, &c); err != nil {
		return nil, err
	}
	if len(c.Join) > 0 { // ignoring it could start a second, empty cluster under the same DNS name
		return nil, errors.New("move_from is set: finish the move from the module servers with the modules and images of 0.7.0, " +
			"and then upgrade")
	}
	if c.DataDir == "" || c.FilesDir == "" || c.Bucket == "" || c.Secrets.ManagementToken == "" {
		return nil, errors.New("a required field is missing (DataDir, FilesDir, Bucket or Secrets); " +
			"use an image and a Terraform module from the same release")
	}
	if min(c.BackupDays, c.Timers.SnapshotSeconds, c.Timers.StatusSeconds, c.Timers.MissingSeconds) < 0 {
		return nil, errors.New("BackupDays and Timers cannot be negative")
	}
	for _, setting := range []string{"bootstrap", "bootstrap_expect", "retry_join", "start_join", "control_plane_bucket"} {
		if c.Agent[setting] != nil || c.Overlay[setting] != nil {
			return nil, fmt.Errorf("remove %s from the agent's configuration: the bucket records the cluster", setting)
		}
	}
	c.BackupDays = cmp.Or(c.BackupDays, 30)
	return &c, nil
}

// seconds returns a field of PlaneConfig.Timers, or its default.
func seconds(n int, otherwise time.Duration) time.Duration {
	return cmp.Or(time.Duration(n)*time.Second, otherwise)
}

func newPlane(ctx context.Context, config *PlaneConfig, env *command.Env) (*plane, error) {
	access, err := parseAccess(env.Getenv(AccessVariable))
	if err == nil {
		err = validateLogins(config.Controller, access)
	}
	if err != nil {
		return nil, err
	}
	trust, err := readTrust(len(config.Controller)+len(access.Controllers) > 0, env.Getenv)
	if err != nil {
		return nil, err
	}
	task, err := readTask(ctx, env)
	if err != nil {
		return nil, err
	}
	cluster, err := task.ClusterARN()
	if err != nil {
		return nil, err
	}
	region, err := task.Region()
	if err != nil {
		return nil, err
	}
	aws, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithRegion(region))
	if err != nil {
		return nil, err
	}
	ecs, err := awsapi.NewECS(ctx, aws, "")
	if err != nil {
		return nil, err
	}
	data, err := backup.OpenBucket(ctx, region, config.Bucket, config.DataDir)
	if err != nil {
		return nil, err
	}
	node, recoveryToken, ownToken := "server-"+task.ID(), logging.Secret(uuid.New()), logging.Secret(uuid.New())
	own := object{
		"node_name": node, "advertise_addr": task.NodeIP(), "leave_on_terminate": false,
		"acl": object{"tokens": object{"agent_recovery": string(recoveryToken), "control_plane": string(ownToken)}},
		// Without a third voter there is no failure to tolerate, and one that is only cut off may return.
		"autopilot": object{"min_quorum": 3},
		"data_dir":  config.DataDir, // for consul validate; each run has a directory below it
	}
	p := &plane{
		config: config, trust: trust, access: access, address: task.NodeIP(), recoveryToken: recoveryToken,
		tasks: &tasks{
			ecs: ecs, self: task.TaskARN, cluster: cluster, family: task.Family,
			missingAge: seconds(config.Timers.MissingSeconds, missingAge),
		},
		bucket: &bucket{data},
		agent: &agent{
			node: node, ownToken: ownToken, filesDir: config.FilesDir, layers: [3]object{config.Agent, config.Overlay, own},
			out: env.Out, log: logging.Named(slog.New(slog.NewTextHandler(env.Err, nil)), "ecs-control-plane"),
			secrets: &secrets{
				arns: config.Secrets, managed: config.CreateSecrets,
				names:  serverNames(node, config.Datacenter, config.DNSName, config.Overlay),
				client: secretsmanager.NewFromConfig(aws), now: time.Now,
			},
		},
	}
	return p, p.openClient()
}

// readTask returns the task's metadata, which may not be available in the first seconds of a task.
func readTask(ctx context.Context, env *command.Env) (task *taskmeta.Task, err error) {
	metadata, err := taskmeta.FromEnv(env.Getenv)
	if err != nil {
		return nil, err
	}
	canceled := pollFor(ctx, 30*time.Second, func() (bool, error) {
		if task, err = metadata.Task(ctx); err == nil && task.NodeIP() == "127.0.0.1" {
			err = errors.New("the task's metadata has no address: the task needs the network mode awsvpc")
		}
		return err == nil, nil
	})
	return task, cmp.Or(err, canceled)
}
