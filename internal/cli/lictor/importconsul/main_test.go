package importconsul

import (
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

func TestMain(m *testing.M) {
	testkit.RaiseParallel(4)
	m.Run()
}
