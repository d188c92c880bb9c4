package apiclient

import (
	"cmp"
	"io"
	"net/http"
	"strings"
)

// UnsavedText begins the error of a write that is in force, but not in the bucket.
const UnsavedText = "the write is in force, but not yet safe"

// notSaved is reason.NotSaved, whose package imports this one.
const notSaved = "NOT_SAVED"

// AcceptUnsaved turns the error for a write that is in force, but not in the bucket, into the write's successful response. The caller
// then continues with its next step, and no retry loop sends the write again.
type AcceptUnsaved struct {
	http.RoundTripper
	// Report gets the text of the error of each such write. If it returns false, the response stays an error.
	Report func(text string) (accept bool)
}

// RoundTrip implements http.RoundTripper.
func (t AcceptUnsaved) RoundTrip(req *http.Request) (*http.Response, error) {
	// After a recovery, a lock that was not saved could have a second holder.
	if req.Method == http.MethodGet || req.URL.Query().Has("acquire") {
		return t.RoundTripper.RoundTrip(req)
	}

	req = req.Clone(req.Context())
	req.Header.Set(UnsavedHeader, WithResult)
	res, err := t.RoundTripper.RoundTrip(req)
	if err != nil || res.Header.Get(ReasonHeader) != notSaved {
		return res, err
	}

	text := res.Header.Get(UnsavedHeader)
	hasResult := text != "" // a proxy may have dropped the header
	accepted := t.Report(cmp.Or(text, UnsavedText))
	switch {
	case hasResult && accepted:
		res.StatusCode, res.Status = http.StatusOK, "200 OK"
		res.Header.Del(ReasonHeader)
	case hasResult:
		_ = res.Body.Close() // it was only read
		res.StatusCode, res.Status = http.StatusServiceUnavailable, "503 Service Unavailable"
		res.Body, res.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
	}
	return res, nil
}
