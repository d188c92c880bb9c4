package frame

import (
	"net/http"
	"net/url"
)

// unsavedParameter marks the address of the page after a form whose write is in force, but not in the servers' bucket.
const unsavedParameter = "unsaved"

// acceptUnsaved is apiclient.AcceptUnsaved.Report. The form succeeds, since an error would invite the user to send it again.
func (r *Request) acceptUnsaved(string) bool {
	r.unsaved.Store(true)
	return true
}

// markUnsaved returns the address to redirect to after a form.
func (r *Request) markUnsaved(address string) string {
	next, err := url.Parse(address)
	if err != nil || !r.unsaved.Load() {
		return address
	}
	query := next.Query()
	query.Set(unsavedParameter, "true")
	next.RawQuery = query.Encode()
	return next.String()
}

// followsUnsaved reports whether the page is the result of a form with an unsaved write. A form keeps the address of its page, so the
// parameter of a POST request is from an earlier one.
func (r *Request) followsUnsaved() bool {
	return r.unsaved.Load() || r.Method != http.MethodPost && r.Get(unsavedParameter) != ""
}
