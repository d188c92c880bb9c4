package xdsserver

import (
	"testing"

	"github.com/lictor/lictor/internal/mesh/xds"
)

func TestRejections_LastUntilAccepted(t *testing.T) {
	for letter, kind := range map[string]xds.Type{"L": xds.Listener, "T": xds.Filter} {
		var d delta
		var r rejections
		d.request(kind, ask(kind, "a"))
		send := func(version string) string {
			d.update(parseResources(letter + " a=" + version))
			return d.responses()[0].nonce
		}
		want := func(when string, open bool) {
			if got := r.current(&d); (got == "no") != open {
				t.Errorf("%s %s: current() = %q, want a rejection: %v", kind, when, got, open)
			}
		}
		nonce := send("1")
		d.request(kind, reject(kind, nonce))
		r.add(&d, kind, nonce, "no")
		want("after the rejection", true)
		nonce = send("1")
		want("during the retry", true)
		r.accept(kind, nonce)
		want("after the retry", kind == xds.Filter)
		r.accept(kind, send("2"))
		want("after a correction", false)
	}
}
