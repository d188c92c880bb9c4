//go:build unix

package mesh

import (
	"os"
	"strconv"
	"syscall"

	"github.com/lictor/lictor/internal/lib/command"
)

// execEnvoy replaces this process with Envoy. The bootstrap contains a token, so Envoy inherits it as an open, deleted
// file.
func execEnvoy(_ *command.Env, binary string, bootstrap []byte, options []string) error {
	file, err := bootstrapFile(bootstrap)
	if err != nil {
		return command.Errorf("Error writing the bootstrap configuration: %w", err)
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		return command.Errorf("Error writing the bootstrap configuration: %w", err)
	}
	fd, err := syscall.Dup(int(file.Fd())) // the duplicate has no close-on-exec flag
	if err != nil {
		return command.Errorf("Error writing the bootstrap configuration: %w", err)
	}
	args := append([]string{binary}, envoyArgs("/dev/fd/"+strconv.Itoa(fd), options)...)
	return command.Errorf("Failed to exec envoy: %w", syscall.Exec(binary, args, os.Environ()))
}
