//go:build linux && (ci || release)

package calls

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const callHeader = "call-id"

// messageReader reads the messages of a stream as one body.
type messageReader struct {
	receive func(any) error
	message wrapperspb.BytesValue
}

func (m *messageReader) Read(p []byte) (int, error) {
	if len(m.message.Value) == 0 {
		if err := m.receive(&m.message); err != nil {
			return 0, err
		}
	}
	n := copy(p, m.message.Value)
	m.message.Value = m.message.Value[n:]
	return n, nil
}

func sendMessages(send func(any) error, body []byte) error {
	for part := range slices.Chunk(body, 30*kib) {
		if err := send(wrapperspb.Bytes(part)); err != nil {
			return err
		}
	}
	return nil
}

// openChannel returns a channel with a fixed window for streams, so that what the caller does not read stays in the proxies.
func (r route) openChannel() *grpc.ClientConn {
	dial := func(context.Context, string) (net.Conn, error) { return r.dial() }
	return dialGRPC(r.host, grpc.WithContextDialer(dial), grpc.WithStaticStreamWindowSize(256*kib), grpc.WithStaticConnWindowSize(4*mib))
}

func callGRPC(channel *grpc.ClientConn, c *shapedCall) result {
	deadline := time.Now().Add(cmp.Or(c.Deadline, hangTimeout))
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	response := exchangeMessages(metadata.AppendToOutgoingContext(ctx, callHeader, strconv.Itoa(c.id)), channel, c)
	if response.end != complete && !time.Now().Before(deadline) { // the timers of both sides race for the error
		response.end = expired
	}
	return result{response: response}
}

func exchangeMessages(ctx context.Context, channel *grpc.ClientConn, c *shapedCall) transfer {
	stream, err := channel.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, streamMethod)
	if err != nil {
		return transfer{end: endingOf(err)}
	}
	err = errors.Join(sendMessages(stream.SendMsg, c.body(c.Upload)), stream.CloseSend())
	if err != nil && !errors.Is(err, io.EOF) { // after io.EOF, RecvMsg returns the status
		return transfer{end: endingOf(err)}
	}
	if c.Held == byCaller {
		select {
		case <-c.released:
		case <-ctx.Done():
		}
	}
	return c.receive(&messageReader{receive: stream.RecvMsg}, c.Download, c.downloaded)
}

func serveGRPCCall(_ any, stream grpc.ServerStream) error {
	ctx := stream.Context()
	c := beginRun(cmp.Or(metadata.ValueFromIncomingContext(ctx, callHeader)...))
	if c == nil {
		return errors.New("the call has no known ID")
	}
	defer c.served.set()
	request := c.receive(&messageReader{receive: stream.RecvMsg}, c.Upload, c.uploaded)
	c.request.Store(&request)
	if c.Deadline > 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	c.work()
	return sendMessages(stream.SendMsg, c.body(c.Download))
}
