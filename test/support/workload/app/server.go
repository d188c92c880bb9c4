package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/test/support/workload"
)

// Headers of a response.
const (
	hostnameHeader = "hostname"
	revisionHeader = "revision"
)

// streamInterval is the time between the messages of a stream.
const streamInterval = 250 * time.Millisecond

type server struct {
	testpb.UnimplementedTestServiceServer
	hostname string
	revision string        // $REVISION
	broken   bool          // $BROKEN is set: all calls fail, but not the health check
	workTime time.Duration // a second divided by $CAPACITY; calls queue for one worker
	// closeTime is $CLOSE_TIME. For that long after SIGTERM, HTTP responses ask clients to close their connections.
	closeTime time.Duration

	mu        sync.Mutex // guards busyUntil
	busyUntil time.Time
}

func serve(protocol string) error {
	hostname, err := os.Hostname()
	if err != nil {
		return err
	}
	s := &server{hostname: hostname, revision: os.Getenv("REVISION"), broken: os.Getenv("BROKEN") != ""}
	if text := os.Getenv("CAPACITY"); text != "" {
		capacity, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("CAPACITY: %w", err)
		}
		s.workTime = time.Second / time.Duration(capacity)
	}
	if s.closeTime, err = time.ParseDuration(cmp.Or(os.Getenv("CLOSE_TIME"), "0")); err != nil {
		return fmt.Errorf("CLOSE_TIME: %w", err)
	}

	listener, err := net.Listen("tcp", net.JoinHostPort(os.Getenv("HOST"), os.Getenv("PORT")))
	if err != nil {
		return err
	}
	switch protocol {
	case "http":
		return s.serveHTTP(listener)
	case "grpc": // like many gRPC servers, it does not handle SIGTERM
		g := grpc.NewServer()
		testpb.RegisterTestServiceServer(g, s)
		return g.Serve(listener)
	}
	return fmt.Errorf("the protocol %q is neither http nor grpc", protocol)
}

// work runs a call. Like most applications, it also works for a client that has left.
func (s *server) work() error {
	if _, err := os.Stat(workload.FailFile); err == nil || s.broken {
		return errors.New("the application is broken")
	}

	// A schedule keeps the capacity exact when timers are late.
	s.mu.Lock()
	wait := max(time.Until(s.busyUntil), 0) + s.workTime
	s.busyUntil = time.Now().Add(wait)
	s.mu.Unlock()
	time.Sleep(wait)
	return nil
}

func (s *server) serveHTTP(listener net.Listener) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(http.ResponseWriter, *http.Request) {}) // health checks
	mux.HandleFunc("POST /", func(w http.ResponseWriter, _ *http.Request) {
		if ctx.Err() != nil {
			w.Header().Set("Connection", "close")
		}
		w.Header().Set(hostnameHeader, s.hostname)
		w.Header().Set(revisionHeader, s.revision)
		if err := s.work(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})

	h := &http.Server{Handler: mux}
	failed := make(chan error, 1)
	go func() { failed <- h.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		time.Sleep(s.closeTime)
		return h.Shutdown(context.Background())
	}
}

// StreamingOutputCall implements testpb.TestServiceServer.
func (s *server) StreamingOutputCall(_ *testpb.StreamingOutputCallRequest, stream testpb.TestService_StreamingOutputCallServer) error {
	for range time.Tick(streamInterval) {
		if _, err := os.Stat(workload.EndStreamsFile); err == nil {
			break
		}
		if err := stream.Send(&testpb.StreamingOutputCallResponse{}); err != nil {
			return err
		}
	}
	return nil
}

// EmptyCall implements testpb.TestServiceServer.
func (s *server) EmptyCall(ctx context.Context, _ *testpb.Empty) (*testpb.Empty, error) {
	if err := grpc.SetTrailer(ctx, metadata.Pairs(hostnameHeader, s.hostname, revisionHeader, s.revision)); err != nil {
		return nil, err
	}
	if err := s.work(); err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}
	return &testpb.Empty{}, nil
}
