package operator

import (
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m, Commands) }
