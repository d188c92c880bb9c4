package peerstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/model/peering"
)

var errClosed = errors.New("the connection was closed")

// recordEnd makes the reason for the end of a stream the last error in the status.
func (l *link) recordEnd(err error) {
	canceled := status.Code(err) == codes.Canceled || errors.Is(err, context.Canceled)
	if canceled || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errClosed
	}
	l.recordFailure(err)
}

// recordFailure makes err, unless it is nil, the last error in the status.
func (l *link) recordFailure(err error) {
	if err == nil {
		return
	}
	f := peering.Failure{Text: err.Error(), Time: time.Now()}
	switch status.Code(err) {
	case codes.PermissionDenied:
		f.Cause = peering.Refused
	case codes.Aborted:
		f.Cause = peering.SecondDialer
	}
	if isRefusal(err) || f.Cause == peering.SecondDialer {
		f.Text = "the other cluster refuses the connection: " + status.Convert(err).Message()
	}
	f.Text = fmt.Sprintf("%.1000s", strings.ReplaceAll(f.Text, "\n", "; "))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.status.Failure = f
}
