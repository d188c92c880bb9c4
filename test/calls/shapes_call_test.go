//go:build linux && (ci || release)

package calls

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// plan is what the caller and the application do in one call. Each plan has only one possible result without the mesh.
type plan struct {
	Upload     int           `json:",omitzero"` // bytes
	Download   int           `json:",omitzero"`
	Work       time.Duration `json:",omitzero"` // before the response
	SlowReader bool          `json:",omitzero"` // on both sides
	Held       holder        `json:",omitzero"` // the call begins first, and waits until all others have ended
	Wave       int           `json:",omitzero"` // the call begins when those of lower waves have ended
	After      time.Duration `json:",omitzero"` // and this time has passed

	// Only with gRPC:
	Deadline time.Duration `json:",omitzero"` // which the application lets pass

	// Only with HTTP/1:
	Framing    framing `json:",omitzero"` // of the response
	Early      early   `json:",omitzero"`
	Abort      abort   `json:",omitzero"`
	SlowWriter bool    `json:",omitzero"` // on both sides
	Reused     bool    `json:",omitzero"` // the connection has had a request before
	KeepAlive  bool    `json:",omitzero"` // and has one afterwards
	HalfClose  bool    `json:",omitzero"` // by the caller, after the request
	Burst      bool    `json:",omitzero"` // hundreds of connections open at the same time
	Opaque     bool    `json:",omitzero"` // with the protocol tcp, a first byte hides from proxies that this is HTTP
}

func (p plan) String() string {
	text, _ := json.Marshal(p) // never fails
	return string(text)
}

type holder string

const (
	byApplication holder = "by the application" // which does not respond
	byCaller      holder = "by the caller"      // which does not read; only with gRPC
)

type framing string

const (
	withLength framing = ""
	chunked    framing = "chunked"
	untilClose framing = "until the close"
)

// early is what an application does that responds before it has read the request's body.
type early string

const (
	thenRead    early = "then read"    // as Node does
	thenDiscard early = "then discard" // as nginx does, after it has closed its side
	thenReset   early = "then reset"   // as gunicorn does, by closing with unread data
)

// abort is how a call breaks off. Within a body that happens when the receiver has all planned bytes, and expects more.
type abort string

const (
	resetInRequest      abort = "reset in the request"
	resetBeforeResponse abort = "reset before the response"
	closeBeforeResponse abort = "close before the response"
	resetInResponse     abort = "reset in the response"
	resetAfterWrite     abort = "reset after a write" // in the response, without waiting for the receiver
	closeInResponse     abort = "close in the response"
)

func (a abort) resetsResponse() bool {
	return a == resetBeforeResponse || a == resetInResponse || a == resetAfterWrite
}

// ending is how a body or a connection ends: one of the constants, or the text of another error.
type ending string

const (
	complete ending = "complete"
	corrupt  ending = "corrupt"
	closed   ending = "closed" // for a body: too early, and the receiver notices
	reset    ending = "reset"
	expired  ending = "deadline exceeded"
	hung     ending = "hung"
	reusable ending = "reusable"
)

func endingOf(err error) ending {
	switch {
	case err == nil:
		return complete
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return closed
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return reset
	case errors.Is(err, os.ErrDeadlineExceeded):
		return hung
	}
	return ending(err.Error())
}

// responseEnd returns how the response ends without the mesh. It keeps two equally broken calls from passing the comparison.
func (p plan) responseEnd() ending {
	switch {
	case p.Deadline > 0:
		return expired
	case p.Abort == resetInRequest:
		return ""
	case p.Abort.resetsResponse():
		return reset
	case p.Abort != "":
		return closed
	}
	return complete
}

// transfer is a body as its receiver saw it.
type transfer struct {
	bytes int
	end   ending
}

// result is what both sides have observed of a call.
type result struct {
	runs       int
	request    transfer
	sent       ending // how the caller's writes ended
	status     int
	response   transfer
	connection ending // after a complete response

	envoyGaveUp bool // the caller has Envoy, and a call of a burst has ended after envoyConnectTime without a run
}

func (r result) String() string {
	return fmt.Sprintf("runs=%d sent=%q request=%v status=%d response=%v connection=%q",
		r.runs, r.sent, r.request, r.status, r.response, r.connection)
}

// latch is an event that happens once.
type latch struct {
	once sync.Once
	done chan struct{}
}

func newLatch() *latch { return &latch{done: make(chan struct{})} }

func (l *latch) set() { l.once.Do(func() { close(l.done) }) }

// shapedCall is one execution of a plan. The caller and the application share it, so that they can wait for each other.
type shapedCall struct {
	plan
	id       int
	released <-chan struct{} // ends plan.Held

	arrived, uploaded, downloaded *latch // each is also set if the call ends before
	served                        *latch
	runs                          atomic.Int32
	request                       atomic.Pointer[transfer]
}

var (
	shapedCalls sync.Map // by the text of their ID
	lastCall    atomic.Int32
)

func newShapedCall(p plan, released <-chan struct{}) *shapedCall {
	c := &shapedCall{
		plan: p, id: int(lastCall.Add(1)), released: released,
		arrived: newLatch(), uploaded: newLatch(), downloaded: newLatch(), served: newLatch(),
	}
	shapedCalls.Store(strconv.Itoa(c.id), c)
	return c
}

// beginRun counts a run of the call with an ID, and returns the call or nil.
func beginRun(id string) *shapedCall {
	found, ok := shapedCalls.Load(id)
	if !ok {
		return nil
	}
	c := found.(*shapedCall)
	c.runs.Add(1)
	c.arrived.set()
	return c
}

// work is what the application does between the request and the response.
func (c *shapedCall) work() {
	if c.Held == byApplication {
		<-c.released
	}
	<-time.After(c.Work)
}

// addApplication adds the application's observations to those of the caller.
func (c *shapedCall) addApplication(r *result) {
	r.runs = int(c.runs.Load())
	if c.Deadline > 0 { // it can pass at any point of the request's way
		r.runs = max(r.runs, 1)
		return
	}
	if r.runs > 0 {
		<-c.served.done
	}
	if request := c.request.Load(); request != nil {
		r.request = *request
	}
}

var randomBytes = sync.OnceValue(func() []byte {
	data := make([]byte, 25*mib)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
})

// body returns bytes that differ from those of other calls.
func (c *shapedCall) body(size int) []byte { return randomBytes()[c.id%mib:][:size] }

// A slow reader reads its first slowBytes at slowRate. A full socket then accepts no data for more than a second at a time.
const (
	slowBytes = 10 * mib
	slowRate  = 700_000         // bytes a second
	slowPause = 2 * time.Second // of a slow writer, in the head and in the body
)

// receive reads a body to its end, and sets received once it has size bytes.
func (c *shapedCall) receive(body io.Reader, size int, received *latch) transfer {
	defer received.set()
	buffer := make([]byte, min(size+1, 64*kib))
	var began time.Time
	for total := 0; ; {
		n, err := body.Read(buffer)
		if !bytes.HasPrefix(c.body(size)[total:], buffer[:n]) {
			return transfer{total, corrupt}
		}
		if c.SlowReader && total < slowBytes {
			if total == 0 {
				began = time.Now()
			}
			<-time.After(time.Until(began.Add(time.Duration(total) * time.Second / slowRate)))
		}
		total += n
		if total == size {
			received.set()
		}
		if errors.Is(err, io.EOF) {
			return transfer{total, complete}
		} else if err != nil {
			return transfer{total, endingOf(err)}
		}
	}
}
