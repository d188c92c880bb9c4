package httpserver

import (
	"context"
	"net/http"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/reason"
)

// Bucket is the S3 bucket of managed servers (decision 155).
type Bucket interface {
	// Await returns once the bucket has all applied writes, or an error with the reason NOT_SAVED.
	Await(ctx context.Context) error
}

// awaitBucket holds back the response to a successful write until the bucket has the write. It also waits if the request has
// changed nothing, since it may repeat one that is not saved yet.
func (a *API) awaitBucket(r *Request, response any) (any, error) {
	if a.Bucket == nil || !a.waitsForBucket(r, response) {
		return response, nil
	}
	err := a.Bucket.Await(r.Context())
	if err == nil {
		return response, nil
	}
	if r.Header.Get(apiclient.UnsavedHeader) != apiclient.WithResult {
		return nil, err
	}

	reason.SetHeaders(r.Reply, http.StatusServiceUnavailable, err)
	r.Reply.Set(apiclient.UnsavedHeader, err.Error())
	if response == (Empty{}) {
		response = Document{ContentType: "text/plain; charset=utf-8"}
	}
	return WithStatus{Code: http.StatusAccepted, Body: response}, nil
}

func (a *API) waitsForBucket(r *Request, response any) bool {
	switch {
	case r.row.Target != OnLeader, r.Method == http.MethodGet, r.row.options&NoWait != 0, r.NoWait:
		return false
	case r.row.options&TaskWrite != 0 && r.IsRepeated():
		return false
	case a.OwnAccessor != "" && r.Caller.AccessorID == a.OwnAccessor:
		return false
	}

	other, hasStatus := response.(WithStatus)
	isRejected := response == any(false) || hasStatus && other.Code >= http.StatusBadRequest
	return !isRejected
}

// IsRepeated reports whether the client is a task or an agent, which registers its services and checks again after a recovery.
func (r *Request) IsRepeated() bool {
	isWorkload := r.Caller.Token != nil && r.Caller.Token.IsOfWorkload()
	return isWorkload || r.Header.Get(apiclient.UnsavedHeader) == apiclient.Repeated
}
