package appport

import (
	"crypto/tls"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestFullBacklog_RejectsEnvoyUntilItInsists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := net.Pipe()
		var b Backlog
		expect := func(when string, wantRejections int, wantDelay time.Duration) {
			start, rejections := time.Now(), 0
			for b.Admit(t.Context(), &tls.ClientHelloInfo{Conn: conn}, time.Minute) != nil {
				rejections++
			}
			if delay := time.Since(start); rejections != wantRejections || delay != wantDelay {
				t.Errorf("%s: admitted after %d rejections and %v, want %d and %v", when, rejections, delay, wantRejections, wantDelay)
			}
		}
		done := b.wait()
		time.AfterFunc(time.Second, b.accepted)
		expect("a burst", 0, time.Second)
		expect("frozen", maxRejections, frozenAfter)
		expect("no other instance", 0, 0)
		time.Sleep(rejectionPause)
		expect("after the ejection", maxRejections, 0)
		done()
		expect("recovered", 0, 0)
	})
}
