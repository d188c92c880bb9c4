package tunnel

import (
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// These figures are in the source of session-manager-plugin 1.3.0.0 and amazon-ssm-agent, which use smux with its defaults.
const (
	messageSize  = 1024             // bytes
	messagePause = time.Millisecond // after each message
	// receiveBuffer is the number of bytes that a receiver holds for all connections together.
	receiveBuffer = 4 << 20
)

// channel carries the connections of a session.
type channel struct{ toTask, toClient direction }

// direction is what all connections share in one direction.
type direction struct {
	sender *semaphore.Weighted // held during the pause after a message
	unread *semaphore.Weighted // bytes in the receiver's buffer
}

func newChannel() *channel {
	newDirection := func() direction {
		return direction{sender: semaphore.NewWeighted(1), unread: semaphore.NewWeighted(receiveBuffer)}
	}
	return &channel{toTask: newDirection(), toClient: newDirection()}
}

// carry copies data until one side ends its data or ctx ends, and closes both.
func (c *channel) carry(ctx context.Context, client, server net.Conn) {
	defer context.AfterFunc(ctx, func() {
		_ = client.Close()
		_ = server.Close()
	})()
	var copying sync.WaitGroup
	copying.Go(func() { c.toTask.copy(ctx, server, client) })
	c.toClient.copy(ctx, client, server)
	copying.Wait()
}

// copy closes from as soon as its data ends, and to once it has all of that data. An error is such an end too.
func (d direction) copy(ctx context.Context, to, from net.Conn) {
	queue := make(chan []byte, 2*receiveBuffer/messageSize) // the buffer fills first, even if many messages are short
	go func() {
		defer close(queue)
		defer from.Close()
		d.send(ctx, queue, from)
	}()

	for message := range queue {
		_, _ = to.Write(message) // after an error the opposite direction ends
		d.unread.Release(int64(len(message)))
	}
	_ = to.Close()
}

// send reads from, whether or not its peer reads, for as long as the receiver's buffer has room.
func (d direction) send(ctx context.Context, queue chan<- []byte, from net.Conn) {
	for {
		message := make([]byte, messageSize)
		n, err := from.Read(message)
		if err != nil || d.unread.Acquire(ctx, int64(n)) != nil || d.sender.Acquire(ctx, 1) != nil {
			return
		}
		time.AfterFunc(messagePause, func() { d.sender.Release(1) })
		queue <- message[:n]
	}
}
