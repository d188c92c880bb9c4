package dataplane

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

const tokenHeader = "X-Consul-Token"

// maxMessage is the limit in bytes of a response: the configuration of a proxy with many upstreams is large.
const maxMessage = 50 << 20

// conn is an HTTP/2 connection to one server for gRPC calls. Messages are encoded by the caller.
type conn struct {
	address string
	url     string // scheme and authority for all calls
	http    *http.Transport
	proxy   Instance // the proxy; each call has the proxy's namespace and partition, which DNS queries need
}

// call makes a unary call.
func (l *conn) call(ctx context.Context, method string, token logging.Secret, request []byte) ([]byte, error) {
	s, err := l.open(ctx, method, "application/grpc", token, request)
	if err != nil {
		return nil, err
	}
	defer s.close()
	answer, err := s.next()
	if err != nil {
		return nil, err
	}
	if _, err := s.next(); err != io.EOF {
		return nil, err
	}
	return answer, nil
}

// open starts a call with a stream of responses. The caller must close the stream.
func (l *conn) open(ctx context.Context, method, contentType string, token logging.Secret, request []byte) (*stream, error) {
	ctx, cancel := context.WithCancel(ctx)
	framed := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))), request...)
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, l.url+method, bytes.NewReader(framed))
	if err != nil {
		cancel()
		return nil, err
	}
	r.Header = http.Header{
		"Content-Type": {contentType}, "Te": {"trailers"}, "X-Consul-Namespace": {l.proxy.Namespace}, "X-Consul-Partition": {l.proxy.Partition},
	}
	if token != "" {
		r.Header.Set(tokenHeader, token.Reveal())
	}
	answer, err := l.http.RoundTrip(r)
	if err != nil {
		cancel()
		return nil, errs.Errorf(errs.Unavailable, "%s: %w", l.address, err)
	}
	s := &stream{answer: answer, cancel: cancel}
	if answer.StatusCode != http.StatusOK {
		s.close()
		return nil, errs.Errorf(errs.Unavailable, "%s: no gRPC response: %s", l.address, answer.Status)
	}
	return s, nil
}

// stream is the response to a call, with any number of messages.
type stream struct {
	answer *http.Response
	cancel context.CancelFunc
}

func (s *stream) close() {
	s.cancel()
	_ = s.answer.Body.Close()
}

// next returns the next message, and io.EOF after the last one if the call was successful.
func (s *stream) next() ([]byte, error) {
	var head [5]byte
	if _, err := io.ReadFull(s.answer.Body, head[:]); err == io.EOF {
		return nil, s.status()
	} else if err != nil {
		return nil, errs.Errorf(errs.Unavailable, "%w", err)
	}
	size := binary.BigEndian.Uint32(head[1:])
	if head[0] != 0 || size > maxMessage {
		return nil, errs.New(errs.Invalid, "the server has sent an invalid gRPC frame")
	}
	message := make([]byte, size)
	if _, err := io.ReadFull(s.answer.Body, message); err != nil {
		return nil, errs.Errorf(errs.Unavailable, "%w", err)
	}
	return message, nil
}

// errorKinds maps gRPC codes to kinds of errors. All other codes are errs.Internal.
var errorKinds = map[int]errs.Kind{
	1: errs.Unavailable, 3: errs.Invalid, 4: errs.Unavailable, 5: errs.NotFound, 7: errs.Denied, 8: errs.Throttled,
	10: errs.Conflict, 12: errs.Invalid, 14: errs.Unavailable, 16: errs.Unauthorized,
}

// grpcStatus returns the gRPC code and message at the end of the call.
func (s *stream) grpcStatus() (code, text string) {
	from := s.answer.Trailer
	if from.Get("Grpc-Status") == "" {
		from = s.answer.Header // a response without messages has headers only
	}
	return from.Get("Grpc-Status"), from.Get("Grpc-Message")
}

// status returns the error of the call, io.EOF for success.
func (s *stream) status() error {
	status, message := s.grpcStatus()
	code, err := strconv.Atoi(status)
	switch {
	case err != nil:
		return errs.New(errs.Unavailable, "the server has ended the call without a gRPC status")
	case code == 0:
		return io.EOF
	}
	text, err := url.PathUnescape(message)
	if err != nil || text == "" {
		text = "gRPC code " + status
	}
	return errs.New(errorKinds[code], text)
}

// streamError turns the normal end of a stream into an error, for streams that should stay open.
func streamError(err error) error {
	if errors.Is(err, io.EOF) {
		return errs.New(errs.Unavailable, "the server has ended the stream")
	}
	return err
}
