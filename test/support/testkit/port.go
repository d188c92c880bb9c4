package testkit

import (
	"testing"

	"github.com/lictor/lictor/internal/dev/freeport"
)

// FreePort returns a port at which nothing listens.
func FreePort(t testing.TB) int {
	t.Helper()
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	return ports[0]
}
