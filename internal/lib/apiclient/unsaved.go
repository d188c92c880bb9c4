package apiclient

// UnsavedHeader concerns writes that are in force, but not in the bucket of managed servers (decision 155). Their response is status
// 503 with the reason NOT_SAVED.
//
// In a request it has one of the values below. In that response it has the text of the error, if the body is the write's result.
const UnsavedHeader = "X-Lictor-Unsaved"

// Values of UnsavedHeader in a request.
const (
	// WithResult requests the body of the successful response instead of the text of the error. The status stays 503, so a
	// client that does not get the header takes it for a failure.
	WithResult = "result"
	// Repeated states that the client repeats its registrations and checks after a recovery, so they do not wait for the bucket.
	Repeated = "repeated"
)
