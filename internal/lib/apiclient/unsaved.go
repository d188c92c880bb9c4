package apiclient

// UnsavedHeader concerns writes that are in force, but not in the bucket of managed servers (decision 155). Their response is status
// 503 with the reason NOT_SAVED.
//
// In a request it has one of the values below. In a response with the write's result it has the text of the error.
const UnsavedHeader = "X-Lictor-Unsaved"

// Values of UnsavedHeader in a request.
const (
	// WithResult requests the body of the successful response instead of the text of the error. The status is then 202:
	// the published client takes it for a failure, and audit logs record the body only of errors, which have no secrets.
	WithResult = "result"
	// Repeated states that the client repeats its registrations and checks after a recovery, so they do not wait for the bucket.
	Repeated = "repeated"
)
