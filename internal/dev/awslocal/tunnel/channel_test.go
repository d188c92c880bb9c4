package tunnel

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// openPipe returns the ends of a connection through c. It has to run in a bubble.
func openPipe(t *testing.T, c *channel) (client, server net.Conn) {
	client, atPlugin := net.Pipe()
	server, atAgent := net.Pipe()
	var carrying sync.WaitGroup
	carrying.Go(func() { c.carry(t.Context(), atPlugin, atAgent) })
	t.Cleanup(func() {
		carrying.Wait()
		time.Sleep(messagePause) // of the bubble's clock, for the last timer
	})
	return client, server
}

// sendAndClose writes n bytes in the background.
func sendAndClose(conn net.Conn, n int) {
	go func() {
		_, _ = conn.Write(make([]byte, n))
		_ = conn.Close()
	}()
}

func TestChannel_ConnectionsShareTheThroughput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 500 * messageSize
		c, start := newChannel(), time.Now()
		var reading sync.WaitGroup
		for range 2 {
			client, server := openPipe(t, c)
			sendAndClose(server, size)
			reading.Go(func() {
				if n, err := io.Copy(io.Discard, client); n != size || err != nil {
					t.Errorf("received %d bytes, %v; want %d", n, err, size)
				}
			})
		}
		reading.Wait()
		if took := time.Since(start).Round(10 * time.Millisecond); took != time.Second {
			t.Errorf("1,000 messages took %v, want 1s", took)
		}
	})
}

func TestChannel_StalledReaderBlocksOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChannel()
		stalled, download := openPipe(t, c)
		client, server := openPipe(t, c)
		if _, err := download.Write(make([]byte, receiveBuffer)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()

		sendAndClose(server, 1)
		_ = client.SetReadDeadline(time.Now().Add(time.Minute))
		if n, err := client.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("beside a stalled reader, Read() = %d, %v; want a timeout", n, err)
		}

		_ = stalled.Close()
		_ = client.SetReadDeadline(time.Now().Add(time.Minute))
		if n, err := client.Read(make([]byte, 1)); n != 1 {
			t.Errorf("after the stalled reader has closed, Read() = %d, %v; want the byte", n, err)
		}
	})
}
