// Command consul runs an agent, and the command line for operators.
package main

import (
	"context"
	"os"

	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/lib/memlimit"
)

func main() {
	memlimit.SetFromCgroup()
	os.Exit(consul.Main(context.Background(), os.Args[1:]))
}
