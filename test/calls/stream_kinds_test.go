//go:build linux && (ci || release)

package calls

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/test/support/harness"
)

// streamKind is a kind of long-lived connection. It lasts until ctx ends, has no heartbeat, and is never opened again.
type streamKind struct {
	name string
	open func(ctx context.Context, s *service, k *harness.Task) (exchange, error)
}

// exchange makes the application send a message, and receives one: the name of the instance.
type exchange struct {
	request func() error
	receive func() (string, error)
}

var (
	serverSentEvents = streamKind{"server-sent events", openEvents("")}
	webSocket        = streamKind{"WebSocket", openSocket}
	grpcStream       = streamKind{"gRPC stream", openGRPCStream}
	redisConnection  = streamKind{"Redis connection", openRedis}
)

// openEvents opens streams of server-sent events. With a prefix they work only once a router removes it. Events are requested outside
// the mesh.
func openEvents(prefix string) func(context.Context, *service, *harness.Task) (exchange, error) {
	return func(ctx context.Context, s *service, k *harness.Task) (exchange, error) {
		c := &http.Client{Transport: &http.Transport{DialContext: s.caller.DialContext}}
		context.AfterFunc(ctx, c.CloseIdleConnections)
		id := rand.Text()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.meshAddr()+"/events/"+prefix+id, nil)
		if err != nil {
			return exchange{}, err
		}
		response, err := c.Do(request)
		if err != nil {
			return exchange{}, err
		}
		lines := bufio.NewReader(response.Body)
		receive := func() (instance string, err error) {
			_, err = fmt.Fscanf(lines, "data: %s\n\n", &instance)
			return instance, err
		}
		publish := func() error {
			_, err := fetch(ctx, c, http.MethodPost, "http://"+appAddr(k)+"/events/"+id, "")
			return err
		}
		_, err = receive()
		return exchange{publish, receive}, err
	}
}

func openSocket(ctx context.Context, s *service, _ *harness.Task) (exchange, error) {
	config, err := websocket.NewConfig("ws://"+s.meshAddr()+"/socket", "http://"+s.meshAddr())
	if err != nil {
		return exchange{}, err
	}
	conn, err := s.caller.DialContext(ctx, "tcp", s.meshAddr())
	if err != nil {
		return exchange{}, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	socket, err := websocket.NewClient(config, conn)
	return exchange{
		request: func() error { return websocket.Message.Send(socket, "name") },
		receive: func() (instance string, err error) {
			err = websocket.Message.Receive(socket, &instance)
			return instance, err
		},
	}, err
}

func openGRPCStream(ctx context.Context, s *service, _ *harness.Task) (exchange, error) {
	channel := dialGRPC(s.meshAddr(), grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		return s.caller.DialContext(ctx, "tcp", addr)
	}))
	context.AfterFunc(ctx, func() { channel.Close() })
	stream, err := channel.NewStream(ctx, &echoService.Streams[0], streamMethod)
	return exchange{
		request: func() error { return stream.SendMsg(wrapperspb.String("name")) },
		receive: func() (string, error) {
			instance := &wrapperspb.StringValue{}
			err := stream.RecvMsg(instance)
			return instance.Value, err
		},
	}, err
}

// openRedis uses inline commands: a library would hide the end of the connection by opening another.
func openRedis(ctx context.Context, s *service, _ *harness.Task) (exchange, error) {
	conn, err := s.caller.DialContext(ctx, "tcp", s.meshAddr())
	if err != nil {
		return exchange{}, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	lines := bufio.NewReader(conn)
	return exchange{
		request: func() error {
			_, err := io.WriteString(conn, "CONFIG GET dbfilename\r\n")
			return err
		},
		receive: func() (line string, err error) {
			for i := 0; i < 5 && err == nil; i++ { // an array of the name and the value, each after its length
				line, err = lines.ReadString('\n')
			}
			return strings.TrimSpace(line), err
		},
	}, nil
}

// stream is an open stream through the mesh.
type stream struct {
	exchange
	kind, instance string
	messages       chan string
	close          func()

	ended chan struct{} // closed after the fields below are set
	err   error
	at    time.Time
}

// openStream opens streams until one leads to a task.
func (s *service) openStream(t *testing.T, kind streamKind, k *harness.Task) (opened *stream) {
	t.Helper()
	harness.Await(t, "a "+kind.name+" leads to "+k.String(), func() (err error) {
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(callTimeout, cancel).Stop()
		opened = &stream{
			kind: kind.name + " of " + s.spec.Name, instance: k.Hostname(),
			messages: make(chan string, 1), close: cancel, ended: make(chan struct{}),
		}
		if opened.exchange, err = kind.open(ctx, s, k); err == nil {
			go opened.read()
			err = opened.check()
		}
		if err != nil {
			cancel()
		}
		return err
	})
	return opened
}

func (s *stream) read() {
	defer close(s.ended)
	for {
		message, err := s.receive()
		if err != nil {
			s.err, s.at = err, time.Now()
			return
		}
		s.messages <- message
	}
}

// check returns an error unless the stream still carries messages of its instance.
func (s *stream) check() error {
	select {
	case <-s.ended:
		return fmt.Errorf("it ended at %s: %w", s.at.Format(time.StampMilli), s.err)
	default:
	}
	if err := s.request(); err != nil {
		return err
	}
	select {
	case instance := <-s.messages:
		if instance != s.instance {
			return fmt.Errorf("it leads to %s", instance)
		}
		return nil
	case <-s.ended:
		return fmt.Errorf("it ended with its next message: %w", s.err)
	case <-time.After(hangTimeout):
		return errors.New("no message arrives")
	}
}
