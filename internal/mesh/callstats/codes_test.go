package callstats

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestCodes_RedirectsAndOwnClientErrors(t *testing.T) {
	var calls Traffic
	for status, n := range map[int]uint64{200: 50, 301: 1, 302: 2, 304: 20, 400: 5, 401: 7, 422: 4} {
		calls.AddHTTPStatus(status, n)
	}
	calls.ResolveRejections(nil)
	if calls.Redirects() != 3 || calls.Rejected() != 16 || calls.Errors != 0 {
		t.Errorf("%d redirects, %d client errors and %d errors, want 3, 16 and 0", calls.Redirects(), calls.Rejected(), calls.Errors)
	}
	if got, want := calls.Codes.ClientErrors(), []CodeCount{{"401", 7}, {"400", 5}, {"other 4xx", 4}}; !slices.Equal(got, want) {
		t.Errorf("ClientErrors() = %v, want %v", got, want)
	}

	// In JSON "401" is a rejection by the proxy, and the application's own is a part of "other 4xx".
	const want = `{"3xx":3,"other 4xx":16,"other 4xx: 400":5,"other 4xx: 401":7}`
	text, err := json.Marshal(calls.Codes)
	if err != nil || string(text) != want {
		t.Errorf("Marshal() = %s, %v, want %s", text, err, want)
	}
	var received Codes
	if err := json.Unmarshal(text, &received); err != nil || received != calls.Codes {
		t.Errorf("Unmarshal(%s) = %v, %v, want %v", text, received, err, calls.Codes)
	}
}
