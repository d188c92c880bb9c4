//go:build linux && (ci || release)

package calls

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// What a bad revision does with each call.
const (
	returns500 = "500"
	neverEnds  = "hang"
)

// healthPath succeeds in a bad revision too.
const healthPath = "/health"

// appRevision is a revision of the application in deployments.
type appRevision struct {
	name     string        // in each response
	fault    string        // returns500, neverEnds, or "" for a good one
	rollback bool          // the setting of its task definition
	delay    time.Duration // before it listens
}

// startTime stands for the minute that a task needs on Fargate. Here it would get calls before a controller's round has seen it.
const startTime = 10 * time.Second

var (
	blueRevision  = appRevision{name: "blue"} // the first one of each service
	greenRevision = appRevision{name: "green", delay: startTime}
)

func (r appRevision) command() string {
	return fmt.Sprintf("exec env %s=revision REVISION=%s FAULT=%s DELAY=%v /app/go-server", serveVariable, r.name, r.fault, r.delay)
}

// serveRevision runs the application of appRevision.command until SIGTERM, and then finishes its calls.
func serveRevision() error {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	delay, err := time.ParseDuration(os.Getenv("DELAY"))
	if err != nil {
		return err
	}
	select {
	case <-time.After(delay):
	case <-terminated.Done():
		return nil
	}
	l, err := net.Listen("tcp", ":"+os.Getenv("PORT"))
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == healthPath {
			return
		}
		switch os.Getenv("FAULT") {
		case returns500:
			w.WriteHeader(http.StatusInternalServerError)
		case neverEnds:
			select {
			case <-r.Context().Done():
			case <-terminated.Done():
			}
			panic(http.ErrAbortHandler)
		default:
			<-time.After(workTime)
		}
		io.WriteString(w, os.Getenv("REVISION"))
	})}
	go server.Serve(l)
	<-terminated.Done()
	return server.Shutdown(context.Background())
}
