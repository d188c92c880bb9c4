package agent

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// fullListener cannot accept.
type fullListener struct {
	net.Listener
	err error
}

func (l fullListener) Accept() (net.Conn, error) { return nil, l.err }

func TestConnections_AcceptError(t *testing.T) {
	for err, want := range map[error]bool{syscall.EMFILE: true, net.ErrClosed: false} {
		told := false
		l := &loggingListener{fullListener{err: err}, func(error) { told = true }}
		if _, got := l.Accept(); !errors.Is(got, err) || told != want {
			t.Errorf("%v: returned %v, told %t", err, got, told)
		}
	}
}
