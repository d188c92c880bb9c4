//go:build !linux

package entrypoint

import (
	"errors"
	"log/slog"
	"os/exec"
)

func startTraced(*exec.Cmd, []uint16, *slog.Logger) (func() int, error) {
	return nil, errors.New(`listen = "trace" needs Linux`)
}
