package reason_test

import (
	"testing"

	"github.com/lictor/lictor/internal/model/reason"
)

func TestOfCheck(t *testing.T) {
	for output, want := range map[string]reason.Code{
		reason.CheckOutput(reason.PortClosed, "any words"): reason.PortClosed,
		"HTTP GET: the proxy is not ready: it hangs":       "",
	} {
		if got := reason.OfCheck(output); got != want {
			t.Errorf("OfCheck(%q) = %q, want %q", output, got, want)
		}
	}
}
