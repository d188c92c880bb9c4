package dev

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/demo"
)

// demoService is the application of lictor dev. Requests for / get a response, requests for /NAME are forwarded to the
// upstream NAME.
type demoService struct {
	name, upstream, faultFile string
	broken                    bool
	requests                  atomic.Uint64 // with the fault demo.Errors
}

// Service returns the lictor demo-service command.
func Service() *command.Command {
	s := &demoService{}
	var sick string
	return &command.Command{
		Name: "demo-service", Args: "ADDRESS", Short: "Run the small HTTP service that the demos use",
		Long:  `It listens on ADDRESS, and responds with a greeting. It can also call another service, or fail on purpose.`,
		Usual: []string{"name", "upstream"},
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&s.name, "name", "demo-service", "The service's name in the greeting")
			fs.StringVar(&sick, "healthy-unless", "",
				"Run as a health check, which succeeds if the service at ADDRESS responds and this `file` does not exist")
			fs.StringVar(&s.faultFile, "fault-file", "",
				"Read this `file` for each request. If it says \"errors\", every third request fails. If it says \"hang\", no request "+
					"gets a response")
			fs.BoolVar(&s.broken, "broken", false,
				"Respond with status 500 to the requests that it does not forward, but keep passing the health check")
			fs.StringVar(&s.upstream, "upstream", "", "Forward the requests for /NAME to another service, given as `NAME=ADDRESS`")
		},
		Run: func(ctx context.Context, _ *command.Env, args []string) error {
			if len(args) != 1 {
				return errors.New("exactly one ADDRESS is required, such as 127.0.0.1:9090")
			}
			if sick != "" {
				return healthy(ctx, args[0], sick)
			}
			ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
			defer stop()
			l, err := new(net.ListenConfig).Listen(ctx, "tcp", args[0])
			if err != nil {
				return err
			}
			server := &http.Server{Handler: s.handler(), ReadHeaderTimeout: time.Minute}
			context.AfterFunc(ctx, func() { _ = server.Close() })
			if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		},
	}
}

// healthy returns an error if address accepts no connections, or if the file sick exists.
func healthy(ctx context.Context, address, sick string) error {
	if _, err := os.Stat(sick); err == nil {
		return fmt.Errorf("unhealthy because %s exists", sick)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (s *demoService) respond(w http.ResponseWriter, r *http.Request) {
	text, _ := os.ReadFile(s.faultFile) // without the file there is no fault
	switch fault := strings.TrimSpace(string(text)); {
	case s.broken:
		http.Error(w, "This revision of "+s.name+" fails on purpose.", http.StatusInternalServerError)
	case fault == demo.Hang:
		<-r.Context().Done()
		panic(http.ErrAbortHandler) // a return would send an empty 200
	case fault == demo.Errors && s.requests.Add(1)%3 == 0:
		http.Error(w, s.name+" fails on purpose.", http.StatusServiceUnavailable)
	default:
		fmt.Fprintf(w, "Hello from %s.\n", s.name)
	}
}

func (s *demoService) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", s.respond)
	if name, address, ok := strings.Cut(s.upstream, "="); ok {
		mux.HandleFunc("/"+name, func(w http.ResponseWriter, r *http.Request) {
			answer, err := call(r.Context(), newCaller(false), "http://"+address)
			if err != nil {
				http.Error(w, fmt.Sprintf("%s cannot call %s: %v", s.name, name, err), http.StatusBadGateway)
				return
			}
			fmt.Fprintf(w, "%s says: %s", name, answer)
		})
	}
	return mux
}

// Proxy returns the lictor demo-proxy command.
func Proxy() *command.Command {
	var bootstrap string
	return &command.Command{
		Name: "demo-proxy", Short: "Run the built-in proxy in place of Envoy, for lictor dev",
		Long: `lictor dev starts this command in a task that would otherwise need Envoy. You do not need to run it
yourself.`,
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&bootstrap, "config-path", "",
				"The Envoy bootstrap `file` from consul-ecs mesh-init. The service's token must be in the same directory")
			fs.Bool("allow-unknown-static-fields", false, "This option of Envoy is accepted, and has no effect")
		},
		Run: func(_ context.Context, env *command.Env, _ []string) error {
			args, err := proxyArgs(bootstrap)
			if err != nil {
				return err
			}
			consul, err := exec.LookPath(args[0])
			if err != nil {
				return err
			}
			fmt.Fprintln(env.Out, shellquote.Command(args...))
			return syscall.Exec(consul, args, os.Environ())
		},
	}
}

// proxyArgs returns the arguments of the built-in proxy for an Envoy bootstrap.
func proxyArgs(bootstrap string) ([]string, error) {
	f, err := os.Open(bootstrap)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var known struct {
		Node struct {
			ID       string
			Metadata struct{ Namespace, Partition string }
		}
	}
	if err := json.NewDecoder(io.LimitReader(f, 1<<20)).Decode(&known); err != nil {
		return nil, fmt.Errorf("%s: %w", bootstrap, err)
	}
	return []string{
		"consul", "connect", "proxy", "-proxy-id", known.Node.ID,
		"-namespace", known.Node.Metadata.Namespace, "-partition", known.Node.Metadata.Partition,
		"-token-file", filepath.Join(filepath.Dir(bootstrap), "service-token"),
	}, nil
}
