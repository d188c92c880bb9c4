// Command dataplane does for Envoy what consul-dataplane does, with the published client modules as they are: it logs in
// with what mesh-init wrote, asks for the parameters of Envoy's bootstrap, and passes on what Envoy asks.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/consul-server-connection-manager/discovery"
	"github.com/hashicorp/consul/proto-public/pbdataplane"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// settings is what the tests need of consul-dataplane.json.
type settings struct {
	Consul struct {
		Addresses string
		GRPCPort  int
		TLS       struct {
			Disabled                   bool
			CACertsPath, TLSServerName string
		}
		Credentials struct {
			Type  discovery.CredentialsType
			Login discovery.LoginCredential
		}
	}
	Proxy struct{ NodeName, ID, Namespace, Partition string }
	Envoy struct {
		ReadyBindAddress string
		ReadyBindPort    int
	}
}

func main() {
	file := flag.String("config-file", "", "what mesh-init wrote")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *file); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var s settings
	if err := json.Unmarshal(text, &s); err != nil {
		return err
	}
	servers, err := s.servers()
	if err != nil {
		return err
	}
	watcher, err := discovery.NewWatcher(context.WithoutCancel(ctx), servers, hclog.New(&hclog.LoggerOptions{Output: os.Stderr, Level: hclog.Debug}))
	if err != nil {
		return err
	}
	go watcher.Run()
	defer watcher.Stop() // which logs out
	state, err := watcher.State()
	if err != nil {
		return err
	}
	params, err := pbdataplane.NewDataplaneServiceClient(state.GRPCConn).GetEnvoyBootstrapParams(withToken(ctx, state.Token), &pbdataplane.GetEnvoyBootstrapParamsRequest{
		NodeSpec: &pbdataplane.GetEnvoyBootstrapParamsRequest_NodeName{NodeName: s.Proxy.NodeName},
		ProxyId:  s.Proxy.ID, Namespace: s.Proxy.Namespace, Partition: s.Proxy.Partition,
	})
	if err != nil {
		return fmt.Errorf("bootstrap parameters: %w", err)
	}
	xds, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := passOn(state)
	go func() { _ = server.Serve(xds) }()
	defer server.Stop()
	return s.envoy(ctx, params, netip.MustParseAddrPort(xds.Addr().String()))
}

// servers says where the servers are, and how to log in there.
func (s *settings) servers() (discovery.Config, error) {
	c := discovery.Config{Addresses: s.Consul.Addresses, GRPCPort: s.Consul.GRPCPort}
	c.Credentials = discovery.Credentials{Type: s.Consul.Credentials.Type, Login: s.Consul.Credentials.Login}
	if s.Consul.TLS.Disabled {
		return c, nil
	}
	pem, err := os.ReadFile(s.Consul.TLS.CACertsPath)
	if err != nil {
		return c, err
	}
	c.TLS = &tls.Config{ServerName: s.Consul.TLS.TLSServerName, RootCAs: x509.NewCertPool()}
	if !c.TLS.RootCAs.AppendCertsFromPEM(pem) {
		return c, errors.New("no CA certificate")
	}
	return c, nil
}

// envoy runs Envoy until ctx ends.
func (s *settings) envoy(ctx context.Context, p *pbdataplane.GetEnvoyBootstrapParamsResponse, xds netip.AddrPort) error {
	ready, err := netip.ParseAddr(s.Envoy.ReadyBindAddress)
	if err != nil {
		return err
	}
	bootstrap, err := envoyconfig.Bootstrap{
		ID: s.Proxy.ID, Cluster: p.GetIdentity(), Namespace: p.GetNamespace(), Partition: p.GetPartition(), Datacenter: p.GetDatacenter(), NodeName: p.GetNodeName(),
		Admin: netip.MustParseAddrPort("127.0.0.1:19000"), Ready: netip.AddrPortFrom(ready, uint16(s.Envoy.ReadyBindPort)),
		Agent: envoyconfig.Agent{Addr: xds}, Config: p.GetConfig().AsMap(), Getenv: os.Getenv,
	}.JSON()
	if err != nil {
		return err
	}
	file := filepath.Join(os.TempDir(), "envoy.json")
	if err := os.WriteFile(file, bootstrap, 0o600); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "envoy", "--config-path", file, "--disable-hot-restart", "--concurrency", "1", "--log-level", "warning")
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = os.Stdout, os.Stderr, 10*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Run(); ctx.Err() == nil {
		return fmt.Errorf("Envoy has ended: %w", err)
	}
	return nil
}

func withToken(ctx context.Context, token string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "x-consul-token", token)
}

// passOn is a server that passes each stream on to the servers, with the token of the login.
func passOn(to discovery.State) *grpc.Server {
	return grpc.NewServer(grpc.ForceServerCodec(asItIs{}), grpc.UnknownServiceHandler(func(_ any, from grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(from)
		ctx, cancel := context.WithCancel(withToken(from.Context(), to.Token))
		defer cancel()
		there, err := to.GRPCConn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.ForceCodec(asItIs{}))
		if err != nil {
			return err
		}
		ended := make(chan error, 2)
		go func() { ended <- pass(from, there) }()
		go func() { ended <- pass(there, from) }()
		return <-ended
	}))
}

// pass passes messages on until the sender ends.
func pass(from, to interface {
	SendMsg(any) error
	RecvMsg(any) error
}) error {
	for {
		var message []byte
		if err := from.RecvMsg(&message); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := to.SendMsg(&message); err != nil {
			return err
		}
	}
}

// asItIs is a codec of messages that stay bytes.
type asItIs struct{}

func (asItIs) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }
func (asItIs) Name() string                  { return "proto" }
func (asItIs) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = append([]byte(nil), data...)
	return nil
}
