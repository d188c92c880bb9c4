// Package collect makes all requests of lictor doctor, also for -move and -security. It judges nothing: a failure is a fact too.
// To add a check, give it a name and its facts in package facts, a line in steps, and a rule in package rules.
package collect

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// AllTasks is the factor for the timeout of checks that read all tasks: AWS returns about twenty definitions or roles a second.
const AllTasks = 12

// Config is the input of a Collector.
type Config struct {
	facts.Options
	Getenv func(string) string
	Now    func() time.Time

	Conn          lictor.Conn
	AgentAddr     string
	Credentials   facts.Read[aws.Config]
	Certificates  []string // files
	GossipKeyFile string
	Timeout       time.Duration // of each check
}

// Collector has the clients, and the facts that they have read so far.
type Collector struct {
	Servers *Endpoint // nil if the settings are invalid
	AWS     *Account  // nil without credentials
	Facts   *facts.Facts

	config Config
	agent  *Endpoint // nil without an agent
}

// New returns a Collector that has read nothing.
func New(config Config) *Collector {
	return &Collector{config: config, Facts: &facts.Facts{Options: config.Options, Left: map[facts.Check]int{}}}
}

// step reads the facts of a check that earlier steps have not read.
type step struct {
	check   facts.Check
	read    func(*Collector, context.Context)
	outside bool // only on a workstation: a task may not read other tasks
}

var steps = []step{
	{check: facts.CheckTask, read: (*Collector).readOwn},
	{check: facts.CheckServers, read: (*Collector).readServers},
	{check: facts.CheckAgent, read: (*Collector).readAgent},
	{check: facts.CheckCredentials, read: (*Collector).readCredentials},
	{check: facts.CheckClock, read: (*Collector).readClocks},
	{check: facts.CheckECS, read: (*Collector).readECS, outside: true},
	{check: facts.CheckRole, read: (*Collector).readRoles},
	{check: facts.CheckTags, read: (*Collector).readTags},
	{check: facts.CheckSecrets, read: (*Collector).readSecrets, outside: true},
	{check: facts.CheckNetwork, read: (*Collector).readNetwork, outside: true},
	{check: facts.CheckSettings, read: (*Collector).readSettings, outside: true},
	{check: facts.CheckCertificates, read: (*Collector).readCertificates},
	{check: facts.CheckDataplanes, read: ifServersUp((*Collector).readGRPC)},
	{check: facts.CheckGossipKey, read: (*Collector).readGossipKey},
	{check: facts.CheckMethods, read: ifServersUp((*Collector).readMethods)},
	{check: facts.CheckIssuers, read: ifServersUp((*Collector).testIssuers)},
	{check: facts.CheckLogin, read: ifServersUp((*Collector).testLogins)},
	{check: facts.CheckServices, read: ifServersUp((*Collector).readServices), outside: true},
	{check: facts.CheckTokens, read: inEachPartition((*Collector).readTokens)},
	{check: facts.CheckAutopilot, read: ifServersUp((*Collector).readHealth)},
	{check: facts.CheckEntries, read: inEachPartition((*Collector).readEntries)},
	{check: facts.CheckNames, read: inEachPartition((*Collector).readNames)},
	{check: facts.CheckAlarms, read: (*Collector).readAlarms, outside: true},
	{check: facts.CheckAttention, read: inEachPartition((*Collector).readAttention)},
}

func ifServersUp(read func(*Collector, context.Context)) func(*Collector, context.Context) {
	return func(c *Collector, ctx context.Context) {
		if c.Facts.Servers.Up() {
			read(c, ctx)
		}
	}
}

func inEachPartition(read func(*Collector, context.Context, *facts.Partition)) func(*Collector, context.Context) {
	return func(c *Collector, ctx context.Context) {
		for _, p := range c.Facts.Partitions.Checked {
			read(c, ctx, p)
		}
	}
}

// Checks returns the checks that apply to this machine, in the order in which they have to be read.
func (c *Collector) Checks() (checks []facts.Check) {
	inTask := c.config.Getenv(taskmeta.EnvironmentVariable) != "" || c.config.Getenv(ecsconfig.EnvironmentVariable) != ""
	for _, s := range steps {
		if !s.outside || !inTask {
			checks = append(checks, s.check)
		}
	}
	return checks
}

// Read adds the facts of a check, within its timeout.
func (c *Collector) Read(ctx context.Context, check facts.Check) {
	s := steps[slices.IndexFunc(steps, func(s step) bool { return s.check == check })]
	timeout := c.config.Timeout * time.Duration(max(1, len(c.Facts.Partitions.Checked)))
	if s.outside || len(c.Facts.ECS.Deployments) > 0 {
		timeout *= AllTasks
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	s.read(c, ctx)
	c.Facts.Checks = append(c.Facts.Checks, check)
	c.Facts.Now = c.config.Now()
}

// deployments yields the deployments until the check times out, and records how many are left.
func (c *Collector) deployments(ctx context.Context, check facts.Check) iter.Seq[*facts.Deployment] {
	return func(yield func(*facts.Deployment) bool) {
		all := c.Facts.ECS.Deployments
		for i, d := range all {
			if ctx.Err() != nil {
				c.Facts.Left[check] = len(all) - i
				return
			}
			if !yield(d) {
				return
			}
		}
	}
}

// once returns a fact, which it reads unless that was tried before.
func once[T any](fact *facts.Read[T], read func() (T, error)) facts.Read[T] {
	if !fact.Done() {
		*fact = facts.Of(read())
	}
	return *fact
}

// onceFor is once for a fact in a map.
func onceFor[K comparable, T any](all *map[K]facts.Read[T], key K, read func() (T, error)) facts.Read[T] {
	if *all == nil {
		*all = map[K]facts.Read[T]{}
	}
	fact := (*all)[key]
	(*all)[key] = once(&fact, read)
	return fact
}

// untilRead is onceFor, but repeats a request that has failed, since a later check has a timeout of its own.
func untilRead[K comparable, T any](all *map[K]facts.Read[T], key K, read func() (T, error)) (T, error) {
	if (*all)[key].Err() != nil {
		delete(*all, key)
	}
	return onceFor(all, key, read).Get()
}
