package controller

import (
	"context"
	"errors"
	"flag"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/deploymentwatch"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/serverlink"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// reconcileInterval is the interval for deleting tokens of stopped tasks.
const reconcileInterval = 10 * time.Second

// deniedTimeout is the time for which the controller retries denied requests. Then the controller exits, and ECS starts
// a new task with the current value of the token's secret. Restarted servers have no tokens before the election of a
// leader.
const deniedTimeout = time.Minute

// controller runs the commands acl-controller and controller. The latter has a configuration file. It creates the auth
// methods, rules and policies for the logins of tasks, and deletes tokens and services of tasks that stopped without a
// logout.
type controller struct {
	taskenv.Env
	consul     *api.Client
	login      *tasktoken.IAM // nil with a management token; see call
	tasks      taskLister     // nil for Embedded.OnlySetUp
	interval   time.Duration
	denied     time.Duration // deniedTimeout; shorter in tests
	clusterARN string
	rolePath   string // path of the trusted IAM roles, without leading and trailing slash; "" trusts all
	partition  string // "" without partitions

	// removed describes the grants that an admin has removed, as they were last logged.
	removed     []string
	formerPaths *aclsetup.FormerPaths

	nodeAddress string           // of the ECS cluster's node in the catalog
	logins      *aclsetup.Logins // nil unless embedded
	taskRoles   aclsetup.TaskRoles
	onApply     func(error) // see Embedded

	reported  time.Time           // of the last report
	noReports bool                // the servers are Consul's, which have no route for reports
	failures  []ecsstatus.Failure // the last that were read

	addresses       addressLister // nil for Embedded.OnlySetUp
	addressesWanted bool          // by the servers

	deployments *deploymentwatch.Watcher // nil for Embedded.OnlySetUp
	registered  atomic.Pointer[[]string] // sorted IDs of the tasks that the servers know; see isRegistered
}

func ACLCommand() *command.Command {
	c := &controller{interval: reconcileInterval, denied: deniedTimeout}
	var partitions bool
	var level string
	return &command.Command{
		Name:  "acl-controller",
		Short: "Set up auth methods and binding rules, and delete the tokens of stopped tasks",
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&c.rolePath, "iam-role-path", "", "allow only IAM roles under this `path` to log in; if empty, all roles of the account")
			fs.BoolVar(&partitions, "partitions-enabled", false, "use admin partitions and namespaces")
			fs.StringVar(&c.partition, "partition", "", "admin `partition` of the tasks; if empty, the default partition")
			fs.StringVar(&level, "log-level", "INFO", "log `level`")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) (err error) {
			if err := taskenv.NoArguments(args); err != nil {
				return err
			}
			switch {
			case c.partition != "" && !partitions:
				return errors.New("partition flag provided without partitions-enabled flag: add -partitions-enabled, or remove -partition")
			case partitions && c.partition == "":
				c.partition = "default"
			}
			c.rolePath, c.Getenv = strings.Trim(c.rolePath, "/"), env.Getenv
			if c.Log, err = taskenv.NewLog(env, level); err != nil {
				return err
			}
			return c.control(ctx, env)
		},
	}
}

// control creates and maintains the objects for tasks until SIGTERM, with retries while the servers are unreachable.
func (c *controller) control(ctx context.Context, env *command.Env) error {
	ctx, stop := taskenv.UntilTerminated(ctx, env)
	defer stop()
	trust, err := taskrole.FromEnv(env.Getenv)
	if err == nil && c.logsIn() {
		err = c.checkLogin(trust)
	}
	if err != nil {
		return err
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	if c.logsIn() {
		return c.runLoggedIn(ctx)
	}
	c.taskRoles = aclsetup.TaskRoles{Owner: aclsetup.TokenOwner(c.clusterARN), Trust: withCluster(trust, c.clusterARN, c.rolePath)}
	if c.Config == nil { // both commands can run in one ECS cluster
		c.taskRoles.Owner = "acl-" + c.taskRoles.Owner
	}
	return c.setUpAndRun(ctx)
}

func (c *controller) setUpAndRun(ctx context.Context) error {
	if err := c.setUpFirst(ctx); err != nil && ctx.Err() == nil {
		return err
	}
	c.warnOfNamespaceRule(ctx)
	if err := c.applied(c.syncMethods(ctx)); err != nil && ctx.Err() == nil {
		c.Log.Error("the auth method is not up to date; retrying", logging.Err, err)
	}
	c.run(ctx)
	return nil
}

// syncMethods applies the settings that follow setUp, and checks that tasks can log in. An error of the check comes first, since it
// has a repair and a report is cut short.
func (c *controller) syncMethods(ctx context.Context) error {
	err := errors.Join(c.syncTaskRoles(ctx), c.syncLogins(ctx), c.removeFormerPaths(ctx), c.recordEdits(ctx))
	return errors.Join(c.checkRemoved(ctx), err)
}

// command returns the name of the command that c runs, or that it stands for.
func (c *controller) command() string {
	if c.Config == nil {
		return "acl-controller"
	}
	return "controller"
}

// applied passes the result of applying the settings to onApply, and returns it.
func (c *controller) applied(err error) error {
	if c.onApply != nil {
		c.onApply(err)
	}
	return err
}

// setUpFirst repeats setUp until success, or until the servers have denied all requests for c.denied.
func (c *controller) setUpFirst(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var since time.Time
	return retry.Do(ctx, c.Log, "failed to set up ACLs", func(ctx context.Context) error {
		err := c.setUp(ctx)
		if err == nil && c.Config != nil {
			err = c.registerNode(ctx)
		}
		if err != nil {
			err = c.applied(err)
		}
		if retry.ClassOf(err) != retry.Refused {
			since = time.Time{}
			return err
		}
		if since.IsZero() {
			since = time.Now()
		}
		if time.Since(since) >= c.denied {
			end()
		}
		return err
	})
}

// connect reads the metadata of the controller's task and creates the clients for AWS and Consul.
func (c *controller) connect(ctx context.Context) error {
	if err := c.ReadTask(ctx); err != nil {
		return err
	}
	c.nodeAddress = c.Task.NodeIP()
	var err error
	if c.clusterARN, err = c.Task.ClusterARN(); err != nil {
		return err
	}
	region, err := c.Region()
	if err != nil {
		return err
	}
	if err = c.openAWS(ctx, region); err != nil {
		return err
	}
	if c.Config != nil {
		c.consul, err = serverlink.ServerClient(c.Config, c.Token())
		return err
	}
	config := aclsetup.Config()
	if pem := c.Getenv("CONSUL_CACERT_PEM"); pem != "" {
		config.TLSConfig.CAPem = []byte(pem)
	}
	c.consul, err = serverlink.NewClient(config)
	return err
}

func (c *controller) apply(ctx context.Context, plan []aclsetup.Change) error {
	return aclsetup.Apply(ctx, plan, func(change aclsetup.Change) { c.Log.Info("applied ACL change", "change", change.String()) })
}

// run deletes tokens and services of stopped tasks and maintains the objects for logins, until ctx is done.
// Deployments have a loop of their own, so that neither work delays the other.
func (c *controller) run(ctx context.Context) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	if c.deployments != nil {
		watcher.Go(func() { c.deployments.Run(ctx) })
	}

	c.reportSidecars(ctx) // calls from laptops wait for it, and the controller of managed servers starts with each leader
	pause, wait := retry.Backoffs[retry.Throttled], c.interval
	for backoff.For(ctx, wait) {
		wait = c.interval
		switch err := c.round(ctx); {
		case err == nil:
			pause.Reset()
		case retry.ClassOf(err) == retry.Throttled:
			wait += pause.Next()
		}
	}
}

// round does the controller's work once, and logs its error.
func (c *controller) round(ctx context.Context) (err error) {
	if c.login == nil {
		err = errors.Join(c.setUp(ctx), c.restoreNode(ctx))
		err = c.applied(errors.Join(c.syncMethods(ctx), err))
	}
	if c.tasks != nil {
		err = errors.Join(err, c.reconcile(ctx))
		c.reportSidecars(ctx)
		c.report(ctx, err)
	}
	if err != nil && ctx.Err() == nil {
		c.Log.Error("error during reconcile; cleanup of stopped tasks or ACL setup is incomplete and will be retried", logging.Err, err)
	}
	return err
}
