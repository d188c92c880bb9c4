package gossip

import (
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

func TestMain(m *testing.M) {
	testkit.RaiseParallel(8)
	m.Run()
}
