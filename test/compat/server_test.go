//go:build ci || release

// Package compat tests a server with the published Go client, like tools and libraries: all read requests return the
// written objects, also after a restart, and denied requests return Consul's error messages.
package compat

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/logging"
)

const management = "9b3f6f0e-0a51-4c55-8f0e-1d2c3b4a5968"

// world is a server with the default policy deny, a data directory, and a local AWS.
type world struct {
	t    *testing.T
	aws  *awslocal.Server
	cfg  config.Config
	addr string
	stop func()
}

// newWorld starts a server. Without a secret ACLs are not bootstrapped.
func newWorld(t *testing.T, secret logging.Secret) *world {
	t.Helper()
	aws, err := awslocal.New(awslocal.Demo(), awslocal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := aws.Start(context.Background(), "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = aws.Close() })
	t.Setenv("AWS_ENDPOINT_URL_STS", aws.URL())
	t.Setenv("AWS_ENDPOINT_URL_IAM", aws.URL())
	ports := config.Ports{HTTP: freePort(t), HTTPS: -1, DNS: -1, GRPC: -1, GRPCTLS: -1, Server: freePort(t), SerfLAN: freePort(t), SerfWAN: -1}
	w := &world{t: t, aws: aws, addr: net.JoinHostPort("127.0.0.1", strconv.Itoa(ports.HTTP)), cfg: config.Config{
		NodeName: "srv1", Datacenter: "dc1", PrimaryDatacenter: "dc1", Domain: "consul",
		DataDir: t.TempDir(), Server: true, Bootstrap: true, Ports: ports,
		BindAddr: "127.0.0.1", AdvertiseAddr: "127.0.0.1", ClientAddrs: []string{"127.0.0.1"},
		ACL: config.ACL{
			Enabled: true, DefaultPolicy: "deny", DownPolicy: "extend-cache",
			Tokens: config.ACLTokens{InitialManagement: secret},
		},
	}}
	w.start()
	t.Cleanup(func() { w.stop() })
	return w
}

func freePort(t *testing.T) int {
	t.Helper()
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	return ports[0]
}

// start starts the server and waits until its listeners are open.
func (w *world) start() {
	w.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- agent.Run(ctx, w.cfg, agent.Options{Log: slog.New(slog.DiscardHandler), Ready: func() { close(ready) }})
	}()
	w.stop = func() {
		cancel()
		<-ended
		ended <- nil
	}
	select {
	case <-ready:
	case err := <-ended:
		w.t.Fatalf("the server ended: %v", err)
	case <-time.After(time.Minute):
		w.t.Fatal("the server is not ready")
	}
}

func (w *world) restart() {
	w.t.Helper()
	w.stop()
	w.start()
}

// client returns a client with a token, for a partition and namespace. "" is no token or the default scope.
func (w *world) client(token, partition, namespace string) *api.Client {
	w.t.Helper()
	c, err := api.NewClient(&api.Config{Address: w.addr, Token: token, Partition: partition, Namespace: namespace})
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

// must returns the first result of a call, and fails the test after an error.
func must[T, M any](v T, _ M, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// equal fails the test if two values differ.
func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n%s\nwant\n%s", what, text(got), text(want))
	}
}

func text(v any) string {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// wantError fails the test unless the error has this status and contains text.
func wantError(t *testing.T, err error, code int, text string) {
	t.Helper()
	var status api.StatusError
	if !errors.As(err, &status) || status.Code != code || !strings.Contains(status.Body, text) {
		t.Errorf("got %v, want %d (%s)", err, code, text)
	}
}
