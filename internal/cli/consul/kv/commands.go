// Package kv has the commands for keys and locks.
package kv

import "github.com/lictor/lictor/internal/lib/command"

// Commands returns the commands of this package.
func Commands() []*command.Command { return []*command.Command{kv(), lock()} }
