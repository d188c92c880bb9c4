package forward_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/cluster/forward"
	"github.com/lictor/lictor/internal/cluster/serverport"
)

// stage is the point at which a request is interrupted.
type stage int

const (
	whole       stage = iota // not interrupted
	beforeSend               // before the first byte
	onTheWay                 // sent, but not received
	afterApply               // applied, but the response is lost
	inTheAnswer              // half of the response arrives
	notApplied               // the server reports that it is not the leader
)

var errCut = errors.New("connection reset by peer")

// faults is a Client that interrupts requests and counts them.
type faults struct {
	forward.Client

	mu    sync.Mutex
	plan  []stage // for the next requests below /v1; then whole
	given int
	asked func() // called after each response to a read index request; may be nil
}

// set sets the plan for the next requests.
func (f *faults) set(plan ...stage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.plan, f.given = plan, 0
}

func (f *faults) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.given
}

func (f *faults) next(path string) stage {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !strings.HasPrefix(path, "/v1/") {
		return whole
	}
	f.given++
	if len(f.plan) == 0 {
		return whole
	}
	now := f.plan[0]
	f.plan = f.plan[1:]
	return now
}

func (f *faults) Do(ctx context.Context, addr string, req *http.Request) (*http.Response, error) {
	switch now := f.next(req.URL.Path); now {
	case beforeSend:
		return nil, fmt.Errorf("%w to %s: %w", serverport.ErrNotSent, addr, errCut)
	case onTheWay:
		return nil, errCut
	case notApplied:
		return &http.Response{
			StatusCode: http.StatusInternalServerError, Header: http.Header{serverport.NotAppliedHeader: {"true"}},
			Body: io.NopCloser(strings.NewReader("No cluster leader")), ContentLength: 17,
		}, nil
	default:
		res, err := f.Client.Do(ctx, addr, req)
		if asked := f.answered(req.URL.Path); asked != nil {
			asked()
		}
		if err != nil || now == whole {
			return res, err
		}
		body, err := io.ReadAll(res.Body)
		_ = res.Body.Close()
		if err != nil || now == afterApply {
			return nil, errors.Join(err, errCut)
		}
		res.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body[:len(body)/2]), broken{}))
		return res, nil
	}
}

func (f *faults) answered(path string) func() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if path != "/internal/read-index" {
		return nil
	}
	return f.asked
}

// broken is the body of an interrupted response.
type broken struct{}

func (broken) Read([]byte) (int, error) { return 0, errCut }
