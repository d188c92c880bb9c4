package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/consul-server-connection-manager/discovery"
	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"google.golang.org/grpc/metadata"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/xdsreader"
)

const (
	taskServices = 50               // number of services; each calls the next one
	taskHealth   = 10 * time.Second // interval of ECS's health checks
	taskTime     = 5 * time.Minute  // timeout for the whole measurement
	connecting   = 64               // sessions that start concurrently
)

// tasks measures three separate servers with tasks without a client agent. Most tasks are simulated by a session of the
// published client modules, which is the same for the servers.
type tasks struct {
	dir, consul     string
	tasks, sessions int
	idle            time.Duration

	aws     *awslocal.Server
	cluster *cluster.Cluster
	client  *api.Client
}

func taskService(i int) string { return fmt.Sprintf("task-%d", i%taskServices) }

func (b *tasks) measure(ctx context.Context, r *report) error {
	ctx, cancel := context.WithTimeout(ctx, taskTime)
	defer cancel()
	if err := b.startAWS(ctx); err != nil {
		return err
	}
	defer b.aws.Close()
	var err error
	if b.cluster, err = cluster.New(cluster.Config{Dir: b.dir, Binary: b.consul, Servers: 3, RaftMultiplier: 5}); err != nil {
		return err
	}
	defer b.cluster.Close()
	if err := b.cluster.Start(); err != nil {
		return err
	}
	if b.client, err = api.NewClient(&api.Config{Address: b.cluster.Servers[0].HTTP, Token: cluster.Management}); err != nil {
		return err
	}
	if err := ecstask.SetUp(b.client); err != nil {
		return err
	}
	began := time.Now()
	if err := b.connect(ctx); err != nil {
		return fmt.Errorf("sessions: %w", err)
	}
	r.row(fmt.Sprintf("%d sessions of the client modules, %d at a time, until the last has its configuration", b.sessions, connecting), "", "%.0f s", time.Since(began).Seconds())
	ecs, err := ecstask.New(b.dir, b.aws, b.cluster, b.tasks, taskHealth)
	if err != nil {
		return err
	}
	defer ecs.Close()
	took, err := b.run(ctx, ecs)
	if err != nil {
		return fmt.Errorf("tasks: %w", err)
	}
	r.row(fmt.Sprintf("%d tasks that start at once beside them, until the last is healthy", b.tasks), "", "%.0f s", took.Seconds())
	written, err := b.writes(ctx)
	if err != nil {
		return err
	}
	r.row("entries of the raft log in "+b.idle.String()+" while all are idle", "0", "%d", written)
	for _, s := range b.cluster.Servers {
		private, err := memoryOf(s.PID())
		if err != nil {
			return err
		}
		r.row("private memory of "+s.Name, "", "%.0f MiB", private)
	}
	return nil
}

// startAWS starts a local AWS with a role for each service, for servers that are started later.
func (b *tasks) startAWS(ctx context.Context) error {
	account := awslocal.Demo()
	roles := &account.Accounts[0].Roles
	for i := range taskServices {
		role := (*roles)[0]
		role.Name, role.ID, role.Tags = taskService(i), fmt.Sprintf("AROABENCH%012d", i), nil
		role.Permissions = []awslocal.Permission{{Action: []string{"iam:GetRole"}, Resource: []string{ecstask.RolePath + role.Name}}}
		*roles = append(*roles, role)
	}
	var err error
	if b.aws, err = awslocal.New(account, awslocal.Options{}); err != nil {
		return err
	}
	if err := b.aws.Start(ctx, "127.0.0.1:0"); err != nil {
		return err
	}
	return errors.Join(os.Setenv("AWS_ENDPOINT_URL_STS", b.aws.URL()), os.Setenv("AWS_ENDPOINT_URL_IAM", b.aws.URL()))
}

// connect opens all sessions, which end with ctx.
func (b *tasks) connect(ctx context.Context) error {
	bearers := make([]string, taskServices)
	for i := range bearers {
		task, err := b.aws.StartTask(awslocal.TaskSpec{Role: ecstask.RolePath + taskService(i), Cluster: "shop", Region: ecstask.Region})
		if err != nil {
			return err
		}
		if err := os.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", task.CredentialsURI); err != nil {
			return err
		}
		token, err := awsiam.NewBearerToken(ctx, awsiam.BearerInput{Region: ecstask.Region, IncludeEntity: true})
		if err != nil {
			return err
		}
		bearers[i] = token.Reveal()
	}
	done, places := make(chan error, b.sessions), make(chan struct{}, connecting)
	for i := range b.sessions {
		go func() {
			places <- struct{}{}
			defer func() { <-places }()
			done <- b.session(ctx, i, bearers[i%taskServices])
		}()
	}
	for range b.sessions {
		if err := <-done; err != nil {
			return err
		}
	}
	return nil
}

// session registers a proxy like mesh-init, and then works like the published dataplane with an Envoy. The session ends
// when an Envoy would be configured.
func (b *tasks) session(ctx context.Context, i int, bearer string) error {
	service, id := taskService(i), "session-"+strconv.Itoa(i)
	_, err := b.client.Catalog().Register(&api.CatalogRegistration{
		Node: ecstask.Node, Address: "127.0.0.1", SkipNodeUpdate: true, Service: &api.AgentService{
			Kind: api.ServiceKindConnectProxy, ID: id, Service: service + "-sidecar-proxy", Address: "127.0.0.1", Port: 1,
			Proxy: &api.AgentServiceConnectProxyConfig{
				DestinationServiceName: service, LocalServicePort: 1, Upstreams: []api.Upstream{{DestinationName: taskService(i + 1), LocalBindPort: 2}},
			},
		},
	}, (&api.WriteOptions{}).WithContext(ctx))
	if err != nil {
		return err
	}
	w, err := discovery.NewWatcher(ctx, discovery.Config{
		Addresses: b.cluster.Hosts(), GRPCPort: b.cluster.Ports.GRPC, Credentials: discovery.Credentials{
			Type:  discovery.CredentialsTypeLogin,
			Login: discovery.LoginCredential{AuthMethod: ecstask.Method, BearerToken: bearer, Meta: map[string]string{ecstask.MetaTask: id}},
		},
	}, nil)
	if err != nil {
		return err
	}
	go w.Run() // until ctx ends
	state, err := w.State()
	if err != nil {
		return err
	}
	params, err := pbdataplane.NewDataplaneServiceClient(state.GRPCConn).GetEnvoyBootstrapParams(
		metadata.AppendToOutgoingContext(ctx, "x-consul-token", state.Token),
		&pbdataplane.GetEnvoyBootstrapParamsRequest{NodeSpec: &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeName{NodeName: ecstask.Node}, ProxyId: id},
	)
	if err != nil {
		return err
	}
	xds, err := xdsreader.Open(ctx, state.GRPCConn, xdsreader.Proxy{ID: id, Node: params.GetNodeName(), Token: state.Token})
	if err != nil {
		return err
	}
	_, err = xds.Wait(ctx, func(s xdsreader.State) bool { return len(s.Listeners) == 2 && s.Leaf() != "" })
	return err
}

// run starts the tasks, and returns the time until all were healthy.
func (b *tasks) run(ctx context.Context, ecs *ecstask.ECS) (time.Duration, error) {
	application := httptest.NewServer(http.NotFoundHandler()) // of all tasks, whose health-sync checks its port
	context.AfterFunc(ctx, application.Close)
	port := application.Listener.Addr().(*net.TCPAddr).Port
	placed := make(chan struct{})
	var all []*taskrun.Task
	for i := range b.tasks {
		task, _, err := ecs.Run(ecstask.Service{Name: taskService(i), Port: port, Upstream: taskService(i + 1)}, placed)
		if err != nil {
			return 0, err
		}
		all = append(all, task)
	}
	began := time.Now()
	close(placed)
	for _, task := range all {
		if err := task.Await(ctx, ecstask.Dataplane, taskdef.ConditionHealthy); err != nil {
			return 0, fmt.Errorf("%w\n%s", err, task.Log(ecstask.Dataplane))
		}
	}
	return time.Since(began), nil
}

// writes waits until the log does not grow any more, at most for ten intervals, and returns the number of entries
// written in the idle time after that.
func (b *tasks) writes(ctx context.Context) (int, error) {
	before, err := b.lastIndex()
	for calm, tries := 0, 0; err == nil && calm < 3 && tries < 10; tries++ {
		if err := pause(ctx, 5*time.Second); err != nil {
			return 0, err
		}
		now := 0
		if now, err = b.lastIndex(); now == before {
			calm++
		} else {
			before, calm = now, 0
		}
	}
	if err := errors.Join(err, pause(ctx, b.idle)); err != nil {
		return 0, err
	}
	after, err := b.lastIndex()
	return after - before, err
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// lastIndex returns the highest last index of all servers' logs.
func (b *tasks) lastIndex() (int, error) {
	var all []int
	for _, s := range b.cluster.Servers {
		client, err := api.NewClient(&api.Config{Address: s.HTTP, Token: cluster.Management})
		if err != nil {
			return 0, err
		}
		self, err := client.Agent().Self()
		if err != nil {
			return 0, err
		}
		raft, _ := self["Stats"]["raft"].(map[string]any)
		index, err := strconv.Atoi(fmt.Sprint(raft["last_log_index"]))
		if err != nil {
			return 0, err
		}
		all = append(all, index)
	}
	return slices.Max(all), nil
}
