// Command consul runs an agent, and the command line for operators.
package main

import (
	"context"
	"os"

	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/memlimit"
)

func main() {
	memlimit.SetFromCgroup()
	os.Exit(command.Run(context.Background(), command.OSEnv(), consul.Root(), os.Args[1:]))
}
