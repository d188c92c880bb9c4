package registration

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/retry"
	"github.com/lictor/lictor/internal/task/stopbudget"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktoken"
)

// Catalog registers a task without a client agent with the servers. It is not safe for concurrent use.
type Catalog struct {
	*taskenv.Env
	token   *tasktoken.IAM
	texts   CheckTexts
	entries []*api.CatalogRegistration
	sent    map[string]containerStatus // last ECS status sent to the servers, by check
	unsent  bool                       // entries have a change that the servers may lack
	amended bool                       // entries have changed since the first registration
	unused  []int                      // the ports in metaUnusedPorts

	readTimeout time.Duration // stopbudget.Update, except in tests
}

// NewCatalog returns the registration of a task whose metadata has been read.
func NewCatalog(env *taskenv.Env, token *tasktoken.IAM, texts CheckTexts) (*Catalog, error) {
	t := &Catalog{Env: env, token: token, texts: texts, sent: map[string]containerStatus{}, readTimeout: stopbudget.Update}
	var err error
	t.entries, err = t.catalogEntries()
	return t, err
}

// Proxy returns the entry of the task's proxy or gateway.
func (t *Catalog) Proxy() *api.CatalogRegistration { return t.entries[len(t.entries)-1] }

// RequestPartialNames sets proxycfg.PartialNamesKey for a task with names. Call it before Register.
func (t *Catalog) RequestPartialNames() {
	if len(t.Config.Names.Ports) > 0 && t.Config.Gateway == nil {
		t.Proxy().Service.Proxy.Config[proxycfg.PartialNamesKey] = true
	}
}

// RequestTaskSource makes the task's address the default source of calls to its application, which may trust localhost. Call it
// before Register.
func (t *Catalog) RequestTaskSource() {
	proxy := t.Proxy().Service
	hasOnlyLocalhost := runtime.GOOS != "linux" && proxy.Address == loopback // lictor dev on macOS, which lacks 127.0.0.2
	if t.Config.Gateway != nil || hasOnlyLocalhost {
		return
	}
	if proxy.TaggedAddresses == nil {
		proxy.TaggedAddresses = map[string]api.ServiceAddress{}
	}
	proxy.TaggedAddresses[proxycfg.LocalSourceTag] = api.ServiceAddress{Address: proxy.Address}
}

// Register registers the task with critical checks. It retries until ctx is done.
func (t *Catalog) Register(ctx context.Context) error {
	t.warnOfServiceConnect()

	err := retryWrite(ctx, t.Log, "failed to register the task", func(ctx context.Context) error {
		return t.token.Call(ctx, func(servers *api.Client) error {
			return t.explainDenial(ctx, servers, t.registerEntries(ctx, servers, t.entries))
		})
	})
	if err != nil {
		return err
	}
	for _, e := range t.entries {
		t.Log.Info("registered", "service", e.Service.Service, "id", e.Service.ID)
	}
	if !t.Config.Service.NetworkResilienceConfig.Enabled || t.Config.Gateway != nil {
		return nil
	}
	return retry.Do(ctx, t.Log, "failed to enable outlier detection in the service-defaults", func(ctx context.Context) error {
		return t.token.Call(ctx, func(servers *api.Client) error { return t.detectOutliers(ctx, servers) })
	})
}

// warnOfServiceConnect warns if Service Connect defeats a setting that keeps callers outside the mesh from the application. Its NAT
// rule precedes that of a transparent proxy.
func (t *Catalog) warnOfServiceConnect() {
	setting := `outside = "closed"`
	if t.Config.Transparent() {
		setting = "transparent proxy"
	} else if t.Config.Application.Outside != ecsconfig.OutsideClosed {
		return
	}
	if t.Config.Service.Port != 0 && t.HasServiceConnect() {
		t.Log.Warn("the task is not closed: Service Connect forwards calls to the application, past intentions", "setting", setting,
			"remedy", "lictor doctor -move shows whether security groups can close the application's port")
	}
}

// explainDenial adds to a denied registration the setting to change.
func (t *Catalog) explainDenial(ctx context.Context, servers *api.Client, err error) error {
	switch reason.MetadataOf(err)[reason.Permission] {
	case "node:write":
		return t.explainUnknownCluster(err)
	case "service:write":
		return t.explainOtherService(ctx, servers, err)
	}
	return err
}

// explainUnknownCluster is for a registration that would create the node of the ECS cluster, which only its controller may do.
func (t *Catalog) explainUnknownCluster(err error) error {
	cluster := t.entries[0].Node
	if partition := t.entries[0].Partition; partition != "" {
		cluster += " in the partition " + partition
	}
	return fmt.Errorf("the servers do not know the ECS cluster %s: add it to controller_clusters of the module control-plane "+
		"(other_clusters in the examples, SecondCluster in CloudFormation and CDK), or run a controller in it: %w", cluster, err)
}

// explainOtherService adds the services that the task's role may be.
func (t *Catalog) explainOtherService(ctx context.Context, servers *api.Client, err error) error {
	token, _, failed := servers.ACL().TokenReadSelf((&api.QueryOptions{}).WithContext(ctx))
	if failed != nil || token.AuthMethod == "" {
		return err
	}
	var services []string
	for _, identity := range token.ServiceIdentities {
		services = append(services, identity.ServiceName)
	}
	own := t.entries[0].Service
	return fmt.Errorf("%w: the task is %q in the namespace %s, but its IAM role may be %q in %s: correct the task's service or namespace, "+
		`or the role's tags or its entry under "roles", and start a new task`,
		err, own.Service, cmp.Or(own.Namespace, "default"), services, cmp.Or(token.Namespace, "default"))
}

// Restore registers the task again if a check is missing in the catalog: after an accidental deregistration, or after
// the servers were restored to an older state. A client agent does the same.
func (t *Catalog) Restore(ctx context.Context) error {
	if err := t.readChecks(ctx); !isMissing(err) {
		return err
	}
	if err := t.registerAgain(ctx); err != nil {
		return err
	}
	t.Log.Warn("the task was missing from the catalog; registered it again", "id", t.entries[0].Service.ID)
	return nil
}

// registerAgain writes the entries with the last sent status of their checks.
func (t *Catalog) registerAgain(ctx context.Context) error {
	ctx, cancel := updateContext(ctx)
	defer cancel()
	var entries []*api.CatalogRegistration
	for _, e := range t.entries {
		entries = append(entries, t.withStatus(e))
	}
	return t.token.Call(ctx, func(servers *api.Client) error { return t.registerEntries(ctx, servers, entries) })
}

// readChecks reads the task's checks in the catalog. The error has status 409 if one is missing. Report sends those again that
// have another status, as in a snapshot from when the task was starting, and likewise the entries if they lack an amendment.
func (t *Catalog) readChecks(ctx context.Context) error {
	var reads []txnOp
	for _, e := range t.entries {
		for _, c := range e.Checks {
			key := checkBody{Node: c.Node, CheckID: c.CheckID, Namespace: c.Namespace, Partition: c.Partition}
			reads = append(reads, txnOp{Check: &checkOp{api.CheckGet, key}})
		}
		if t.amended {
			reads = append(reads, serviceOp(api.ServiceGet, e))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, t.readTimeout) // a server that does not respond must not delay updates
	defer cancel()
	var response api.TxnResponse
	if err := t.put(ctx, "/v1/txn", reads, &response); err != nil {
		return err
	}
	for _, r := range response.Results {
		if r != nil && r.Check != nil && r.Check.Status != checkStatus(t.sent[r.Check.CheckID].health == taskmeta.Healthy) {
			delete(t.sent, r.Check.CheckID)
		}
		if r != nil && r.Service != nil && t.lacksAmendment(r.Service) {
			t.unsent = true
		}
	}
	return nil
}

func (t *Catalog) put(ctx context.Context, path string, request, response any) error {
	return t.token.Call(ctx, func(servers *api.Client) error {
		_, err := servers.Raw().Write(path, request, response, t.writeOptions(ctx))
		return err
	})
}

// withStatus returns the registration with the last sent status of its checks. The initial status would be critical.
func (t *Catalog) withStatus(e *api.CatalogRegistration) *api.CatalogRegistration {
	now := *e
	now.Checks = make(api.HealthChecks, len(e.Checks))
	for i, c := range e.Checks {
		check := *c
		if status, known := t.sent[c.CheckID]; known {
			t.setStatus(&check, status)
		}
		now.Checks[i] = &check
	}
	return &now
}

// setStatus sets the status and output of a check.
func (t *Catalog) setStatus(check *api.HealthCheck, status containerStatus) {
	health := status.health
	check.Status = checkStatus(health == taskmeta.Healthy)
	switch container := strings.TrimPrefix(check.CheckID, check.ServiceID+"-"); {
	case status.trap != "":
		check.Output = status.trap
	case health == portClosed:
		check.Output = portOutput(cmp.Or(status.namedPort, t.Config.Service.Port), false)
	case health == portUnused:
		check.Output = reason.CheckOutput(reason.PortUnused,
			fmt.Sprintf("the application has never listened on port %d", t.Config.LocalPort()))
	case health == taskStopping:
		check.Output = stoppingOutput()
	default:
		check.Output = t.texts.output(check.CheckID, container, health)
	}
}

const (
	taskStopping = "STOPPING"    // replaces the health of all containers after SIGTERM
	portClosed   = "PORT_CLOSED" // replaces the health of the proxy while the application does not listen
	portUnused   = "PORT_UNUSED" // the same for an application that is no server
)

// containerStatus is what a check reports about a container.
type containerStatus struct {
	health    string // the ECS health status, taskStopping, portClosed or portUnused
	trap      string // see Health.Trap
	namedPort int    // with portClosed; 0 for the default port
}

// statusOf returns the status for the check of a container. The proxy is unhealthy without a healthy application, since it
// has no destination.
func (t *Catalog) statusOf(h Health, container string) containerStatus {
	switch {
	case h.Stopping:
		return containerStatus{health: taskStopping}
	case container != taskenv.DataplaneContainer:
		return containerStatus{health: h.Task.Health(container)}
	case h.Trap != "":
		return containerStatus{health: taskmeta.Unhealthy, trap: h.Trap}
	case !h.Task.AllHealthy(t.Config.HealthSyncContainers):
		return containerStatus{health: taskmeta.Unhealthy}
	case h.NoListener:
		return containerStatus{health: portUnused}
	case h.ClosedPort != 0 && h.ClosedPort != t.Config.LocalPort():
		return containerStatus{health: portClosed, namedPort: h.ClosedPort}
	case h.ClosedPort != 0:
		return containerStatus{health: portClosed}
	}
	return containerStatus{health: h.Proxy}
}

// Report sends the application's address and the checks, where they have changed.
func (t *Catalog) Report(ctx context.Context, h Health) error {
	if err := t.followApplication(ctx, h); err != nil {
		return err
	}
	err := t.sendChecks(ctx, h)
	if mayBeMissing(err) && !reason.TokenUnknown(err) && t.Restore(ctx) == nil {
		err = t.sendChecks(ctx, h)
	}
	return err
}

// sendChecks sends all changed checks in one request.
func (t *Catalog) sendChecks(ctx context.Context, h Health) error {
	var changed []checkBody
	sent := map[string]containerStatus{}
	for _, e := range t.entries {
		for i, container := range t.synced(e.Service) {
			check, status := *e.Checks[i], t.statusOf(h, container)
			if last, known := t.sent[check.CheckID]; known && last == status {
				continue
			}
			delete(t.sent, check.CheckID) // the servers may also apply an update that fails
			sent[check.CheckID] = status
			t.setStatus(&check, status)
			changed = append(changed, newCheckBody(&check))
		}
	}
	if len(changed) == 0 {
		return nil
	}
	ctx, cancel := updateContext(ctx)
	defer cancel()
	update := checksUpdate{Node: t.entries[0].Node, Partition: t.entries[0].Partition, SkipNodeUpdate: true, Checks: changed}
	if err := t.put(ctx, "/v1/catalog/register", update, nil); err != nil {
		return err
	}
	for id, status := range sent {
		t.sent[id] = status
		t.Log.Info("container health check updated in Consul", "check", id, "status", status.health)
	}
	return nil
}

// Deregister removes the service and the proxy from the catalog.
func (t *Catalog) Deregister(ctx context.Context) error {
	err := t.token.Call(ctx, func(servers *api.Client) error { return t.deregisterEntries(ctx, servers, t.entries) })
	if err == nil {
		t.Log.Info("deregistered", "id", t.entries[0].Service.ID)
	}
	return err
}
