package dataplane

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

// gRPC codes in responses to Envoy.
const (
	codeUnimplemented = 12
	codeUnavailable   = 14
)

// xds forwards Envoy's xDS stream to the current server, with the current token. When the stream ends, Envoy keeps the
// configuration and opens a new stream.
type xds struct{ *servers }

func (x xds) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	if r.URL.Path != xdsMethod {
		endCall(w, codeUnimplemented, "unknown method "+r.URL.Path)
		return
	}
	if _, err := x.session(r.Context()); err != nil {
		return
	}
	x.awaitRecovered(r.Context())
	session, err := x.session(r.Context())
	if err != nil {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(session.ctx, cancel)()
	token := x.credentials.current()
	answer, received, err := session.forward(ctx, w, r.Body, token)
	if err != nil {
		endCall(w, codeUnavailable, err.Error())
		return
	}
	err = answer.status()
	session.handleError(err)
	session.streamEnded(received, err)
	switch errs.KindOf(err) {
	case errs.Denied:
		x.credentials.replaceDenied(ctx, session.conn, token)
	case errs.Unauthorized:
		if _, err := x.credentials.replace(ctx, session.conn, token); err != nil {
			x.log.Warn("Envoy's token is unknown to the servers, and a new login has failed", logging.Err, err)
		}
	}
	code, text := answer.grpcStatus()
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", code)
	w.Header().Set(http.TrailerPrefix+"Grpc-Message", text)
}

// forward forwards both directions of the stream until the server ends the stream, and reports whether the server has
// sent anything.
func (l *conn) forward(ctx context.Context, to http.ResponseWriter, from io.Reader, token logging.Secret) (ended *stream, received bool, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, l.url+xdsMethod, from)
	if err != nil {
		return nil, received, err
	}
	r.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, tokenHeader: {token.Reveal()}}
	answer, err := l.http.RoundTrip(r)
	if err != nil {
		return nil, received, err
	}
	defer answer.Body.Close()
	flush := http.NewResponseController(to)
	if err := flush.Flush(); err != nil {
		return nil, received, err
	}
	buffer := make([]byte, 16<<10)
	for {
		n, err := answer.Body.Read(buffer)
		if n > 0 {
			received = true
			if _, err := to.Write(buffer[:n]); err != nil {
				return nil, received, err
			}
			if err := flush.Flush(); err != nil {
				return nil, received, err
			}
		}
		if err == io.EOF {
			return &stream{answer: answer}, received, nil
		}
		if err != nil {
			return nil, received, err
		}
	}
}

// endCall ends a gRPC call with a code.
func endCall(w http.ResponseWriter, code int, text string) {
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", strconv.Itoa(code))
	w.Header().Set(http.TrailerPrefix+"Grpc-Message", url.PathEscape(text))
}
