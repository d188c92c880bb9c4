package dataplane

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	xdsService = "envoy.service.discovery.v3.AggregatedDiscoveryService"
	xdsStream  = "DeltaAggregatedResources"
	xdsMethod  = "/" + xdsService + "/" + xdsStream
)

// rawCodec passes messages, of type *[]byte, unchanged, so that Envoy's types need not be linked. Decoding them as
// unknown fields would work too, but the protobuf codec takes buffers of 1 MiB for Envoy's requests: 5 MiB per task.
type rawCodec struct{}

func (rawCodec) Name() string                  { return "proto" }
func (rawCodec) Marshal(m any) ([]byte, error) { return *m.(*[]byte), nil }

func (rawCodec) Unmarshal(data []byte, m any) error {
	*m.(*[]byte) = data // gRPC has copied it
	return nil
}

// newXDSServer returns the gRPC server that Envoy connects to.
func newXDSServer(s *servers) *grpc.Server {
	server := grpc.NewServer(
		grpc.ForceServerCodec(rawCodec{}), grpc.MaxRecvMsgSize(maxMessage),
		// A custom bootstrap configuration may enable pings at any interval.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Millisecond, PermitWithoutStream: true}),
	)
	server.RegisterService(&grpc.ServiceDesc{ServiceName: xdsService, Streams: []grpc.StreamDesc{{
		StreamName: xdsStream, ClientStreams: true, ServerStreams: true,
		Handler: func(_ any, envoy grpc.ServerStream) error { return s.forwardXDS(envoy) },
	}}}, nil)
	return server
}

// forwardXDS forwards Envoy's xDS stream to the current server, with the current token. When the stream ends, Envoy
// keeps the configuration and opens a new stream.
func (s *servers) forwardXDS(envoy grpc.ServerStream) error {
	ctx, cancel := context.WithCancel(envoy.Context())
	defer cancel()
	if _, err := s.session(ctx); err != nil {
		return err
	}
	s.awaitRecovered(ctx)
	session, err := s.session(ctx)
	if err != nil {
		return err
	}
	defer context.AfterFunc(session.ctx, cancel)()
	token := s.credentials.current()
	received, result := session.forward(ctx, envoy, token)
	if ctx.Err() != nil {
		return status.Error(codes.Unavailable, "the connection to the server has ended")
	}
	if errors.Is(result, io.EOF) {
		result = nil
	}
	err = callError(result)
	session.handleError(err)
	session.streamEnded(received, err)
	switch errs.KindOf(err) {
	case errs.Denied:
		s.credentials.replaceDenied(ctx, session.conn, token)
	case errs.Unauthorized:
		if _, err := s.credentials.replace(ctx, session.conn, token); err != nil {
			s.log.Warn("Envoy's token is unknown to the servers, and a new login has failed", logging.Err, err)
		}
	}
	return result
}

// forward forwards both directions of the stream until the server ends it, and reports whether the server has sent
// anything.
func (c *conn) forward(ctx context.Context, envoy grpc.ServerStream, token logging.Secret) (received bool, err error) {
	server, err := c.client.NewStream(metadata.AppendToOutgoingContext(ctx, tokenHeader, token.Reveal()),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, xdsMethod,
		grpc.ForceCodec(rawCodec{}), grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return false, err
	}
	go func() { // ends with Envoy's stream, when the handler returns
		if _, err := copyMessages(server.SendMsg, envoy.RecvMsg); errors.Is(err, io.EOF) {
			_ = server.CloseSend() // never fails
		}
	}()
	return copyMessages(envoy.SendMsg, server.RecvMsg)
}

// copyMessages sends each received message until either fails, and reports whether there was one.
func copyMessages(send, receive func(any) error) (received bool, err error) {
	for ; ; received = true {
		message := new([]byte)
		if err := receive(message); err != nil {
			return received, err
		}
		if err := send(message); err != nil {
			return true, err
		}
	}
}
