//go:build !unix

package mesh

import (
	"errors"
	"os"
	"os/exec"

	"github.com/lictor/lictor/internal/lib/command"
)

// execEnvoy runs Envoy as a child process and returns its exit code.
func execEnvoy(env *command.Env, binary string, bootstrap []byte, options []string) error {
	file, err := bootstrapFile(bootstrap)
	if err != nil {
		return command.Complain("Error writing the bootstrap configuration: %w", err)
	}
	defer os.Remove(file.Name())
	if err := file.Close(); err != nil {
		return command.Complain("Error writing the bootstrap configuration: %w", err)
	}
	cmd := exec.Command(binary, envoyArgs(file.Name(), options)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = env.In, env.RawOut(), env.Err
	err = cmd.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return command.ExitCode(exit.ExitCode())
	}
	return err
}
