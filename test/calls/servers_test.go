//go:build linux && (ci || release)

package calls

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// workTime is how long a call takes in each application, so that some are in progress at any event.
const workTime = 20 * time.Millisecond

// goApplication is the application of the tasks that run this binary.
type goApplication struct {
	name   string
	ledger *os.File
	events sync.Map // by ID, a chan struct{} for each stream of server-sent events
}

// serve runs the application until SIGTERM, and then finishes its calls.
func serve(protocol string) error {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	a := &goApplication{name: os.Getenv("HOSTNAME")}
	var err error
	if a.ledger, err = os.OpenFile(ledgerPath, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
		return err
	}
	l, err := net.Listen("tcp", fmt.Sprint(":", appPort))
	if err != nil {
		return err
	}
	if protocol == "grpc" {
		server := grpc.NewServer()
		server.RegisterService(&echoService, a)
		context.AfterFunc(terminated, server.GracefulStop)
		return server.Serve(l)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/call", a.serveCall)
	mux.HandleFunc("GET /events/{id}", a.serveEvents)
	mux.HandleFunc("POST /events/{id}", a.publishEvent)
	mux.Handle("/socket", websocket.Handler(a.serveSocket))
	server := &http.Server{Handler: mux}
	go server.Serve(l)
	<-terminated.Done()
	return server.Shutdown(context.Background())
}

func (a *goApplication) execute(id string) error {
	_, err := fmt.Fprintln(a.ledger, id)
	<-time.After(workTime)
	if os.Getenv("FAULT") != "" {
		return errors.New("this revision fails every call")
	}
	return err
}

func (a *goApplication) serveCall(w http.ResponseWriter, r *http.Request) {
	id, err := io.ReadAll(r.Body)
	if err = errors.Join(err, a.execute(string(id))); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	io.WriteString(w, a.name)
}

// serveEvents sends one event at once, and one for each call of publishEvent.
func (a *goApplication) serveEvents(w http.ResponseWriter, r *http.Request) {
	published := make(chan struct{}, 1)
	a.events.Store(r.PathValue("id"), published)
	w.Header().Set("Content-Type", "text/event-stream")
	for {
		fmt.Fprintf(w, "data: %s\n\n", a.name)
		http.NewResponseController(w).Flush()
		select {
		case <-published:
		case <-r.Context().Done():
			return
		}
	}
}

func (a *goApplication) publishEvent(w http.ResponseWriter, r *http.Request) {
	published, ok := a.events.Load(r.PathValue("id"))
	if !ok {
		http.NotFound(w, r)
		return
	}
	select {
	case published.(chan struct{}) <- struct{}{}:
	default: // an event is pending
	}
}

func (a *goApplication) serveSocket(socket *websocket.Conn) {
	var message string
	for websocket.Message.Receive(socket, &message) == nil {
		websocket.Message.Send(socket, a.name)
	}
}

const (
	callMethod   = "/calls.Echo/Call"
	streamMethod = "/calls.Echo/Stream"
)

// echoService responds to each message with the name of the instance.
var echoService = grpc.ServiceDesc{
	ServiceName: "calls.Echo", HandlerType: (*any)(nil),
	Methods: []grpc.MethodDesc{{
		MethodName: "Call",
		Handler: func(server any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			a, id := server.(*goApplication), &wrapperspb.StringValue{}
			if err := decode(id); err != nil {
				return nil, err
			}
			return wrapperspb.String(a.name), a.execute(id.Value)
		},
	}},
	Streams: []grpc.StreamDesc{{
		StreamName: "Stream", ClientStreams: true, ServerStreams: true,
		Handler: func(server any, stream grpc.ServerStream) error {
			for stream.RecvMsg(&wrapperspb.StringValue{}) == nil {
				stream.SendMsg(wrapperspb.String(server.(*goApplication).name))
			}
			return nil
		},
	}},
}
