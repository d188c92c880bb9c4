package consul

import (
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/lib/command"
)

func TestMain(m *testing.M) { clitest.Main(m, func() []*command.Command { return Root().Sub }) }
