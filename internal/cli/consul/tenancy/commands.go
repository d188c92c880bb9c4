// Package tenancy has the commands for partitions and namespaces.
package tenancy

import "github.com/lictor/lictor/internal/lib/command"

// Commands returns the commands of this package.
func Commands() []*command.Command { return []*command.Command{namespace(), partition()} }
