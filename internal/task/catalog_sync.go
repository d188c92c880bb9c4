package task

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/sharedtoken"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// catalogSync is health-sync for a task without a client agent. It updates the checks in the catalog.
type catalogSync struct {
	inTask
	waits         backoff.Backoff // between reads of the metadata
	checkInterval time.Duration   // interval for checking whether the catalog still has the task
	removal       time.Duration   // timeout of the deregistration, and of the logout
	entries       []*api.CatalogRegistration
	sent          map[string]string // last ECS status sent to the servers, by check
	quietUntil    time.Time         // until then the critical checks of a starting task are not updated
	returned      chan struct{}     // receives at the end of an outage, after which the servers may have lost the task
	conn          *taskenv.Connection
	shared        *sharedtoken.Token // of mesh-init; may be nil
	replaced      outages            // wakes the renewal after a login that is not its own

	mu      sync.Mutex // guards token and servers, which a login replaces
	token   logging.Secret
	servers *api.Client
}

// startPeriod is the time for which health-sync does not report why a new task is still critical. Each report would be a
// raft entry.
const startPeriod = time.Minute

func newCatalogSync(in inTask) *catalogSync {
	return &catalogSync{
		inTask: in, waits: taskenv.MetadataWaits, checkInterval: recheckInterval, removal: removalTimeout,
		sent: map[string]string{}, returned: make(chan struct{}, 1),
	}
}

// run reports the health of containers until SIGTERM. Then all checks become critical, and after the end of the
// dataplane the task is deregistered.
func (s *catalogSync) run(ctx context.Context, signals <-chan os.Signal) error {
	healthy, terminated := context.WithCancel(ctx)
	defer terminated()
	go s.awaitTerm(healthy, signals, terminated)
	var err error
	if s.shared, err = sharedtoken.Open(s.sharedTokenFile()); err != nil {
		s.Log.Warn("failed to read the ACL token that mesh-init saved; logging in to get a new one", logging.Err, err)
	}
	if err := s.connect(healthy); err != nil && healthy.Err() == nil {
		return err
	}
	if s.servers == nil { // SIGTERM before the login: the registrations of mesh-init still have to be removed
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	s.detectStart()
	living, end := context.WithCancel(ctx)
	defer end()
	var renewing sync.WaitGroup
	if s.logsIn() {
		r := &renewal{inTask: s.inTask, methods: map[string]string{}, held: s.secret, conn: s.conn, outage: &s.replaced, use: s.useNew}
		renewing.Go(func() { r.renewLoop(living, inMemory, s.shared.UntilDue()) })
	}
	renewing.Go(func() { s.watchOutages(living) })
	s.reportHealth(healthy)
	s.drain(ctx)
	end()
	renewing.Wait() // a renewal after the logout would create a new token
	return s.shutdown(ctx)
}

// detectStart lets the startPeriod begin when mesh-init ended. Until its end the checks cannot be passing because of an earlier
// health-sync: ECS restarts a container only after it has run for a minute.
func (s *catalogSync) detectStart() {
	if info, err := os.Stat(filepath.Join(s.Config.BootstrapDir, dataplaneFile)); err == nil && time.Since(info.ModTime()) >= 0 {
		s.quietUntil = info.ModTime().Add(startPeriod)
	}
}

// watchOutages makes reportHealth check the task's registration at the end of each outage of the servers.
func (s *catalogSync) watchOutages(ctx context.Context) {
	wait := directOutageWait
	if s.Config.ConsulServers.SkipServerWatch { // the setting for servers behind a load balancer
		wait = outageWait
	}
	watchOutages(ctx, s.conn, wait, s.Log, s.triggerRegistrationCheck)
}

// triggerRegistrationCheck makes reportHealth check the task's registration before the end of the interval.
func (s *catalogSync) triggerRegistrationCheck() {
	select {
	case s.returned <- struct{}{}:
	default: // a check is already pending
	}
}

// reportHealth sends changes of the containers' health and of the application's port to the servers, until ctx is done.
func (s *catalogSync) reportHealth(ctx context.Context) {
	looked, due := time.Now(), false
	task, port := s.Task, s.newPortProbe()
	opened := port.opened(ctx)
	var ready <-chan struct{}                                                   // nil unless the proxy is starting
	early := backoff.Backoff{First: 50 * time.Millisecond, Last: s.waits.First} // the application starts right after the proxy
	for waits := &early; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.returned:
			due = true
		case <-opened:
			opened = nil
		case <-ready:
			ready = nil
			early.Reset()
		case <-time.After(waits.Next()):
		}
		var err error
		if due || time.Since(looked) >= s.checkInterval {
			if err = s.restore(ctx); err == nil {
				looked, due = time.Now(), false
			}
		}
		latest, taskErr := s.Metadata.Task(ctx)
		if taskErr == nil {
			task = latest
		}
		if health := s.observe(ctx, task, port); ctx.Err() == nil {
			if health.passing() || health.failed || time.Now().After(s.quietUntil) {
				s.quietUntil = time.Time{}
				// ctx must not cancel an update, because a canceled update could be applied after the next one.
				if sendErr := s.sendChecks(context.WithoutCancel(ctx), health.of); sendErr != nil {
					err, due = errors.Join(err, sendErr), due || mayBeMissing(sendErr)
				}
			}
			if health.proxyStarting && ready == nil {
				ready = whenOpen(ctx, s.proxyReady)
			}
			if health.passing() {
				waits = &s.waits
			} else if taskErr == nil {
				s.waits.Reset() // poll fast while the task is unhealthy
			}
		}
		if err = errors.Join(err, taskErr); err != nil && ctx.Err() == nil {
			s.Log.Warn("failed to update Consul health status; retrying", logging.Err, err)
			s.loginIfTokenUnknown(ctx, err)
		}
	}
}

// readChecks reads the task's checks in the catalog. The error has status 409 if one is missing.
func (s *catalogSync) readChecks(ctx context.Context) error {
	var reads []txnOp
	for _, e := range s.entries {
		for _, c := range e.Checks {
			key := checkBody{Node: c.Node, CheckID: c.CheckID, Namespace: c.Namespace, Partition: c.Partition}
			reads = append(reads, txnOp{Check: &checkOp{api.CheckGet, key}})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, updateTimeout) // a server that does not respond must not delay updates
	defer cancel()
	_, err := s.client().Raw().Write("/v1/txn", reads, &api.TxnResponse{}, s.writeOptions(ctx))
	return err
}

// restore registers the task again if a check is missing in the catalog: after an accidental deregistration, or after
// the servers were restored to an older state. A client agent does the same.
func (s *catalogSync) restore(ctx context.Context) error {
	if err := s.readChecks(ctx); !isMissing(err) {
		return err
	}
	// ctx must not cancel a registration either: applied late, it would reset the checks to passing.
	ctx, end := context.WithTimeout(context.WithoutCancel(ctx), updateTimeout)
	defer end()
	var entries []*api.CatalogRegistration
	for _, e := range s.entries {
		entries = append(entries, s.withStatus(e))
	}
	if err := s.registerEntries(ctx, s.client(), entries); err != nil {
		return err
	}
	s.Log.Warn("the task was missing from the catalog; registered it again", "id", entries[0].Service.ID)
	return nil
}

// withStatus returns the registration with the last sent status of its checks. The initial status would be critical.
func (s *catalogSync) withStatus(e *api.CatalogRegistration) *api.CatalogRegistration {
	now := *e
	now.Checks = make(api.HealthChecks, len(e.Checks))
	for i, c := range e.Checks {
		check := *c
		if status, known := s.sent[c.CheckID]; known {
			s.setStatus(&check, status)
		}
		now.Checks[i] = &check
	}
	return &now
}

// setStatus sets the status of a check from the ECS health status, or from portClosed.
func (s *catalogSync) setStatus(check *api.HealthCheck, health string) {
	check.Status = api.HealthCritical
	if health == taskmeta.Healthy {
		check.Status = api.HealthPassing
	}
	check.Output = fmt.Sprintf("ECS health status is %q for container %q", health, check.CheckID)
	switch health {
	case portClosed:
		check.Output = portOutput(s.Config.Service.Port, false)
	case taskStopping:
		check.Output = stoppingOutput()
	}
}

const (
	unhealthy    = "UNHEALTHY"
	taskStopping = "STOPPING"    // replaces the health of all containers after SIGTERM
	portClosed   = "PORT_CLOSED" // replaces the health of the dataplane while the application does not listen
)

// healthOf returns the ECS health status of a container. A missing container is unhealthy.
func healthOf(task *taskmeta.Task, container string) string {
	if c := task.Container(container); c != nil {
		return c.Health.Status
	}
	return unhealthy
}

// sendChecks sends all changed checks in one request. If a container of the application is unhealthy, the check of the
// dataplane becomes critical too, because the dataplane has no working destination.
func (s *catalogSync) sendChecks(ctx context.Context, health func(container string) string) error {
	var changed []checkBody
	sent := map[string]string{}
	for _, e := range s.entries {
		for i, container := range s.synced(e.Service) {
			status := health(container)
			failing := slices.ContainsFunc(s.Config.HealthSyncContainers, func(c string) bool { return health(c) != taskmeta.Healthy })
			if container == taskenv.DataplaneContainer && failing && status != taskStopping {
				status = unhealthy
			}
			check := *e.Checks[i]
			if last, told := s.sent[check.CheckID]; told && last == status {
				continue
			}
			sent[check.CheckID] = status
			s.setStatus(&check, status)
			changed = append(changed, newCheckBody(&check))
		}
	}
	if len(changed) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	update := checksUpdate{Node: s.entries[0].Node, Partition: s.entries[0].Partition, SkipNodeUpdate: true, Checks: changed}
	if _, err := s.client().Raw().Write("/v1/catalog/register", update, nil, s.writeOptions(ctx)); err != nil {
		for id := range sent {
			delete(s.sent, id) // the servers may have applied the update
		}
		return err
	}
	for id, status := range sent {
		s.sent[id] = status
		s.Log.Info("container health check updated in Consul", "check", id, "status", status)
	}
	return nil
}

// drain sets all checks to critical, so that the task gets no new requests, and waits until the dataplane has stopped.
// Until then the application can still call its upstreams.
func (s *catalogSync) drain(ctx context.Context) {
	s.Log.Info("waiting for the dataplane to stop; the task's checks are set to critical so that it gets no new requests")
	s.waits.Reset()
	stopping := func(string) string { return taskStopping }
	for {
		err := s.sendChecks(ctx, stopping)
		if mayBeMissing(err) && s.restore(ctx) == nil { // without the service, the update of a passing proxy fails too
			err = s.sendChecks(ctx, stopping)
		}
		if err != nil {
			s.Log.Warn("failed to set Consul health status to critical; the stopping task may still get requests", logging.Err, err)
			s.loginIfTokenUnknown(ctx, err)
		}
		task, err := s.Metadata.Task(ctx)
		if err != nil {
			s.Log.Error("unable to get task metadata from ECS; retrying", logging.Err, err)
		} else if c := task.Container(taskenv.DataplaneContainer); c == nil || c.KnownStatus == taskmeta.Stopped {
			return
		}
		if !s.waits.Wait(ctx) {
			return
		}
	}
}

// shutdown removes the service and the proxy from the catalog and logs out. The deregistration has its own timeout, so
// that the logout is always tried: the controller can remove leftover services, but a leftover token could register the
// task again.
func (s *catalogSync) shutdown(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	err := s.RetryFor(ctx, s.removal, "deregistration failed", s.deregister)
	var own logging.Secret
	if s.logsIn() {
		own = s.secret()
	}
	unused := s.shared.Release(own)
	return errors.Join(err, s.RetryFor(ctx, s.removal, "logout failed", func(ctx context.Context) (err error) {
		for _, token := range unused {
			err = errors.Join(err, s.logout(ctx, token))
		}
		return err
	}))
}

func (s *catalogSync) deregister(ctx context.Context) error {
	err := s.deregisterEntries(ctx, s.client(), s.entries)
	if reason.TokenUnknown(err) && s.logsIn() {
		if err = s.login(ctx); err == nil {
			err = s.deregisterEntries(ctx, s.client(), s.entries)
		}
	}
	if err == nil {
		s.Log.Info("deregistered", "id", s.entries[0].Service.ID)
	}
	return err
}
