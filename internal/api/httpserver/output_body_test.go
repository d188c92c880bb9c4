package httpserver

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
)

func TestOutputReader_CutsLongStrings(t *testing.T) {
	for _, tc := range []struct{ name, output string }{
		{"short", "all \"fine\"\n\\ é"},
		{"long", strings.Repeat("x", 200<<10)},
		{"quotes", strings.Repeat(`"`, 100<<10)},
		{"backslashes", strings.Repeat(`\`, 100<<10)},
		{"control characters", "." + strings.Repeat("\x01", 100<<10)},
		{"long characters", "." + strings.Repeat("世", 100<<10)},
	} {
		text, err := json.Marshal(map[string]string{"Output": tc.output, "Status": "passing"})
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(newOutputReader(iotest.OneByteReader(strings.NewReader(string(text)))))
		if err != nil || len(got) > maxBody {
			t.Fatalf("%s: %d bytes, %v", tc.name, len(got), err)
		}
		var status struct{ Output, Status string }
		if err := json.Unmarshal(got, &status); err != nil {
			t.Errorf("%s: %v in …%s", tc.name, err, got[max(0, len(got)-50):])
		}
		if !strings.HasPrefix(tc.output, status.Output) || status.Status != "passing" || len(status.Output) < min(len(tc.output), 4096) {
			t.Errorf("%s: %d bytes are left, status %q", tc.name, len(status.Output), status.Status)
		}
	}
}

func TestOutputReader_TooLong(t *testing.T) {
	endless := iotest.OneByteReader(io.MultiReader(strings.NewReader(`{"Output":"`), strings.NewReader(strings.Repeat("x", maxOutputBody))))
	if _, err := io.ReadAll(newOutputReader(endless)); !errors.Is(err, errOutputBody) {
		t.Errorf("got %v", err)
	}
}

// A body with the output of a check is read to the end. Discarded data uses no memory and does not count against the
// limit for unauthenticated callers.
func TestReadBody_DiscardedBytes(t *testing.T) {
	row := Put("/v1/agent/check/update/{agent_check...}", Local, "service:write", "agent.check.update", nil, OutputBody)
	a := &API{Limits: NewRequestLimits(Rates{})}
	const sent = 4 << 20
	text := `{"Output":"` + strings.Repeat("x", sent) + `"}`
	req, done := a.meter(httptest.NewRequest(http.MethodPut, "/", io.MultiReader(strings.NewReader(text))), &row)
	defer done()
	kept := &replayBody{ReadCloser: req.Body}
	req.Body = kept
	_, _ = a.bodyOf(req, &row).ReadBody()
	if n, err := req.Body.Read(make([]byte, 1)); n > 0 || err != io.EOF {
		t.Errorf("the body was not read to its end: %v", err)
	}
	if counted := a.Limits.bytes.InUse(); len(kept.read) > 2*maxBody || counted > 2*maxBody {
		t.Errorf("of %d bytes, %d are kept and %d counted", sent, len(kept.read), counted)
	}
}
